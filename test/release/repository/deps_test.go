package repository

import (
	"encoding/json"
	"errors"
	"go/ast"
	"go/parser"
	"go/token"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/oncemq/oncemq/internal/testing/testkit"
)

const module = "github.com/oncemq/oncemq"

// listed is what `go list -json` says of a package, as far as these tests need it.
type listed struct {
	ImportPath  string
	Dir         string
	Imports     []string
	Deps        []string
	GoFiles     []string
	TestGoFiles []string
	Module      *struct{ Path string }
	Standard    bool
}

// packages lists the module's packages.
func packages(t *testing.T) []listed {
	t.Helper()
	out, err := exec.Command("go", "list", "-json=ImportPath,Dir,Imports,Deps,GoFiles,TestGoFiles", "./...").Output()
	if err != nil {
		t.Fatalf("go list: %v", err)
	}
	var all []listed
	for dec := json.NewDecoder(strings.NewReader(string(out))); ; {
		var p listed
		if err := dec.Decode(&p); errors.Is(err, io.EOF) {
			break
		} else if err != nil {
			t.Fatal(err)
		}
		all = append(all, p)
	}
	if len(all) < 10 {
		t.Fatalf("go list found %d packages", len(all))
	}
	return all
}

const importTable = "test/release/repository/imports.md"

// lattice reads which packages each package may import. "everything" allows all, and "nothing" none.
func lattice(t *testing.T) map[string][]string {
	t.Helper()
	text, err := os.ReadFile(importTable)
	testkit.Must(t, err)
	_, table, ok := strings.Cut(string(text), "| package | may import (internal) |")
	if !ok {
		t.Fatalf("%s has no table", importTable)
	}
	rules := make(map[string][]string)
	for line := range strings.Lines(table) {
		line = strings.TrimSpace(line)
		if line == "" || strings.HasPrefix(line, "|---") {
			if line == "" && len(rules) > 0 {
				break
			}
			continue
		}
		cells := strings.Split(strings.Trim(line, "|"), "|")
		if len(cells) != 2 {
			t.Fatalf("%s: row %q", importTable, line)
		}
		for name := range strings.SplitSeq(cells[0], ",") {
			rules[strings.TrimSpace(name)] = splitList(cells[1])
		}
	}
	return rules
}

func splitList(s string) []string {
	var list []string
	for item := range strings.SplitSeq(s, ",") {
		list = append(list, strings.TrimSpace(item))
	}
	return list
}

// shortName is a package's name in the table: server for internal/server, oncemq for the
// root, the path for the rest.
func shortName(path string) string {
	if path == module {
		return "oncemq"
	}
	path = strings.TrimPrefix(path, module+"/")
	if strings.HasPrefix(path, "examples/") {
		return "examples"
	}
	return strings.TrimPrefix(path, "internal/")
}

func TestImportsFollowTheLattice(t *testing.T) {
	rules := lattice(t)
	for _, p := range packages(t) {
		name := shortName(p.ImportPath)
		allowed, ok := rules[name]
		if !ok {
			t.Errorf("%s is in no row of %s", name, importTable)
			continue
		}
		if slices.Contains(allowed, "everything") {
			continue
		}
		for _, imp := range p.Imports {
			if !strings.HasPrefix(imp, module) {
				continue
			}
			if to := shortName(imp); !slices.Contains(allowed, to) {
				t.Errorf("%s imports %s; %s allows it %v", name, to, importTable, allowed)
			}
		}
	}
}

func TestCoresReadNoClock(t *testing.T) {
	for _, dir := range []string{
		"internal/protocol/amqp", "internal/protocol/amqp/engine", "internal/client", "internal/protocol/amqp/frontend",
		"internal/gateway", "internal/protocol/openmq/frontend", "internal/protocol/core/frontend",
		"internal/protocol/stomp/frontend", "internal/protocol/openwire/frontend", "internal/bridge",
	} {
		for path, file := range sources(t, dir) {
			ast.Inspect(file, func(n ast.Node) bool {
				sel, ok := n.(*ast.SelectorExpr)
				if !ok {
					return true
				}
				if x, ok := sel.X.(*ast.Ident); ok && x.Name == "time" {
					switch sel.Sel.Name {
					case "Now", "Since", "Until", "Sleep", "After", "AfterFunc", "NewTimer", "NewTicker", "Tick":
						t.Errorf("%s calls time.%s: cores take the time as a value", path, sel.Sel.Name)
					}
				}
				return true
			})
		}
	}
}

