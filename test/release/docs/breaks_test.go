package docs

import (
	"os"
	"path"
	"slices"
	"strings"
	"testing"

	"github.com/oncemq/oncemq/test/harness/breaks"
)

// upgradeSteps returns "Before you upgrade" of the changelog's first section, as one line. That section is the
// unreleased one, except in the commit of a release.
func upgradeSteps() string {
	_, newest, _ := strings.Cut(string(must(os.ReadFile(path.Join(root, "CHANGELOG.md")))), "\n## ")
	newest, _, _ = strings.Cut(newest, "\n## ")
	_, steps, _ := strings.Cut(newest, "\n### Before you upgrade\n")
	steps, _, _ = strings.Cut(steps, "\n### ")
	return strings.Join(strings.Fields(steps), " ")
}

func TestEachAcceptedBreakHasItsUpgradeStep(t *testing.T) {
	t.Parallel()
	steps := upgradeSteps()
	for _, b := range breaks.All(t) {
		if !strings.Contains(steps, b.Step) {
			t.Errorf(`%s quotes %q, which the changelog's newest "Before you upgrade" lacks`, breaks.File, b.Step)
		}
	}
}

// No test would read the lines of a misspelled place.
func TestEachAcceptedBreakNamesAPlaceThatIsCompared(t *testing.T) {
	t.Parallel()
	surfaces := strings.Fields("commands settings events extensions keys output metrics api results go java")
	for _, b := range breaks.All(t) {
		for place := range b.Excused {
			if _, err := os.Stat(path.Join(root, place)); err != nil && !slices.Contains(surfaces, place) {
				t.Errorf("%s names %q, which is neither a folder nor one of %v", breaks.File, place, surfaces)
			}
		}
	}
}
