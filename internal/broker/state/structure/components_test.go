package structure

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/oncemq/oncemq/internal/broker/state"
)

// stateDir has the source of the package state.
const stateDir = ".."

// basics are the components that every later one may use.
var basics = []string{"writer", "entry", "cluster", "totals"}

// shared are the components whose fields any other may assign.
var shared = []string{"writer", "entry", "totals"}

// uses lists, for each component, the others that it uses besides the basics. The names are View's fields.
var uses = map[string]string{
	"writer":        "",
	"entry":         "",
	"cluster":       "",
	"totals":        "",
	"policies":      "",
	"access":        "",
	"clients":       "access",
	"routes":        "access",
	"branches":      "access routes",
	"bridges":       "",
	"replays":       "",
	"crontab":       "access",
	"addresses":     "policies access routes branches",
	"temporaries":   "access addresses",
	"subscriptions": "policies access routes addresses",
	"links":         "policies addresses subscriptions",
	"store":         "policies access addresses subscriptions",
	"deliveries":    "policies addresses subscriptions links store",
	"pager":         "addresses subscriptions store deliveries",
	"history":       "policies addresses store deliveries pager",
	"backlog":       "policies addresses subscriptions links store deliveries pager history",
	"duplicates":    "policies clients addresses store deliveries",
	"admission": "policies access clients routes addresses subscriptions store deliveries pager history backlog " +
		"duplicates",
	"dispatcher": "policies bridges addresses subscriptions links store deliveries pager history backlog " +
		"duplicates admission",
	"senders": "access clients bridges addresses temporaries duplicates admission",
	"jobs": "policies access clients addresses temporaries subscriptions links store deliveries pager history " +
		"backlog duplicates dispatcher senders",
	"endpoints": "policies access clients bridges addresses temporaries subscriptions links store deliveries " +
		"backlog dispatcher senders jobs",
	"catalog":  "policies access clients routes addresses temporaries subscriptions jobs",
	"sessions": "access clients branches temporaries subscriptions dispatcher senders jobs endpoints",
	"transactions": "access clients branches addresses links deliveries history duplicates admission dispatcher " +
		"sessions",
	"members": "clients sessions",
	"operator": "policies access clients routes bridges replays crontab addresses subscriptions links store pager " +
		"history backlog duplicates admission jobs endpoints sessions members",
	"meter": "policies access clients routes bridges crontab addresses subscriptions links store deliveries pager " +
		"duplicates senders sessions",
}

// componentNames maps the name of each component's type to the name of the component.
func componentNames(t *testing.T) map[string]string {
	names := make(map[string]string)
	for f := range reflect.TypeFor[state.View]().Fields() {
		if f.Type.Kind() == reflect.Pointer {
			names[f.Type.Elem().Name()] = f.Name
		}
	}
	if len(names) != len(uses) {
		t.Fatalf("View has %d components, and the table of uses has %d", len(names), len(uses))
	}
	return names
}

func TestComponentsUseOnlyListedLowerOnes(t *testing.T) {
	t.Parallel()
	names := componentNames(t)
	var lower []string
	for component := range reflect.TypeFor[state.View]().Fields() {
		if component.Type.Kind() != reflect.Pointer {
			continue
		}
		var got []string
		for f := range component.Type.Elem().Fields() {
			if f.Type.Kind() != reflect.Pointer || names[f.Type.Elem().Name()] == "" {
				wantOnlyData(t, component.Name+"."+f.Name, f.Type, names, make(map[reflect.Type]bool))
				continue
			}
			if to := names[f.Type.Elem().Name()]; f.Name != to || !slices.Contains(lower, to) {
				t.Errorf("%s.%s must be named %s, which must come before it in View", component.Name, f.Name, to)
			}
			if !slices.Contains(basics, f.Name) {
				got = append(got, f.Name)
			}
		}
		if want := strings.Fields(uses[component.Name]); !slices.Equal(got, want) {
			t.Errorf("%s uses %v; the table allows %v", component.Name, got, want)
		}
		lower = append(lower, component.Name)
	}
}

// wantOnlyData fails the test if a value of type typ could lead to the Machine or to a component.
func wantOnlyData(t *testing.T, path string, typ reflect.Type, names map[string]string, seen map[reflect.Type]bool) {
	foreign := typ.PkgPath() != "" && !strings.HasPrefix(typ.PkgPath(), reflect.TypeFor[state.Machine]().PkgPath())
	outside := []string{"writer.out", "entry.fatal", "totals.meter", "store.disk.Paging.Source", "store.disk.failed"}
	if foreign || seen[typ] || slices.Contains(outside, path) {
		return
	}
	seen[typ] = true
	switch kind := typ.Kind(); {
	case isWhole(typ.Name()) || names[typ.Name()] != "" || kind == reflect.Interface || kind == reflect.Func:
		t.Errorf("%s holds a %s, which bypasses the table of uses", path, typ)
	case kind == reflect.Struct:
		for f := range typ.Fields() {
			wantOnlyData(t, path+"."+f.Name, f.Type, names, seen)
		}
	case kind == reflect.Pointer || kind == reflect.Slice || kind == reflect.Array || kind == reflect.Map:
		wantOnlyData(t, path, typ.Elem(), names, seen)
	}
}

