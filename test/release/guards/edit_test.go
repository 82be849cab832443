package guards

import (
	"cmp"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"hash/crc32"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/oncemq/oncemq/internal/testing/testkit"
)

// switchVariable is the environment variable with the ID of the edit that is on.
const switchVariable = "BROKEN_GUARD"

// switchSource is added to each edited package.
const switchSource = `package %s

import "os"

var brokenGuard = os.Getenv(%q)

func unlessBroken[T any](right, wrong T, id string) T {
	if brokenGuard == id {
		return wrong
	}
	return right
}
`

// edit is one change to a function of the product. It has either Use or Run.
type edit struct {
	In    string   // a package below internal, a space, and a function or Type.method
	Find  string   // text that occurs once in that function, or "" for its start
	Use   string   // the value that replaces the expression Find; both are always evaluated
	Run   string   // statements that run before Find
	Fails []string // the tests that must fail, if not all of the statement's
}

// id depends only on the change, so that a new row leaves the other packages in the build cache.
func (e edit) id() string { return fmt.Sprintf("%08x", crc32.ChecksumIEEE([]byte(e.String()))) }

func (e edit) String() string {
	if e.Use != "" {
		return fmt.Sprintf("%s with `%s` for `%s`", e.In, e.Use, e.Find)
	}
	return fmt.Sprintf("%s with `%s` before `%s`", e.In, e.Run, cmp.Or(e.Find, "…"))
}

// sourceFile is a file of the product. Edits only insert text, so that one can lie within another.
type sourceFile struct {
	path, text string
	syntax     *ast.File
	insertions []insertion
}

type insertion struct {
	offset int
	rank   int // orders the insertions at one offset
	text   string
}

func parsePackage(t *testing.T, name string) (files []*sourceFile) {
	dir, err := filepath.Abs(filepath.Join(root, "internal", name))
	testkit.Must(t, err)
	paths, err := filepath.Glob(filepath.Join(dir, "*.go"))
	testkit.Must(t, err)
	for _, path := range paths {
		if strings.HasSuffix(path, "_test.go") {
			continue
		}
		text, err := os.ReadFile(path)
		testkit.Must(t, err)
		syntax, err := parser.ParseFile(token.NewFileSet(), path, text, parser.SkipObjectResolution)
		testkit.Must(t, err)
		files = append(files, &sourceFile{path: path, text: string(text), syntax: syntax})
	}
	return files
}

func hasName(f *ast.FuncDecl, name string) bool {
	if f.Recv != nil {
		receiver := strings.TrimPrefix(types.ExprString(f.Recv.List[0].Type), "*")
		name = strings.TrimPrefix(name, receiver+".")
	}
	return f.Name.Name == name
}

// apply adds an edit to the named function, and returns how many places in the file it fits.
func (f *sourceFile) apply(e edit, function string) (places int) {
	for _, declaration := range f.syntax.Decls {
		d, ok := declaration.(*ast.FuncDecl)
		if !ok || !hasName(d, function) {
			continue
		}
		start := int(d.Body.Lbrace-f.syntax.FileStart) + 1
		body := f.text[start : d.Body.Rbrace-f.syntax.FileStart]
		if e.Find == "" {
			body = "" // the empty text occurs once in it
		}
		places += strings.Count(body, e.Find)
		if at := strings.Index(body, e.Find); at >= 0 {
			f.insertions = append(f.insertions, e.insertions(start+at)...)
		}
	}
	return places
}

func (e edit) insertions(at int) []insertion {
	if e.Use == "" {
		return []insertion{{at, -1, fmt.Sprintf("if brokenGuard == %q { %s }; ", e.id(), e.Run)}}
	}
	return []insertion{{at, 0, "unlessBroken("}, {at + len(e.Find), len(e.Find), fmt.Sprintf(", %s, %q)", e.Use, e.id())}}
}

func (f *sourceFile) edited() string {
	slices.SortStableFunc(f.insertions, func(a, b insertion) int { return cmp.Or(a.offset-b.offset, a.rank-b.rank) })
	text := f.text
	for _, x := range slices.Backward(f.insertions) {
		text = text[:x.offset] + x.text + text[x.offset:]
	}
	return text
}

// editedFiles returns the text of each file that the table changes or adds, by its absolute path.
func editedFiles(t *testing.T, table []row) map[string]string {
	packages := map[string][]*sourceFile{}
	for _, r := range table {
		for _, e := range r.Edits {
			name, function, _ := strings.Cut(e.In, " ")
			if packages[name] == nil {
				packages[name] = parsePackage(t, name)
			}
			places := 0
			for _, f := range packages[name] {
				places += f.apply(e, function)
			}
			if places != 1 {
				t.Errorf("%v fits %d places, want 1: update testdata, and run make test-guards", e, places)
			}
		}
	}
	texts := map[string]string{}
	for _, files := range packages {
		for _, f := range files {
			if len(f.insertions) > 0 {
				texts[f.path] = f.edited()
				added := filepath.Join(filepath.Dir(f.path), "broken_guard.go")
				texts[added] = fmt.Sprintf(switchSource, f.syntax.Name, switchVariable)
			}
		}
	}
	return texts
}
