package state

import (
	"cmp"
	"go/ast"
	"go/importer"
	"go/parser"
	"go/token"
	"go/types"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"
)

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
	"operator": "policies access clients routes bridges replays addresses subscriptions links store pager " +
		"history backlog duplicates admission jobs endpoints sessions members",
	"meter": "policies access clients routes bridges addresses subscriptions links store deliveries pager " +
		"duplicates senders sessions",
}

// componentNames maps the name of each component's type to the name of the component.
func componentNames(t *testing.T) map[string]string {
	names := make(map[string]string)
	for f := range reflect.TypeFor[View]().Fields() {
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
	for component := range reflect.TypeFor[View]().Fields() {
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
	foreign := typ.PkgPath() != "" && !strings.HasPrefix(typ.PkgPath(), reflect.TypeFor[Machine]().PkgPath())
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

func TestComponentsPointAtTheirOwnMachine(t *testing.T) {
	t.Parallel()
	loaded, err := Load(testGroup, newBroker(t).disk.records(testGroup))
	if err != nil {
		t.Fatal(err)
	}
	names := componentNames(t)
	for origin, m := range map[string]*Machine{"New": New(testGroup), "Load": loaded} {
		machine := reflect.ValueOf(m).Elem()
		for _, name := range names {
			for _, other := range names {
				f := machine.FieldByName(name).Elem().FieldByName(other)
				if want := machine.FieldByName(other); f.IsValid() && f.Type() == want.Type() && !f.Equal(want) {
					t.Errorf("after %s, %s.%s is not the machine's %[3]s", origin, name, other)
				}
			}
		}
		if m.totals.meter != m.meter {
			t.Errorf("after %s, totals.meter is not the machine's meter", origin)
		}
	}
}

func TestComponentsKeepToTheirOwnFilesAndFields(t *testing.T) {
	t.Parallel()
	files, err := filepath.Glob("*.go")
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
				check.function(name, fn)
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

// assigners lists who may assign the fields of the three objects that most components handle: for each object and
// group, the fields. A method of a component or of the loader belongs to that group, and other code to the first word
// of its file's name. The fields of embedded structs count as the object's own, except those of persistence.
//
// Before you add to a list, look for a method of a group that has the field already.
var assigners = map[string]map[string]string{
	"address": {
		"policies": "rules rulesGen",
		"access":   "charged creator",
		"addresses": "alert awake candidate deletedIn deleting gapEnd history inc isDLQ isSchedule liveSubs name " +
			"nextSeq persistence position queue relieved routed schedule slot temporary throttled throttledAt topic " +
			"lastLoop refused traffic wildcard wildcardCache wildcardGen",
		"temporaries":   "temporary",
		"subscriptions": "liveSubs noLocal parked pause subs temporary",
		"links":         "allLinks",
		"store":         "bytes depth head indexes notDue tail usedChunks",
		"deliveries":    "skipMarkers",
		"backlog":       "nextSeq published publishedBytes",
		"jobs":          "sweep",
		"load": "deletedIn deleting gapEnd inc indexes isSchedule name nextSeq parked pause persistence position " +
			"queue routed skipMarkers temporary topic",
	},
	"subscription": {
		"addresses": "address awakeAt id priorities",
		"subscriptions": "address delayed deleting disposal ending expiry filter groups id key lastLink " +
			"needsDispatch options pause persistence pinUntilClose pinnedBy position priorities purgedReturns releasedBytes " +
			"remaining restricted returned slot",
		"links":      "filtered links parkedLinks ready refs returning",
		"deliveries": "delayed deliveries",
		"backlog": "delayed groups priorities purgedReturns releasedBytes remaining restricted returned " +
			"staleReturns",
		"dispatcher": "delayed heldBytes inFlight lastDelivery lastLink needsDispatch ready",
		"jobs":       "delayed filtered inFlight priorities purgeGen purgedReturns restricted returned staleReturns",
		"load": "address delayed deleting deliveries disposal ending expiry filter groups heldBytes id inFlight " +
			"key lastLink options pause persistence position priorities purgeGen purgedReturns ready releasedBytes " +
			"remaining restricted returned",
	},
	"link": {
		"links": "bypass bypassRecord byteCredit conn credit creditRecord ended filter id lastConsumer persistence " +
			"settleBy slot sub timer",
		"deliveries": "first held last oldestSince",
		"backlog":    "groups groupsOwned",
		"dispatcher": "announced dispatched failureCounted oldestSince",
		"endpoints": "announced bridge conn dispatched ended filter graceRule id name number presettled returnRule " +
			"session shares sub",
		"load": "announced bridge bypassRecord byteCredit conn credit creditRecord dispatched ended failureCounted " +
			"filter first graceRule groupsOwned held id last lastConsumer name number persistence presettled " +
			"returnRule session settleBy shares sub",
	},
}

// readers are the methods with pointer receivers that leave a field's value as it is. A call of any other such method
// counts as an assignment.
var readers = strings.Fields(
	"All AppendCandidates Blocks Clone First FirstLike From Has Len Named Next Top parked stored")

// editors are the functions that change the elements of their first argument.
var editors = regexp.MustCompile(`^(append|clear|copy|delete|slices\.(Compact|Delete|Insert|Replace|Reverse|Sort)\w*)$`)

func TestOnlyListedGroupsAssignTheFieldsOfObjects(t *testing.T) {
	t.Parallel()
	check := newFieldCheck(t)
	for _, file := range check.files {
		for _, d := range file.Decls {
			check.declaration(d)
		}
	}
	for a, at := range check.found {
		if !slices.Contains(strings.Fields(assigners[a.object][a.group]), a.field) {
			t.Errorf("%s: %s may not assign %s.%s", check.set.Position(at), a.group, a.object, a.field)
		}
	}
	for object, groups := range assigners {
		for group, fields := range groups {
			for name := range strings.FieldsSeq(fields) {
				if _, ok := check.found[assignment{group, objectField{object, name}}]; !ok {
					t.Errorf("%s no longer assigns %s.%s; take it off the list", group, object, name)
				}
			}
		}
	}
}

// objectField names a field of an object in assigners.
type objectField struct{ object, field string }

// assignment says that a group of files assigns a field.
type assignment struct {
	group string
	objectField
}

// fieldCheck finds the assignments to the objects' fields. It goes by types, so the names of variables do not matter.
// A change to an element or a part of a field counts, and so does taking its address. It does not follow pointers, or
// copies of slices and maps.
type fieldCheck struct {
	*testing.T
	set    *token.FileSet
	files  []*ast.File
	info   types.Info
	groups map[string]string            // by the type of a receiver, which counts more than the file
	fields map[*types.Var]objectField   // the fields of the objects
	parts  map[types.Type][]objectField // the objects and the structs that they embed, with all their fields
	group  string                       // of the declaration that is being checked
	found  map[assignment]token.Pos
}

func newFieldCheck(t *testing.T) *fieldCheck {
	c := &fieldCheck{
		T: t, set: token.NewFileSet(), groups: componentNames(t),
		info: types.Info{
			Types:      make(map[ast.Expr]types.TypeAndValue),
			Uses:       make(map[*ast.Ident]types.Object),
			Selections: make(map[*ast.SelectorExpr]*types.Selection),
		},
		fields: make(map[*types.Var]objectField),
		parts:  make(map[types.Type][]objectField),
		found:  make(map[assignment]token.Pos),
	}
	c.groups["loader"] = "load"
	scope := c.typeCheck().Scope()
	for object := range assigners {
		declared := scope.Lookup(object)
		c.addFields(declared, declared.Type())
	}
	return c
}

// typeCheck parses and checks the package. The types of its imports come from the build cache.
func (c *fieldCheck) typeCheck() *types.Package {
	list := func(args ...string) []string {
		var stderr strings.Builder
		cmd := exec.CommandContext(c.Context(), "go", append([]string{"list"}, args...)...)
		cmd.Stderr = &stderr
		out, err := cmd.Output()
		if err != nil {
			c.Fatalf("%s: %v: %s", cmd, err, &stderr)
		}
		return strings.Split(strings.TrimSpace(string(out)), "\n")
	}
	for _, name := range list("-f", `{{join .GoFiles "\n"}}`) {
		file, err := parser.ParseFile(c.set, name, nil, parser.SkipObjectResolution)
		if err != nil {
			c.Fatal(err)
		}
		c.files = append(c.files, file)
	}
	exports := make(map[string]string)
	imports := list("-f", `{{join .Imports "\n"}}`)
	for _, line := range list(append([]string{"-export", "-f", "{{.ImportPath}} {{.Export}}"}, imports...)...) {
		path, file, _ := strings.Cut(line, " ")
		exports[path] = file
	}
	open := func(path string) (io.ReadCloser, error) { return os.Open(exports[path]) }
	config := types.Config{Importer: importer.ForCompiler(c.set, "gc", open)}
	pkg, err := config.Check("state", c.set, c.files, &c.info)
	if err != nil {
		c.Fatal(err)
	}
	return pkg
}

// addFields registers the fields of part, which is the object's type or a struct that it embeds.
func (c *fieldCheck) addFields(object types.Object, part types.Type) {
	for f := range part.Underlying().(*types.Struct).Fields() {
		if !f.Embedded() || f.Name() == "persistence" {
			c.fields[f] = objectField{object.Name(), f.Name()}
			c.parts[part] = append(c.parts[part], c.fields[f])
			continue
		}
		if at, want := c.groupAt(f.Type().(*types.Named).Obj().Pos()), c.groupAt(object.Pos()); at != want {
			c.Errorf("%s embeds %s, which is declared in %s instead of %s", object.Name(), f.Name(), at, want)
		}
		c.addFields(object, f.Type())
		c.parts[part] = append(c.parts[part], c.parts[f.Type()]...)
	}
}

// groupAt returns the first word of the name of the file that has pos.
func (c *fieldCheck) groupAt(pos token.Pos) string {
	name := c.set.Position(pos).Filename
	return name[:strings.IndexAny(name, "_.")]
}

func (c *fieldCheck) declaration(d ast.Decl) {
	c.group = c.groupAt(d.Pos())
	if fn, ok := d.(*ast.FuncDecl); ok && fn.Recv != nil {
		c.group = cmp.Or(c.groups[typeName(fn.Recv.List[0])], c.group)
	}
	ast.Inspect(d, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.AssignStmt:
			for _, e := range n.Lhs {
				c.replaced(e)
			}
		case *ast.RangeStmt:
			c.replaced(n.Key)
			c.replaced(n.Value)
		case *ast.IncDecStmt:
			c.changed(n.X)
		case *ast.UnaryExpr:
			if n.Op == token.AND {
				c.changed(n.X)
			}
		case *ast.CallExpr:
			if editors.MatchString(types.ExprString(n.Fun)) {
				c.changed(n.Args[0])
			}
		case *ast.SelectorExpr:
			c.method(n)
		case *ast.CompositeLit:
			c.literal(n)
		}
		return true
	})
}

func (c *fieldCheck) note(at ast.Node, fields ...objectField) {
	for _, f := range fields {
		c.found[assignment{c.group, f}] = at.Pos()
	}
}

// replaced handles the target of an assignment, which may be a whole object. e may be nil.
func (c *fieldCheck) replaced(e ast.Expr) {
	c.note(e, c.parts[c.info.TypeOf(e)]...)
	c.changed(e)
}

// changed notes the field that e is, or is a part of.
func (c *fieldCheck) changed(e ast.Expr) {
	switch e := ast.Unparen(e).(type) {
	case *ast.IndexExpr:
		c.changed(e.X)
	case *ast.SliceExpr:
		c.changed(e.X)
	case *ast.SelectorExpr:
		if s := c.info.Selections[e]; s != nil && !c.noteOnPath(e, s.Recv(), s.Index()) && !s.Indirect() {
			c.changed(e.X)
		}
	}
}

// noteOnPath follows a path of field indexes from typ, and notes the first field of an object that it finds.
func (c *fieldCheck) noteOnPath(at ast.Node, typ types.Type, path []int) (found bool) {
	for _, i := range path {
		f := pointee(typ).Underlying().(*types.Struct).Field(i)
		if known, ok := c.fields[f]; ok {
			c.note(at, known)
			return true
		}
		typ = f.Type()
	}
	return false
}

func pointee(typ types.Type) types.Type {
	if p, ok := typ.Underlying().(*types.Pointer); ok {
		return p.Elem()
	}
	return typ
}

// method handles a method that takes the address of a field without saying so. The objects' own methods are checked
// where they are declared.
func (c *fieldCheck) method(e *ast.SelectorExpr) {
	s := c.info.Selections[e]
	if s == nil || s.Kind() != types.MethodVal || slices.Contains(readers, e.Sel.Name) {
		return
	}
	receiver := s.Obj().(*types.Func).Signature().Recv().Type()
	if pointee(receiver) == receiver || c.parts[pointee(receiver)] != nil {
		return
	}
	embedded := s.Index()[:len(s.Index())-1]
	if !c.noteOnPath(e, s.Recv(), embedded) && pointee(s.Recv()) == s.Recv() {
		c.changed(e.X)
	}
}

// literal notes the fields to which a composite literal gives a value.
func (c *fieldCheck) literal(e *ast.CompositeLit) {
	all := c.parts[pointee(c.info.TypeOf(e))]
	for _, element := range e.Elts {
		pair, keyed := element.(*ast.KeyValueExpr)
		switch {
		case all == nil:
		case !keyed:
			c.note(element, all...)
		default:
			f := c.info.Uses[pair.Key.(*ast.Ident)].(*types.Var)
			if known, ok := c.fields[f]; ok {
				c.note(element, known)
			} else if _, spelledOut := pair.Value.(*ast.CompositeLit); !spelledOut {
				c.note(element, c.parts[f.Type()]...)
			}
		}
	}
}
