package docs

import (
	"maps"
	"os"
	"os/exec"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/oncemq/oncemq/test/harness/breaks"
	"github.com/oncemq/oncemq/test/harness/manual"
	"github.com/oncemq/oncemq/test/harness/oldversions"
)

func git(t *testing.T, args ...string) string {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), "git", args...)
	cmd.Dir = root
	cmd.Stderr = t.Output()
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("git %v: %v", args, err)
	}
	return string(out)
}

// ownAnchor matches an anchor that a page has kept for an earlier release.
var ownAnchor = regexp.MustCompile(`<a id="[^"]*"></a>`)

// TestLinksLeadToFilesAndHeadings follows the links of the pages that have moved.
func TestLinksIntoTheLastReleasesManualLeadSomewhere(t *testing.T) {
	t.Parallel()
	commit, named := oldversions.Last(), pagesThatProgramsName(t)
	var gone []string
	for name := range strings.FieldsSeq(git(t, "ls-tree", "-r", "--name-only", commit, "docs")) {
		if path.Ext(name) != ".md" {
			continue
		}
		text := git(t, "show", commit+":"+name)
		if manual.Parse(name, text).Moved() && !slices.Contains(named, name) {
			continue
		}
		if _, err := os.Stat(path.Join(root, name)); err != nil {
			gone = append(gone, name)
			continue
		}
		anchors := anchorsAt(name)
		_, belowTitle, _ := strings.Cut(ownAnchor.ReplaceAllString(text, ""), "\n")
		for anchor := range manual.Parse(name, belowTitle).Anchors() {
			if !anchors[anchor] {
				gone = append(gone, name+"#"+anchor)
			}
		}
	}
	breaks.Require(t, "docs", gone,
		`keep a page as the line "Moved to [TITLE](PAGE).", and a heading as <a id="ANCHOR"></a> where its subject is now`)
}

// pagesThatProgramsName returns the pages that the last release's programs and alerts send their users to.
func pagesThatProgramsName(t *testing.T) (pages []string) {
	page := regexp.MustCompile(`docs/[\w/-]+\.md`)
	found := git(t, "grep", "-hIF", "docs/", oldversions.Last(), "--", ":!test", ":!*_test.go", ":!*.md", ":!Makefile",
		":!*/testdata/*")
	for line := range strings.Lines(found) {
		code, _, _ := strings.Cut(line, "// ")
		pages = append(pages, page.FindAllString(code, -1)...)
	}
	if len(pages) == 0 {
		t.Error("found no page in the last release's programs")
	}
	return pages
}

// anchorsAt returns the anchors of a page, or if it has moved, those of the pages that it links to.
func anchorsAt(name string) map[string]bool {
	page := must(manual.Read(root, name))
	anchors := page.Anchors()
	if page.Moved() {
		for _, link := range page.Links() {
			target, _, _ := strings.Cut(link, "#")
			maps.Copy(anchors, anchorsAt(path.Join(path.Dir(name), target)))
		}
	}
	return anchors
}