// TestOneMakerOfTLS: every tls.Config of the product comes from package certs, whose test asserts TLS 1.3.
func TestOneMakerOfTLS(t *testing.T) {
	found := 0
	eachGoFile(t, ".", func(path string, text []byte) {
		if strings.HasSuffix(path, "_test.go") || !strings.Contains(string(text), "crypto/tls") {
			return
		}
		file, err := parser.ParseFile(token.NewFileSet(), path, text, 0)
		testkit.Must(t, err)
		ast.Inspect(file, func(n ast.Node) bool {
			lit, ok := n.(*ast.CompositeLit)
			if !ok {
				return true
			}
			if sel, ok := lit.Type.(*ast.SelectorExpr); ok && sel.Sel.Name == "Config" {
				if x, ok := sel.X.(*ast.Ident); ok && x.Name == "tls" {
					found++
					if path != "internal/security/certs/certs.go" {
						t.Errorf("%s makes a tls.Config; package certs makes them all", path)
					}
				}
			}
			return true
		})
	})
	if found != 1 {
		t.Errorf("%d places make a tls.Config; want one, in package certs", found)
	}
}

// TestClientStaysLight bounds what applications link when they import the client. The binary has no such limit.
func TestClientStaysLight(t *testing.T) {
	allowed := []string{module, "github.com/coder/websocket", "github.com/xdg-go/", "golang.org/x/text/"}
	for _, p := range packages(t) {
		if !slices.Contains([]string{"oncemq", "client", "message", "protocol/amqp", "protocol/amqp/engine"},
			shortName(p.ImportPath)) {
			continue
		}
		for _, dep := range p.Deps {
			host, _, _ := strings.Cut(dep, "/")
			light := slices.ContainsFunc(allowed, func(prefix string) bool { return strings.HasPrefix(dep, prefix) })
			if strings.Contains(host, ".") && !light {
				t.Errorf("%s depends on %s, which every application would then link", p.ImportPath, dep)
			}
		}
		outside := make(map[string]bool)
		for _, imp := range p.Imports {
			if strings.Contains(imp, ".") && !strings.HasPrefix(imp, module) {
				outside[imp] = true
			}
		}
		if len(outside) > 2 {
			t.Errorf("%s imports %d outside modules; 2 are allowed", p.ImportPath, len(outside))
		}
	}
}

func TestNoVagueNames(t *testing.T) {
	vague := []string{"util", "utils", "common", "helpers", "helper", "misc", "types", "base", "pkg"}
	for _, p := range packages(t) {
		if slices.Contains(vague, filepath.Base(p.ImportPath)) {
			t.Errorf("package name %s says nothing", p.ImportPath)
		}
	}
}

// eachGoFile calls fn with every Go file of the tree, testdata apart.
func eachGoFile(t *testing.T, root string, fn func(path string, text []byte)) {
	t.Helper()
	err := filepath.WalkDir(root, func(path string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if d.IsDir() && (d.Name() == "testdata" || d.Name() == "target" || d.Name() == "node_modules" ||
			(strings.HasPrefix(d.Name(), ".") && path != root)) {
			return filepath.SkipDir
		}
		if !strings.HasSuffix(path, ".go") {
			return nil
		}
		text, err := os.ReadFile(path)
		if err == nil {
			fn(path, text)
		}
		return err
	})
	testkit.Must(t, err)
}

// sources parses the Go files of one directory, tests apart.
func sources(t *testing.T, dir string) map[string]*ast.File {
	t.Helper()
	files := make(map[string]*ast.File)
	set := token.NewFileSet()
	names, err := filepath.Glob(filepath.Join(dir, "*.go"))
	if err != nil || len(names) == 0 {
		t.Fatalf("no Go files in %s", dir)
	}
	for _, name := range names {
		if strings.HasSuffix(name, "_test.go") {
			continue
		}
		file, err := parser.ParseFile(set, name, nil, parser.ParseComments)
		testkit.Must(t, err)
		files[name] = file
	}
	return files
}
