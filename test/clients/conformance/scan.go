package main

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// test is a test function. dir is its package's directory, relative to the repository's root.
type test struct{ dir, name string }

// row is a row of a table, with the tests that check it. Its text is a behaviour or, for a guarantee, its clients.
type row struct {
	id, text string
	tests    []test
}

var (
	tableRow     = regexp.MustCompile(`(?m)^\| (T?\d+|[SC]\d+|limits) \| (.*?) \|(.*)$`)
	testInCell   = regexp.MustCompile(`([a-z/]+): (Test\w+)`)
	testFunction = regexp.MustCompile(`(?m)^((?://.*\n)+)func (Test\w+)\(`)
	rowList      = regexp.MustCompile(`\bRows? ([T\d, and]+)\.|(?i:\bchecklist) ((?:\d+(?:, | and )?)+)`)
	rowID        = regexp.MustCompile(`T?\d+`)
)

// skippedDirs hold the tests whose rows are those of the fault catalogue.
var skippedDirs = []string{"test/guarantees/faults", "internal/cluster", "internal/storage"}

// readRows returns the rows of a page's tables, each with the tests that its cells name.
func readRows(page string) (rows []row, err error) {
	text, err := os.ReadFile(page)
	for _, m := range tableRow.FindAllStringSubmatch(string(text), -1) {
		r := row{id: m[1], text: m[2]}
		for _, t := range testInCell.FindAllStringSubmatch(m[3], -1) {
			r.tests = append(r.tests, test{t[1], t[2]})
		}
		rows = append(rows, r)
	}
	return rows, err
}

func guaranteeRows(root string) ([]row, error) {
	return readRows(root + "/test/guarantees/guarantees.md")
}

// conformanceRows returns the rows of conformance.md and the AMQP transaction rules, each with the tests whose
// comments list it.
func conformanceRows(root string) ([]row, error) {
	rows, err := readRows(root + "/test/clients/conformance/conformance.md")
	rules, rulesErr := readRows(root + "/internal/rules.md")
	if err := errors.Join(err, rulesErr); err != nil {
		return nil, err
	}
	rows = append(rows, slices.DeleteFunc(rules, func(r row) bool { return r.id[0] != 'T' })...)
	return rows, fs.WalkDir(os.DirFS(root), ".", func(path string, d fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case d.IsDir() && (slices.Contains(skippedDirs, path) || d.Name() == "testdata" || path != "." && d.Name()[0] == '.'):
			return fs.SkipDir
		case !strings.HasSuffix(path, "_test.go"):
			return nil
		}
		source, err := os.ReadFile(filepath.Join(root, path))
		for _, m := range testFunction.FindAllStringSubmatch(string(source), -1) {
			for _, id := range listedRows(m[1]) {
				i := slices.IndexFunc(rows, func(r row) bool { return r.id == id })
				if i < 0 {
					return fmt.Errorf("%s: %s lists row %s, which does not exist", path, m[2], id)
				}
				rows[i].tests = append(rows[i].tests, test{filepath.Dir(path), m[2]})
			}
		}
		return err
	})
}

// listedRows returns the rows that a comment lists, in a sentence such as "Rows 43 and T9." or as "checklist 24".
func listedRows(comment string) (ids []string) {
	for _, m := range rowList.FindAllStringSubmatch(strings.ReplaceAll(comment, "\n//", ""), -1) {
		for _, id := range rowID.FindAllString(m[1]+m[2], -1) {
			if !slices.Contains(ids, id) {
				ids = append(ids, id)
			}
		}
	}
	return ids
}
