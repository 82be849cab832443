package repository

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/oncemq/oncemq/internal/testing/testkit"
)

const (
	ruleIndex        = "internal/rules.md"
	faultCatalogue   = "test/guarantees/faults/faults.md"
	conformanceTable = "test/clients/conformance/conformance.md"
)

var (
	slashComment  = regexp.MustCompile(`(^|\s)(//|/\*)|^\s*\* `)
	hashComment   = regexp.MustCompile(`(^|\s)#`)
	letterCode    = regexp.MustCompile(`\b[SCKT][1-9]\d?\b`)
	bracketList   = regexp.MustCompile(`\[\d+\.\d+(?:, \d+\.\d+)*\]`)
	rowList       = regexp.MustCompile(`(?i)\b(?:rows?|checklist) (\d+(?:(?:, | and | to )\d+)*)`)
	numberInList  = regexp.MustCompile(`[\d.]+`)
	pageName      = regexp.MustCompile(`[\w./-]*\w\.md(?:\.tmpl)?\b`)
	firstCellCode = regexp.MustCompile(`(?m)^\| (\S+) \|`)
)

// citedCodes returns the rules that a comment cites, as the index spells them, and its rows as "row n".
func citedCodes(comment string) []string {
	codes := letterCode.FindAllString(comment, -1)
	for _, list := range bracketList.FindAllString(comment, -1) {
		for _, n := range numberInList.FindAllString(list, -1) {
			codes = append(codes, "["+n+"]")
		}
	}
	for _, m := range rowList.FindAllStringSubmatch(comment, -1) {
		for _, n := range numberInList.FindAllString(m[1], -1) {
			codes = append(codes, "row "+n)
		}
	}
	return codes
}

func TestCitedCodesAreRecognised(t *testing.T) {
	got := citedCodes("// C9 and K15, but not SHA256 or UTC1 [1.1, 8.13] x[0] (T2); faults.md rows 91, 93 and 94.")
	want := []string{"C9", "K15", "T2", "[1.1]", "[8.13]", "row 91", "row 93", "row 94"}
	if !slices.Equal(got, want) {
		t.Errorf("found %q, want %q", got, want)
	}
}

// definedIn returns the first cells of a page's tables, each with a prefix.
func definedIn(page, prefix string) (codes []string) {
	for _, m := range firstCellCode.FindAllStringSubmatch(string(must(os.ReadFile(page))), -1) {
		codes = append(codes, prefix+m[1])
	}
	return codes
}

func TestCommentsCiteOnlyRulesInTheIndex(t *testing.T) {
	t.Parallel()
	known := slices.Concat(definedIn(ruleIndex, ""), definedIn(faultCatalogue, "row "))
	everywhere := slices.Concat(known, definedIn(conformanceTable, "row "))
	cited := 0
	eachComment(t, func(path string, line int, comment string) {
		allowed := everywhere
		if strings.HasPrefix(path, "test/guarantees/faults/") {
			allowed = known
		}
		for _, code := range citedCodes(comment) {
			cited++
			if !slices.Contains(allowed, code) {
				t.Errorf("%s:%d cites %s, which is neither in %s nor in a catalogue", path, line, code, ruleIndex)
			}
		}
	})
	if cited < 500 {
		t.Errorf("found only %d citations", cited)
	}
}

// A comment may name a page by its path from the root, or by the last parts of that path.
func TestCommentsCiteOnlyPagesThatExist(t *testing.T) {
	t.Parallel()
	pages := filesEndingIn(t, ".md", ".md.tmpl")
	eachComment(t, func(path string, line int, comment string) {
		for _, name := range pageName.FindAllString(comment, -1) {
			if strings.HasPrefix(name, "//") { // the rest of a URL
				continue
			}
			suffix := "/" + strings.TrimLeft(name, "./")
			if !slices.ContainsFunc(pages, func(page string) bool { return strings.HasSuffix("/"+page, suffix) }) {
				t.Errorf("%s:%d cites %s, which does not exist", path, line, name)
			}
		}
	})
}

// eachComment calls fn with every line of source code, from where a comment starts on it.
func eachComment(t *testing.T, fn func(path string, line int, comment string)) {
	t.Helper()
	for _, path := range filesEndingIn(t, ".go", ".java", ".py", ".sh", "Makefile") {
		commentStart := hashComment
		if strings.HasSuffix(path, ".go") || strings.HasSuffix(path, ".java") {
			commentStart = slashComment
		}
		for i, line := range strings.Split(string(must(os.ReadFile(path))), "\n") {
			if !strings.ContainsAny(line, "/#*") || path == "test/release/repository/rules_test.go" {
				continue
			}
			if at := commentStart.FindStringIndex(line); at != nil {
				fn(path, i+1, line[at[0]:])
			}
		}
	}
}

// filesEndingIn lists the project's files that have one of the suffixes, without downloads and build output.
func filesEndingIn(t *testing.T, suffixes ...string) (paths []string) {
	t.Helper()
	err := filepath.WalkDir(".", func(path string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		name := d.Name()
		if d.IsDir() && path != "." && (name[0] == '.' || name == "target" || name == "node_modules") {
			return filepath.SkipDir
		}
		if !d.IsDir() && slices.ContainsFunc(suffixes, func(s string) bool { return strings.HasSuffix(name, s) }) {
			paths = append(paths, filepath.ToSlash(path))
		}
		return nil
	})
	testkit.Must(t, err)
	return paths
}
