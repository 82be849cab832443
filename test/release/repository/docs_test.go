package repository

import (
	"go/ast"
	"go/doc"
	"go/importer"
	"go/parser"
	"go/token"
	"go/types"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/oncemq/oncemq/internal/testing/testkit"
)

// Every package of the module, and every exported name, has a doc comment.
func TestPackagesAreDocumented(t *testing.T) {
	for _, p := range packages(t) {
		if len(p.GoFiles) == 0 {
			continue
		}
		rel, err := filepath.Rel(mustWd(t), p.Dir)
		testkit.Must(t, err)
		documented := false
		for path, file := range sources(t, rel) {
			if file.Doc != nil && len(file.Doc.Text()) > 60 {
				documented = true
			}
			if file.Name.Name != "main" {
				undocumented(path, file, t.Errorf)
			}
		}
		if !documented {
			t.Errorf("package %s has no doc comment, or a very short one", p.ImportPath)
		}
	}
}

// undocumented reports each exported declaration of file that has no comment.
func undocumented(path string, file *ast.File, report func(string, ...any)) {
	for _, decl := range file.Decls {
		switch d := decl.(type) {
		case *ast.FuncDecl:
			if d.Name.IsExported() && exportedReceiver(d) && d.Doc == nil {
				report("%s: %s has no doc comment", path, d.Name.Name)
			}
		case *ast.GenDecl:
			if d.Tok != token.TYPE && d.Tok != token.VAR && d.Tok != token.CONST {
				continue
			}
			for _, spec := range d.Specs {
				switch s := spec.(type) {
				case *ast.TypeSpec:
					if s.Name.IsExported() && d.Doc == nil && s.Doc == nil {
						report("%s: type %s has no doc comment", path, s.Name.Name)
					}
				case *ast.ValueSpec:
					for _, name := range s.Names {
						if name.IsExported() && d.Doc == nil && s.Doc == nil && s.Comment == nil {
							report("%s: %s has no doc comment", path, name.Name)
						}
					}
				}
			}
		}
	}
}

func exportedReceiver(f *ast.FuncDecl) bool {
	if f.Recv == nil {
		return true
	}
	typ := f.Recv.List[0].Type
	if star, ok := typ.(*ast.StarExpr); ok {
		typ = star.X
	}
	if index, ok := typ.(*ast.IndexExpr); ok {
		typ = index.X
	}
	id, ok := typ.(*ast.Ident)
	return ok && id.IsExported()
}

func mustWd(t *testing.T) string {
	t.Helper()
	wd, err := os.Getwd()
	testkit.Must(t, err)
	return wd
}

// sourceRef matches `path/file.go:Function` or `path/file.go` in backquotes.
var sourceRef = regexp.MustCompile("`((?:internal|cmd|examples)/[a-z0-9_/]+\\.go)(?::([A-Za-z.]+))?`")

// Every file and function that ARCHITECTURE.md and the design pages name exists. "What happens on commit" names at
// least ten.
func TestArchitectureNamesWhatExists(t *testing.T) {
	text, err := os.ReadFile("ARCHITECTURE.md")
	testkit.Must(t, err)
	_, commit, ok := strings.Cut(string(text), "## What happens on commit")
	if !ok {
		t.Fatal("ARCHITECTURE.md has no \"What happens on commit\"")
	}
	if n := len(sourceRef.FindAllString(commit, -1)); n < 10 {
		t.Errorf("\"What happens on commit\" names %d places; there are at least ten stages", n)
	}
	for _, page := range must(filepath.Glob("docs/internals/*.md")) {
		text = append(text, must(os.ReadFile(page))...)
	}
	for _, m := range sourceRef.FindAllStringSubmatch(string(text), -1) {
		path, name := m[1], m[2]
		src, err := os.ReadFile(path)
		if err != nil {
			t.Errorf("a design page names %s: %v", path, err)
			continue
		}
		if name == "" {
			continue
		}
		fn := name[strings.LastIndex(name, ".")+1:]
		decl := regexp.MustCompile(`(?m)^func (\([^)]*\) )?` + regexp.QuoteMeta(fn) + `[\[(]`)
		if !decl.Match(src) {
			t.Errorf("a design page names %s:%s; there is no such function", path, name)
		}
	}
}

// The index of docs/format links every page there, and only pages that exist.
func TestFormatPages(t *testing.T) {
	index, err := os.ReadFile("docs/format/README.md")
	testkit.Must(t, err)
	pages, err := filepath.Glob("docs/format/*.md")
	if err != nil || len(pages) < 4 {
		t.Fatalf("docs/format has %d pages: %v", len(pages), err)
	}
	for _, page := range pages {
		if name := filepath.Base(page); name != "README.md" && !strings.Contains(string(index), "("+name+")") {
			t.Errorf("docs/format/README.md doesn't link %s", name)
		}
	}
	for _, m := range regexp.MustCompile(`\(([a-z]+\.md)\)`).FindAllStringSubmatch(string(index), -1) {
		if _, err := os.Stat(filepath.Join("docs/format", m[1])); err != nil {
			t.Errorf("docs/format/README.md links %s: %v", m[1], err)
		}
	}
}

