package structure

import (
	"go/ast"
	"go/importer"
	"go/parser"
	"go/token"
	"go/types"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/oncemq/oncemq/internal/testing/testkit"
)

// The deterministic packages must not range over maps except to sort them, and must not use concurrency. Only message
// and selector may use floats, and they must round every result with float64(). [4.3] The imports that they must avoid
// are in test/release/repository/bans_test.go.
func TestDeterministicSyntax(t *testing.T) {
	dirs := []string{
		stateDir, "../keys", "../match", "../seqnum", "../slab", "../timers", "../../command", "../../../message",
		"../../../message/bodyhash", "../../../message/selector",
	}
	fset := token.NewFileSet()
	imports := compiledImports(t, fset, dirs)
	for _, dir := range dirs {
		names, err := filepath.Glob(filepath.Join(dir, "*.go"))
		if err != nil || len(names) == 0 {
			t.Fatal(err)
		}
		var files []*ast.File
		for _, name := range names {
			if strings.HasSuffix(name, "_test.go") {
				continue
			}
			f, err := parser.ParseFile(fset, name, nil, 0)
			if err != nil {
				t.Fatal(err)
			}
			files = append(files, f)
		}
		info := &types.Info{Types: make(map[ast.Expr]types.TypeAndValue)}
		conf := types.Config{Importer: imports, Error: func(error) {}}
		conf.Check(dir, fset, files, info) //nolint:errcheck // what other modules' types are doesn't matter here
		for _, f := range files {
			inspect(t, fset, f, info, strings.HasPrefix(dir, "../../../message"))
		}
	}
}

// compiledImports returns an importer for what the packages in dirs import. It reads the build cache, which is far
// cheaper than checking the sources again.
func compiledImports(t *testing.T, fset *token.FileSet, dirs []string) types.Importer {
	args := append([]string{"list", "-deps", "-export", "-f", "{{.ImportPath}} {{.Export}}"}, dirs...)
	out, err := exec.CommandContext(t.Context(), "go", args...).Output()
	testkit.Must(t, err)
	files := map[string]string{}
	for line := range strings.Lines(string(out)) {
		path, file, _ := strings.Cut(strings.TrimSpace(line), " ")
		files[path] = file
	}
	return importer.ForCompiler(fset, "gc", func(path string) (io.ReadCloser, error) { return os.Open(files[path]) })
}

func inspect(t *testing.T, fset *token.FileSet, f *ast.File, info *types.Info, floats bool) {
	if floats {
		roundedFloats(t, fset, f, info)
	}
	for _, d := range f.Decls {
		fn, _ := d.(*ast.FuncDecl)
		ast.Inspect(d, func(n ast.Node) bool {
			switch n := n.(type) {
			case *ast.RangeStmt:
				typ := info.Types[n.X].Type
				if typ == nil {
					t.Errorf("%s: the type of what is ranged over isn't known", fset.Position(n.Pos()))
					return true
				}
				sorters := []string{"sortedKeys", "sortedResults", "sortedSessions", "sortedClaims"}
				if _, isMap := typ.Underlying().(*types.Map); isMap && (fn == nil || !slices.Contains(sorters, fn.Name.Name)) {
					t.Errorf("%s: ranges over a map", fset.Position(n.Pos()))
				}
			case *ast.GoStmt, *ast.SelectStmt, *ast.SendStmt:
				t.Errorf("%s: concurrency", fset.Position(n.Pos()))
			case *ast.SelectorExpr:
				if x, ok := n.X.(*ast.Ident); ok && x.Name == "maps" {
					t.Errorf("%s: walks over a map", fset.Position(n.Pos()))
				}
			case *ast.Ident:
				if !floats && (n.Name == "float64" || n.Name == "float32") {
					t.Errorf("%s: a float", fset.Position(n.Pos()))
				}
			}
			return true
		})
	}
}

// roundedFloats checks that every operation on floats is wrapped in float64(), which keeps the compiler from
// fusing it with another.
func roundedFloats(t *testing.T, fset *token.FileSet, f *ast.File, info *types.Info) {
	isFloat := func(e ast.Expr) bool {
		typ := info.Types[e]
		if typ.Type == nil || typ.Value != nil {
			return typ.Type == nil
		}
		basic, ok := typ.Type.Underlying().(*types.Basic)
		return ok && basic.Info()&(types.IsFloat|types.IsComplex) != 0
	}
	rounded := make(map[ast.Expr]bool)
	ast.Inspect(f, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.CallExpr:
			if fn, ok := n.Fun.(*ast.Ident); ok && fn.Name == "float64" && len(n.Args) == 1 {
				rounded[ast.Unparen(n.Args[0])] = true
			}
		case *ast.BinaryExpr:
			switch n.Op {
			case token.ADD, token.SUB, token.MUL, token.QUO:
				if isFloat(n) && !rounded[n] {
					t.Errorf("%s: an operation on floats whose result isn't rounded by float64()", fset.Position(n.Pos()))
				}
			}
		case *ast.AssignStmt:
			switch n.Tok {
			case token.ADD_ASSIGN, token.SUB_ASSIGN, token.MUL_ASSIGN, token.QUO_ASSIGN:
				if isFloat(n.Lhs[0]) {
					t.Errorf("%s: an operation on floats whose result isn't rounded by float64()", fset.Position(n.Pos()))
				}
			}
		}
		return true
	})
}
