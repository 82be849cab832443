package command

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"io/fs"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
)

func TestFeatureAppliesFromItsLevelOn(t *testing.T) {
	for level, want := range map[uint32]struct{ in, newIn bool }{Level2: {}, Level3: {true, true}, Level4: {in: true}} {
		if in, newIn := FiveVoters.In(level), FiveVoters.NewIn(level); in != want.in || newIn != want.newIn {
			t.Errorf("a feature of level 3 at level %d: In is %t and NewIn is %t, want %+v", level, in, newIn, want)
		}
	}
}

const tableFile = "broker/command/feature.go"

var positions = token.NewFileSet()

// productFiles parses the Go files below internal, without the tests. The keys are the paths below internal.
var productFiles = sync.OnceValues(func() (map[string]*ast.File, error) {
	const root = "../../"
	files := make(map[string]*ast.File)
	err := filepath.WalkDir(root, func(name string, _ fs.DirEntry, err error) error {
		if err != nil || !strings.HasSuffix(name, ".go") || strings.HasSuffix(name, "_test.go") {
			return err
		}
		key := strings.TrimPrefix(filepath.ToSlash(name), root)
		files[key], err = parser.ParseFile(positions, name, nil, parser.ParseComments|parser.SkipObjectResolution)
		return err
	})
	return files, err
})

func TestEveryFeatureIsDescribedAndUsed(t *testing.T) {
	files, err := productFiles()
	if err != nil {
		t.Fatal(err)
	}
	used := make(map[string]bool)
	for name, file := range files {
		ast.Inspect(file, func(n ast.Node) bool {
			if s, ok := n.(*ast.SelectorExpr); ok {
				switch x := types.ExprString(s.X); {
				case x == "command":
					used[s.Sel.Name] = true
				case path.Dir(name) == path.Dir(tableFile) && s.Sel.Name == "In":
					used[x] = true
				}
			}
			return true
		})
	}
	features := 0
	ast.Inspect(files[tableFile], func(n ast.Node) bool {
		row, ok := n.(*ast.ValueSpec)
		if !ok {
			return true
		}
		features++
		name := row.Names[0].Name
		if !used[name] {
			t.Errorf("no code asks for the feature %s", name)
		}
		if !strings.HasPrefix(row.Doc.Text(), name+" ") {
			t.Errorf("the feature %s needs a sentence that says what it changes", name)
		}
		if row.Type == nil || len(row.Values) != 1 || !levelConstant.MatchString(types.ExprString(row.Values[0])) {
			t.Errorf("declare the feature as %s Feature = LevelN", name)
		}
		return false
	})
	if features == 0 {
		t.Errorf("%s has no features", tableFile)
	}
}

var (
	// levelConstant matches the constants of levels. Every cluster has Level1, so no behaviour can depend on that one.
	levelConstant = regexp.MustCompile(`^(Level([2-9]|\d\d)|ReleasedLevel)$`)
	// levelValue matches the expressions that hold a level.
	levelValue  = regexp.MustCompile(`(^|\.)([lL]evel(\(\))?|level\.number)$`)
	levelNumber = regexp.MustCompile(`^([2-9]|\d\d)$`)
)

// levelMechanism lists the functions of state and gateway that may compare levels, because they treat all levels alike.
var levelMechanism = map[string][]string{
	"broker/state/cluster.go":        {"checkLevel"},
	"broker/state/members_system.go": {"checkNodeUp"},
	"broker/state/next_on.go":        {"appendNext", "loadNext"},
	"broker/state/operator.go":       {"checkFinalize", "changeFinalize"},
	"gateway/conn.go":                {"Open"},
	"gateway/level.go":               {"requireLevel"},
}

func TestCodeAsksForFeaturesInsteadOfComparingLevels(t *testing.T) {
	files, err := productFiles()
	if err != nil {
		t.Fatal(err)
	}
	for name, file := range files {
		importsCommand := slices.ContainsFunc(file.Imports, func(i *ast.ImportSpec) bool {
			return strings.HasSuffix(i.Path.Value, `/broker/command"`)
		})
		core := path.Dir(name) == "broker/state" || path.Dir(name) == "gateway"
		if !core && !importsCommand {
			continue
		}
		for _, d := range file.Decls {
			fn, ok := d.(*ast.FuncDecl)
			mechanism := ok && slices.Contains(levelMechanism[name], fn.Name.Name)
			ast.Inspect(d, func(n ast.Node) bool {
				if namesLevel(n) || core && !mechanism && comparesLevel(n) {
					t.Errorf("%s: tests a feature level; add a Feature to %s, and ask for that",
						positions.Position(n.Pos()), tableFile)
					return false
				}
				return true
			})
		}
	}
}

// namesLevel reports whether n refers to one particular level, by its constant or by its number.
func namesLevel(n ast.Node) bool {
	is := func(pattern *regexp.Regexp, e ast.Expr) bool { return pattern.MatchString(types.ExprString(e)) }
	switch n := n.(type) {
	case *ast.SelectorExpr:
		return types.ExprString(n.X) == "command" && is(levelConstant, n.Sel)
	case *ast.BinaryExpr:
		return comparesLevel(n) && (is(levelNumber, n.X) || is(levelNumber, n.Y))
	case *ast.CallExpr:
		called := types.ExprString(n.Fun)
		return called == "command.Feature" ||
			strings.HasSuffix(called, ".has") && len(n.Args) == 1 && is(levelNumber, n.Args[0])
	}
	return false
}

// comparesLevel reports whether n is a comparison of a level, or a switch on one.
func comparesLevel(n ast.Node) bool {
	isLevel := func(e ast.Expr) bool { return levelValue.MatchString(types.ExprString(e)) }
	switch n := n.(type) {
	case *ast.BinaryExpr:
		return n.Op.Precedence() == token.EQL.Precedence() && (isLevel(n.X) || isLevel(n.Y))
	case *ast.SwitchStmt:
		return n.Tag != nil && isLevel(n.Tag)
	}
	return false
}
