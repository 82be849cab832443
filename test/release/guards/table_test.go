package guards

import (
	"bytes"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"

	"github.com/oncemq/oncemq/internal/testing/testkit"
)

const root = "../../.."

// row is one entry of the table.
type row struct {
	Statement string   // how the statement begins
	Tests     []string // as "DIR: NAME"
	Edits     []edit
}

// testsOf returns the statement's tests that an edit must fail.
func (r row) testsOf(t *testing.T, e edit) (tests []string) {
	t.Helper()
	for _, name := range e.Fails {
		at := slices.IndexFunc(r.Tests, func(test string) bool { return strings.HasSuffix(test, name) })
		if at < 0 {
			t.Errorf("%s is not among the tests of %q", name, r.Statement)
			continue
		}
		tests = append(tests, r.Tests[at])
	}
	if len(e.Fails) == 0 {
		return r.Tests
	}
	return tests
}

// listItem matches an item of a Markdown list, with its indented further lines.
var listItem = regexp.MustCompile(`(?m)^ *(?:[-*+]|\d+\.) (.*(?:\n +[^-*+ \n].*)*)`)

// readStatements returns the statements of SECURITY.md, which are the items of its lists.
func readStatements(t *testing.T) (statements []string) {
	page, err := os.ReadFile(filepath.Join(root, "SECURITY.md"))
	testkit.Must(t, err)
	for _, item := range listItem.FindAllStringSubmatch(string(page), -1) {
		statements = append(statements, strings.Join(strings.Fields(item[1]), " "))
	}
	return statements
}

// readTable fails the test unless its rows and the statements match one to one.
func readTable(t *testing.T) (table []row) {
	files, err := filepath.Glob("testdata/*.yaml")
	testkit.Must(t, err)
	for _, file := range files {
		text, err := os.ReadFile(file)
		testkit.Must(t, err)
		decoder := yaml.NewDecoder(bytes.NewReader(text))
		decoder.KnownFields(true)
		var rows []row
		testkit.Must(t, decoder.Decode(&rows))
		table = append(table, rows...)
	}
	stated := make([]bool, len(table))
	for _, statement := range readStatements(t) {
		at := slices.IndexFunc(table, func(r row) bool { return strings.HasPrefix(statement, r.Statement) })
		if at < 0 || stated[at] {
			t.Errorf("testdata needs a row of its own for %q", statement)
			continue
		}
		stated[at] = true
	}
	for at, r := range table {
		if !stated[at] {
			t.Errorf("no statement of SECURITY.md begins with %q", r.Statement)
		}
	}
	return table
}

func TestEveryTestOfAStatementHasAnEditThatApplies(t *testing.T) {
	table := readTable(t)
	editedFiles(t, table)
	for _, r := range table {
		if len(r.Tests) == 0 {
			t.Errorf("%q has no tests", r.Statement)
		}
		var covered []string
		for _, e := range r.Edits {
			covered = append(covered, r.testsOf(t, e)...)
		}
		for _, test := range r.Tests {
			if !slices.Contains(covered, test) {
				t.Errorf("no edit of %q fails %s", r.Statement, test)
			}
		}
	}
}
