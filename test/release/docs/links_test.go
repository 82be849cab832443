package docs

import (
	"bytes"
	"fmt"
	"io/fs"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/fstest"

	"github.com/oncemq/oncemq/test/harness/manual"
)

const root = "../../.."

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// sources lists the repository's files, without what builds and tests leave behind.
var sources = sync.OnceValue(func() (paths []string) {
	generated := []string{".git", ".cache", "bin", "dist", "target", "node_modules", "failed", "secrets"}
	err := fs.WalkDir(os.DirFS(root), ".", func(name string, d fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case d.IsDir() && slices.Contains(generated, d.Name()):
			return fs.SkipDir
		case d.Type().IsRegular():
			paths = append(paths, name)
		}
		return nil
	})
	return must(paths, err)
})

// resolve reports why target, which is relative to dir and may have a fragment, leads nowhere.
func resolve(files fs.FS, dir, target string) error {
	name, fragment, _ := strings.Cut(target, "#")
	name = path.Join(dir, name)
	if _, err := fs.Stat(files, name); err != nil {
		return fmt.Errorf("there is no %s", name)
	}
	if path.Ext(name) != ".md" {
		return nil
	}
	text := must(fs.ReadFile(files, name))
	if fragment != "" && !manual.Parse(name, string(text)).Anchors()[fragment] {
		return fmt.Errorf("%s has no heading #%s", name, fragment)
	}
	return nil
}

// brokenLinks checks the links of one page. Links to other sites are not followed.
func brokenLinks(files fs.FS, name string) (broken []error) {
	for _, target := range manual.Parse(name, string(must(fs.ReadFile(files, name)))).Links() {
		if strings.Contains(target, "://") {
			continue
		}
		if strings.HasPrefix(target, "#") {
			target = path.Base(name) + target
		}
		if err := resolve(files, path.Dir(name), target); err != nil {
			broken = append(broken, err)
		}
	}
	return broken
}

func TestBrokenLinksAreFound(t *testing.T) {
	t.Parallel()
	files := fstest.MapFS{
		"a/one.md": {Data: []byte("# Top\n[.](#top) [.](../two.md#two) [.](../a) [.](https://example.org/x.md)\n" +
			"[.](two.md) [.](#two) [.](../two.md#top) [.](../../two.md)\n")},
		"two.md": {Data: []byte("# Two\n")},
	}
	const want = "[there is no a/two.md a/one.md has no heading #two two.md has no heading #top " +
		"there is no ../two.md]"
	if got := fmt.Sprint(brokenLinks(files, "a/one.md")); got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
}

func TestLinksLeadToFilesAndHeadings(t *testing.T) {
	t.Parallel()
	if !slices.Contains(sources(), "docs/README.md") {
		t.Fatal("the manual was not found")
	}
	for _, name := range sources() {
		if path.Ext(name) == ".md" {
			for _, err := range brokenLinks(os.DirFS(root), name) {
				t.Errorf("%s: %v", name, err)
			}
		}
	}
}

// Comments, help texts, error messages and scripts name pages by their path from the repository's root.
func TestPagesNamedInCodeExist(t *testing.T) {
	t.Parallel()
	page := regexp.MustCompile(`(?:^|[^\w/]|\./)(docs/[\w/-]+\.md(?:#[\w-]+)?)`)
	found := 0
	for _, name := range sources() {
		for line := range bytes.Lines(must(os.ReadFile(path.Join(root, name)))) {
			if !bytes.Contains(line, []byte("docs/")) {
				continue
			}
			for _, m := range page.FindAllSubmatch(line, -1) {
				found++
				if err := resolve(os.DirFS(root), ".", string(m[1])); err != nil {
					t.Errorf("%s: %v", name, err)
				}
			}
		}
	}
	if found == 0 {
		t.Error("no file names a page")
	}
}

// The reference, the internals and docs/format each have an index of their own.
func TestEveryPageIsInTheIndex(t *testing.T) {
	t.Parallel()
	indexed := map[string]bool{"docs/README.md": true}
	indexes := []string{"docs/README.md", "docs/reference/README.md", "docs/internals/README.md", "docs/format/README.md"}
	for _, index := range indexes {
		for _, target := range must(manual.Read(root, index)).Links() {
			name, _, _ := strings.Cut(target, "#")
			indexed[path.Join(path.Dir(index), name)] = true
		}
	}
	for _, name := range sources() {
		if strings.HasPrefix(name, "docs/") && path.Ext(name) == ".md" && !indexed[name] {
			t.Errorf("no index links %s", name)
		}
	}
}
