package structure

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
	"regexp"
	"slices"
	"strings"
	"testing"
)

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
		"addresses": "address awakeAt drops id priorities",
		"subscriptions": "address delayed deleting disposal ending expiry filter groups id implicitSince key lastLink " +
			"needsDispatch options pause persistence pinUntilClose pinnedBy position priorities purgedReturns releasedBytes " +
			"remaining restricted retrying returned slot",
		"catalog":    "implicitSince",
		"links":      "filtered links parkedLinks ready refs returning",
		"deliveries": "delayed deliveries retrying",
		"backlog": "delayed groups priorities purgedReturns releasedBytes remaining restricted retries retrying returned " +
			"staleReturns",
		"dispatcher": "delayed heldBytes inFlight lastLink needsDispatch ready retrying",
		"jobs":       "delayed filtered inFlight priorities purgeGen purgedReturns restricted retrying returned staleReturns",
		"load": "address delayed deleting deliveries disposal ending expiry filter groups heldBytes id " +
			"implicitSince inFlight key lastLink options pause persistence position priorities purgeGen purgedReturns ready " +
			"releasedBytes remaining restricted retrying",
	},
	"link": {
		"links": "bypass bypassRecord byteCredit conn credit creditRecord ended filter id lastConsumer listedLoad " +
			"persistence settleBy slot sub timer",
		"deliveries": "first held last oldestSince",
		"backlog":    "groups groupsOwned",
		"dispatcher": "announced dispatched failureCounted oldestSince rewoundAt",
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
	"After All AppendCandidates Blocks Clone First FirstLike From Has Len Named Next Top parked stored")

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
		cmd.Dir = stateDir
		cmd.Stderr = &stderr
		out, err := cmd.Output()
		if err != nil {
			c.Fatalf("%s: %v: %s", cmd, err, &stderr)
		}
		return strings.Split(strings.TrimSpace(string(out)), "\n")
	}
	for _, name := range list("-f", `{{join .GoFiles "\n"}}`) {
		file, err := parser.ParseFile(c.set, filepath.Join(stateDir, name), nil, parser.SkipObjectResolution)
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
	name := filepath.Base(c.set.Position(pos).Filename)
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
