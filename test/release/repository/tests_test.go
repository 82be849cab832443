package repository

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// sleepsIn returns the statements of a file that only let time pass.
func sleepsIn(file *ast.File) (sleeps []ast.Node) {
	isCallOf := func(e ast.Expr, function string) bool {
		call, ok := e.(*ast.CallExpr)
		return ok && types.ExprString(call.Fun) == function
	}
	inSelect := map[ast.Node]bool{}
	for n := range ast.Preorder(file) {
		switch n := n.(type) {
		case *ast.SelectStmt:
			for _, clause := range n.Body.List {
				inSelect[clause.(*ast.CommClause).Comm] = len(n.Body.List) > 1
			}
		case *ast.ExprStmt:
			receive, ok := n.X.(*ast.UnaryExpr)
			if isCallOf(n.X, "time.Sleep") || ok && isCallOf(receive.X, "time.After") && !inSelect[n] {
				sleeps = append(sleeps, n)
			}
		}
	}
	return sleeps
}

func TestSleepsAreRecognised(t *testing.T) {
	for statement, want := range map[string]int{
		"time.Sleep(d)":                                  1,
		"<-time.After(d)":                                1,
		"select { case <-time.After(d): }":               1,
		"select { case <-c: case <-time.After(d): }":     0,
		"select { case <-c: <-time.After(d); default: }": 1,
	} {
		file := must(parser.ParseFile(token.NewFileSet(), "", "package p; func f() {"+statement+"}", 0))
		if got := len(sleepsIn(file)); got != want {
			t.Errorf("%s: %d sleeps, want %d", statement, got, want)
		}
	}
}

func TestSimulatedTimeComesFromPackageBubble(t *testing.T) {
	eachGoFile(t, ".", func(path string, text []byte) {
		if strings.Contains(string(text), "synctest"+".Test(") && path != "internal/testing/bubble/bubble.go" {
			t.Errorf("%s can crash the race detector: call bubble.Test", path)
		}
	})
}

var importsSimulatedTime = regexp.MustCompile(`(?m)^\t"(testing/synctest|.*/testing/bubble)"$`)

// A test may sleep if its time is simulated.
func TestTestsDoNotSleep(t *testing.T) {
	eachGoFile(t, ".", func(path string, text []byte) {
		if !strings.HasSuffix(path, "_test.go") || importsSimulatedTime.Match(text) {
			return
		}
		set := token.NewFileSet()
		for _, sleep := range sleepsIn(must(parser.ParseFile(set, path, text, parser.SkipObjectResolution))) {
			t.Errorf("%s sleeps: wait for a condition, or use bubble.Test", set.Position(sleep.Pos()))
		}
	})
}

func TestOnlyTestkitDefinesTheLongForm(t *testing.T) {
	const variable = `"ONCEMQ` + `_LONG"`
	var readers []string
	eachGoFile(t, ".", func(path string, text []byte) {
		if strings.Contains(string(text), variable) {
			readers = append(readers, path)
		}
	})
	if want := []string{"internal/testing/testkit/long.go"}; !slices.Equal(readers, want) {
		t.Errorf("%s is read by %q, want only %q", variable, readers, want)
	}
}

func TestEveryFolderOfTestsIsInItsReadme(t *testing.T) {
	readme := string(must(os.ReadFile("test/README.md")))
	var groups []string
	for _, group := range must(os.ReadDir("test")) {
		if !group.IsDir() {
			continue
		}
		groups = append(groups, group.Name())
		_, section, _ := strings.Cut(readme, "\n## `"+group.Name()+"`")
		section, _, _ = strings.Cut(section, "\n## ")
		for _, folder := range must(os.ReadDir(filepath.Join("test", group.Name()))) {
			if folder.IsDir() && !strings.Contains(section, "`"+folder.Name()+"`") {
				t.Errorf("test/README.md does not list %s under %s", folder.Name(), group.Name())
			}
		}
	}
	want := []string{"bench", "clients", "guarantees", "harness", "operations", "release"}
	if !slices.Equal(groups, want) {
		t.Errorf("the folders of test are %q, want %q", groups, want)
	}
}
