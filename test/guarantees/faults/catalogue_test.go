package faults

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// rows is how many faults the catalogue has.
const rows = 104

// The catalogue has each row once and in order, and names only tests that exist. A row names each scenario whose
// comment lists it, with a star unless that needs ONCEMQ_LONG.
func TestCatalogueMatchesTheTests(t *testing.T) {
	page, err := os.ReadFile("../../../test/guarantees/faults/faults.md")
	if err != nil {
		t.Fatal(err)
	}
	declared := declaredTests(t)
	for _, name := range regexp.MustCompile(`\bTest[A-Z]\w+`).FindAllString(string(page), -1) {
		if !declared[name] {
			t.Errorf("there is no test %s", name)
		}
	}
	testsOfRow := map[string][]string{}
	for i, m := range regexp.MustCompile(`(?m)^\| (\d+) \| .+ \| (.+) \|$`).FindAllStringSubmatch(string(page), -1) {
		if m[1] != strconv.Itoa(i+1) {
			t.Fatalf("row %s follows row %d", m[1], i)
		}
		testsOfRow[m[1]] = regexp.MustCompile(`Test\w+\*?`).FindAllString(m[2], -1)
	}
	if len(testsOfRow) != rows {
		t.Errorf("%d rows, want %d", len(testsOfRow), rows)
	}
	for name, listed := range scenarios(t) {
		if len(listed) == 0 {
			t.Errorf("the comment of %s lists no row", name)
		}
		for _, row := range listed {
			if !slices.Contains(testsOfRow[row], name) {
				t.Errorf("row %s does not name %s", row, name)
			}
		}
	}
}

// scenarios returns the rows that each scenario's comment lists. The keys are the tests' names, followed by a star
// unless they need ONCEMQ_LONG.
func scenarios(t *testing.T) map[string][]string {
	t.Helper()
	files, err := filepath.Glob("*_linux_test.go")
	if err != nil || len(files) == 0 {
		t.Fatalf("no scenarios in this directory: %v", err)
	}
	found := map[string][]string{}
	function := regexp.MustCompile(`(?ms)^(// Rows? [^\n]*\n)?func (Test\w+)\(t .*?^}`)
	for _, path := range files {
		text, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		for _, m := range function.FindAllStringSubmatch(string(text), -1) {
			name := m[2]
			if !strings.Contains(m[0], "\ttestkit.LongOnly(t)\n") {
				name += "*"
			}
			found[name] = regexp.MustCompile(`\d+`).FindAllString(m[1], -1)
		}
	}
	return found
}

// declaredTests returns the names of all tests in the repository.
func declaredTests(t *testing.T) map[string]bool {
	t.Helper()
	found := make(map[string]bool)
	function := regexp.MustCompile(`(?m)^func (Test\w+)\(`)
	err := filepath.WalkDir("../../..", func(path string, d fs.DirEntry, err error) error {
		if err == nil && d.IsDir() && len(d.Name()) > 2 && d.Name()[0] == '.' {
			return filepath.SkipDir // .git and .cache
		}
		if err != nil || d.IsDir() || !strings.HasSuffix(path, "_test.go") {
			return err
		}
		text, err := os.ReadFile(path)
		for _, m := range function.FindAllSubmatch(text, -1) {
			found[string(m[1])] = true
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return found
}
