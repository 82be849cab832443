package docs

import (
	"maps"
	"os"
	"os/exec"
	"path"
	"regexp"
	"strings"
	"testing"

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

// requirePages checks that each page that text names is still a file. TestLinksLeadToFilesAndHeadings follows the
// links of those that have moved.
func requirePages(t *testing.T, commit, text string) {
	t.Helper()
	pages := regexp.MustCompile(`docs/[\w/-]+\.md`).FindAllString(text, -1)
	if len(pages) == 0 {
		t.Errorf("found no page in release %s", commit)
	}
	for _, page := range pages {
		if _, err := os.Stat(path.Join(root, page)); err != nil {
			t.Errorf("release %s has links to %s: keep that file, with the line \"Moved to [TITLE](PAGE).\"", commit, page)
		}
	}
}

// The first release's manual had another layout. Only the pages that its programs name remain of it.
func TestPagesOfReleasesLeadSomewhere(t *testing.T) {
	t.Parallel()
	for _, commit := range oldversions.Commits[1:] {
		requirePages(t, commit, git(t, "ls-tree", "-r", "--name-only", commit, "docs"))
	}
}

func TestPagesThatReleasedProgramsAndAlertsNameLeadSomewhere(t *testing.T) {
	t.Parallel()
	for _, commit := range oldversions.Commits {
		var shipped strings.Builder
		found := git(t, "grep", "-hIF", "docs/", commit, "--", ":!test", ":!*_test.go", ":!*.md", ":!Makefile",
			":!*/testdata/*")
		for line := range strings.Lines(found) {
			code, _, _ := strings.Cut(line, "// ")
			shipped.WriteString(code)
		}
		requirePages(t, commit, shipped.String())
	}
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

func TestHeadingsOfTheLastReleaseKeepTheirAnchors(t *testing.T) {
	t.Parallel()
	commit := oldversions.Commits[len(oldversions.Commits)-1]
	for name := range strings.FieldsSeq(git(t, "ls-tree", "-r", "--name-only", commit, "docs")) {
		if path.Ext(name) != ".md" {
			continue
		}
		anchors := anchorsAt(name)
		_, belowTitle, _ := strings.Cut(git(t, "show", commit+":"+name), "\n")
		for anchor := range manual.Parse(name, belowTitle).Anchors() {
			if !anchors[anchor] {
				t.Errorf("release %s has %s#%s: put <a id=%[3]q></a> where its subject is now", commit, name, anchor)
			}
		}
	}
}
