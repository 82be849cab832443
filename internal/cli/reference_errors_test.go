package cli

import (
	"go/ast"
	"go/parser"
	"go/token"
	"net/http"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/oncemq/oncemq/internal/testing/testkit"
)

// declared is a package-level constant, variable or type.
type declared struct{ name, value, doc string }

// sourceFiles lists the non-test Go files of some directories of the repository.
func sourceFiles(t *testing.T, dirs ...string) (files []string) {
	t.Helper()
	for _, dir := range dirs {
		all, err := filepath.Glob(filepath.Join(repository, dir, "*.go"))
		if err != nil || len(all) == 0 {
			t.Fatalf("no Go files in %s: %v", dir, err)
		}
		for _, file := range all {
			if !strings.HasSuffix(file, "_test.go") {
				files = append(files, file)
			}
		}
	}
	return files
}

func sourceText(t *testing.T, dirs ...string) string {
	t.Helper()
	var all strings.Builder
	for _, file := range sourceFiles(t, dirs...) {
		all.WriteString(readText(t, file))
	}
	return all.String()
}

// declarations returns those of a package whose names match pattern, in source order.
func declarations(t *testing.T, dir, pattern string) (found []declared) {
	t.Helper()
	wanted := regexp.MustCompile(pattern)
	for _, file := range sourceFiles(t, dir) {
		tree, err := parser.ParseFile(token.NewFileSet(), file, nil, parser.ParseComments)
		if err != nil {
			t.Fatal(err)
		}
		for _, decl := range tree.Decls {
			group, ok := decl.(*ast.GenDecl)
			for i := 0; ok && i < len(group.Specs); i++ {
				if d := declaredBy(group, group.Specs[i]); wanted.MatchString(d.name) {
					found = append(found, d)
				}
			}
		}
	}
	return found
}

func declaredBy(group *ast.GenDecl, spec ast.Spec) (d declared) {
	switch s := spec.(type) {
	case *ast.TypeSpec:
		d.name, d.doc = s.Name.Name, s.Doc.Text()
	case *ast.ValueSpec:
		d.name, d.doc = s.Names[0].Name, s.Doc.Text()
		if len(s.Values) > 0 {
			if literal, ok := s.Values[0].(*ast.BasicLit); ok {
				d.value = strings.Trim(literal.Value, `"`)
			}
		}
	}
	if !group.Lparen.IsValid() {
		d.doc = group.Doc.Text()
	}
	return d
}

// meaning is the doc comment without its opening words, such as "ErrClosed means that".
func (d declared) meaning(t *testing.T) string {
	t.Helper()
	opening := regexp.MustCompile(`^` + d.name + `:? (means that |reports that |reports |is )?`)
	text := opening.ReplaceAllString(prose(d.doc), "")
	if text == "" {
		t.Fatalf("%s needs a doc comment for docs/reference/errors.md: what it means and what to do", d.name)
	}
	return strings.ToUpper(text[:1]) + text[1:]
}

func goErrorsTable(t *testing.T) string {
	table := newTable("Error", "Meaning")
	for _, d := range declarations(t, ".", `^Err[A-Z]`) {
		table.row(inCode(d.name), d.meaning(t))
	}
	for _, d := range declarations(t, ".", `^([A-Z]\w*)?Error$`) {
		table.row(inCode("*"+d.name), d.meaning(t))
	}
	return table.String()
}

func constantsTable(t *testing.T, title string, constants []declared) string {
	t.Helper()
	table := newTable(title, "Meaning and what to do")
	for _, d := range constants {
		table.row(inCode(d.value), d.meaning(t))
	}
	return table.String()
}

func rollbackReasonsTable(t *testing.T) string {
	return constantsTable(t, "Reason", declarations(t, "internal/broker/command", `^Reason[A-Z]`))
}

func exitCodesTable(t *testing.T) string {
	return constantsTable(t, "Code", declarations(t, "internal/cli", `^exit[A-Z]`))
}

// conditionsTable lists the conditions that the broker uses, by name or by value.
func conditionsTable(t *testing.T) string {
	broker := sourceText(t, "internal/protocol/amqp/engine", "internal/protocol/amqp/frontend", "internal/gateway",
		"internal/server", "internal/broker/state", "internal/broker/command")
	var used []declared
	for _, d := range declarations(t, "internal/protocol/amqp", `^ErrCond`) {
		if d.value == "" { // its value is the constant of that name in package message
			d.value = declarations(t, "internal/message", "^"+strings.TrimPrefix(d.name, "Err")+"$")[0].value
		}
		if strings.Contains(broker, "amqp."+d.name) || strings.Contains(broker, strconv.Quote(d.value)) {
			used = append(used, d)
		}
	}
	return constantsTable(t, "Condition", used)
}

func TestReferenceListsTheAdminAPIsErrorStatuses(t *testing.T) {
	testkit.CheckoutOnly(t)
	page, api := readText(t, repository+"/docs/reference/errors.md"), sourceText(t, "internal/admin")
	for status := 400; status < 600; status++ {
		name := strings.ReplaceAll(http.StatusText(status), " ", "")
		used := name != "" && strings.Contains(api, "http.Status"+name)
		if listed := strings.Contains(page, "\n| "+strconv.Itoa(status)+" |"); used != listed {
			t.Errorf("status %d: used by the admin API: %v, listed in docs/reference/errors.md: %v",
				status, used, listed)
		}
	}
}