func TestEveryPromiseNamesTestsThatExist(t *testing.T) {
	page := string(must(os.ReadFile("test/guarantees/guarantees.md")))
	promises := map[string]bool{}
	for _, row := range regexp.MustCompile(`(?m)^\| ([SC]\d+|limits) .*`).FindAllStringSubmatch(page, -1) {
		promises[row[1]] = true
		wantTestsIn(t, row[0])
	}
	if len(promises) != 9+27+1 {
		t.Errorf("%d promises, want S1 to S9, C1 to C17, C19, C21 to C24, C30 to C34 and the limits", len(promises))
	}
}

// The package guards checks that its table has a row for each statement of SECURITY.md.
func TestEverySecurityStatementNamesTestsThatExist(t *testing.T) {
	files := must(filepath.Glob("test/release/guards/testdata/*.yaml"))
	if len(files) == 0 {
		t.Error("there is no table of security statements")
	}
	for _, file := range files {
		for _, row := range strings.Split(string(must(os.ReadFile(file))), "- statement: ")[1:] {
			statementAndTests, _, _ := strings.Cut(row, "  edits:")
			wantTestsIn(t, statementAndTests)
		}
	}
}

// wantTestsIn checks that a row of a table names tests as "DIR: NAME", and that all of them exist.
func wantTestsIn(t *testing.T, row string) {
	t.Helper()
	tests := regexp.MustCompile(`([a-z/]+): ((?:Test|Fuzz)\w+)`).FindAllStringSubmatch(row, -1)
	if len(tests) == 0 {
		t.Errorf("no test in %s", row)
	}
	for _, m := range tests {
		declares := func(file string) bool { return strings.Contains(string(must(os.ReadFile(file))), "func "+m[2]+"(") }
		if !slices.ContainsFunc(must(filepath.Glob(m[1]+"/*_test.go")), declares) {
			t.Errorf("there is no %s in %s", m[2], m[1])
		}
	}
}

// The examples of the three public packages use every exported function, method, variable and constant, and name every
// type or have a value of it. Methods that fmt and errors call are exempt.
func TestExamplesShowEveryName(t *testing.T) {
	set, shown := token.NewFileSet(), map[types.Object]bool{}
	exports := strings.Fields(string(must(exec.Command("go", "list", "-test", "-deps", "-export", "-f",
		"{{if not .ForTest}}{{.ImportPath}} {{.Export}}{{end}}", ".", "./oncesql", "./oncetest").Output())))
	imports := importer.ForCompiler(set, "gc", func(path string) (io.ReadCloser, error) {
		return os.Open(exports[slices.Index(exports, path)+1])
	})
	dirs := []string{"", "/oncesql", "/oncetest"}
	for _, dir := range dirs {
		file := must(parser.ParseFile(set, "."+dir+"/example_test.go", nil, parser.ParseComments))
		for _, e := range doc.Examples(file) {
			if e.Output == "" {
				t.Errorf("Example%s doesn't run", e.Name)
			}
		}
		info := &types.Info{Uses: map[*ast.Ident]types.Object{}, Types: map[ast.Expr]types.TypeAndValue{}}
		must((&types.Config{Importer: imports}).Check("examples", set, []*ast.File{file}, info))
		for _, o := range info.Uses {
			if method, ok := o.(*types.Func); ok {
				o = method.Origin() // that of the generic type
			}
			shown[o] = true
		}
		for _, v := range info.Types {
			if p, ok := v.Type.(*types.Pointer); ok {
				v.Type = p.Elem()
			}
			if named, ok := v.Type.(*types.Named); ok {
				shown[named.Obj()] = true
			}
		}
	}
	for _, dir := range dirs {
		scope := must(imports.Import(module + dir)).Scope()
		for _, name := range scope.Names() {
			all := []types.Object{scope.Lookup(name)}
			if named, ok := all[0].Type().(*types.Named); ok && named.Obj() == all[0] && all[0].Exported() {
				for m := range named.Methods() {
					all = append(all, m)
				}
			}
			for i, o := range all {
				exempt := i > 0 && slices.Contains([]string{"String", "GoString", "Error", "Is", "Unwrap"}, o.Name())
				if o.Exported() && !shown[o] && !exempt {
					t.Errorf("no example has %s", o)
				}
			}
		}
	}
}