func TestComponentsKeepToTheirOwnFilesAndFields(t *testing.T) {
	t.Parallel()
	files, err := filepath.Glob(filepath.Join(stateDir, "*.go"))
	if err != nil {
		t.Fatal(err)
	}
	check := componentCheck{T: t, set: token.NewFileSet(), names: componentNames(t)}
	for _, name := range files {
		if strings.HasSuffix(name, "_test.go") {
			continue
		}
		file, err := parser.ParseFile(check.set, name, nil, 0)
		if err != nil {
			t.Fatal(err)
		}
		for _, d := range file.Decls {
			if fn, ok := d.(*ast.FuncDecl); ok {
				check.function(filepath.Base(name), fn)
			}
		}
	}
	if check.bodies < 500 {
		t.Errorf("only %d functions were checked", check.bodies)
	}
}

// componentCheck inspects the functions of the package. It goes by field names, which
// TestComponentsUseOnlyListedLowerOnes makes reliable. The loader is exempt, because it fills the fields of all
// components.
type componentCheck struct {
	*testing.T
	set    *token.FileSet
	names  map[string]string
	bodies int
}

// isWhole reports whether the type with that name holds all components.
func isWhole(typ string) bool { return typ == "Machine" || typ == "View" }

func typeName(f *ast.Field) string { return strings.TrimPrefix(types.ExprString(f.Type), "*") }

func (c *componentCheck) function(file string, fn *ast.FuncDecl) {
	roots := fn.Type.Params.List
	for _, f := range roots {
		if isWhole(typeName(f)) {
			c.Errorf("%s: %s takes the whole Machine; pass it a component", file, fn.Name)
		}
	}
	if fn.Recv != nil {
		roots = slices.Concat(fn.Recv.List, roots)
		component := c.names[typeName(roots[0])]
		if component != "" && file != component+".go" && !strings.HasPrefix(file, component+"_") &&
			!strings.HasPrefix(file, "legacy") {
			c.Errorf("%s: method %s belongs in %s.go or %[3]s_*.go", file, fn.Name, component)
		}
	}
	for _, f := range roots {
		if typ := typeName(f); len(f.Names) > 0 && (isWhole(typ) || c.names[typ] != "") {
			c.body(fn.Body, f.Names[0].Name, c.names[typ])
		}
	}
}

// body checks the uses of the variable root, which is the named component, or the Machine if the name is empty.
func (c *componentCheck) body(body *ast.BlockStmt, root, component string) {
	c.bodies++
	// selected returns other and field for an expression root.other.field..., if other is a component that root
	// uses.
	selected := func(e ast.Expr) (other, field string) {
		path := strings.Split(types.ExprString(e), ".")
		if len(path) < 3 || path[0] != root || !mayUse(component, path[1]) {
			return "", ""
		}
		return path[1], path[2]
	}
	assigned := func(e ast.Expr) {
		if index, ok := e.(*ast.IndexExpr); ok {
			e = index.X
		}
		// A field of something that was looked up belongs to an object, not to the component.
		lookup := strings.ContainsAny(types.ExprString(e), "[(")
		if other, field := selected(e); other != "" && !lookup && !slices.Contains(shared, other) {
			c.Errorf("%s: assigns %s.%s; give %[2]s a method for that", c.set.Position(e.Pos()), other, field)
		}
	}
	ast.Inspect(body, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.AssignStmt:
			for _, e := range n.Lhs {
				assigned(e)
			}
		case *ast.IncDecStmt:
			assigned(n.X)
		case *ast.CallExpr:
			if name := types.ExprString(n.Fun); name == "delete" || name == "clear" {
				assigned(n.Args[0])
			}
		case *ast.SelectorExpr:
			if other, field := selected(n); other != "" && mayUse(other, field) {
				c.Errorf("%s: reaches %s through %s", c.set.Position(n.Pos()), field, other)
				return false
			}
		}
		return true
	})
}

// mayUse reports whether one component may use another. The empty name means the Machine, which uses all.
func mayUse(component, other string) bool {
	_, isComponent := uses[other]
	return isComponent && (component == "" || slices.Contains(basics, other) ||
		slices.Contains(strings.Fields(uses[component]), other))
}
