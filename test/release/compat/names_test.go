package compat

import (
	"go/ast"
	"go/parser"
	"go/token"
	"reflect"
	"regexp"
	"strconv"
	"strings"
	"testing"
)

// extensionName matches our AMQP capabilities, properties, error conditions, annotations and special addresses.
var extensionName = regexp.MustCompile(`^(oncemq:[a-z][\w:-]*|x-opt-[\w-]+|\$(oncemq|events|cluster)[\w.]*)$`)

// fallbackEvent is the one code that no logging call names: records without a code get it.
const fallbackEvent = "node.other"

// TestNamesInTheSourceAreKept covers the names that a short run can't produce in full: many event
// codes and AMQP error conditions need a fault, and some JSON keys are omitted when empty. It reads
// the string literals of the files that go into the binary, wherever those files are.
func TestNamesInTheSourceAreKept(t *testing.T) {
	t.Parallel()
	before, now := readNames(t, release), readNames(t, today)
	for literal := range now.literals {
		// A code still counts after it has moved from the logging call into a constant.
		if before.events["event code "+literal] {
			now.events.add("event code %s", literal)
		}
	}
	t.Run("event codes", func(t *testing.T) { requireKept(t, "events", before.events, now.events) })
	t.Run("AMQP extensions", func(t *testing.T) { requireKept(t, "extensions", before.extensions, now.extensions) })
	t.Run("JSON keys", func(t *testing.T) { requireKept(t, "keys", before.keys, now.keys) })
}

type names struct {
	literals                 map[string]bool
	events, extensions, keys surface
}

func readNames(t *testing.T, v version) names {
	const ownFiles = `{{if and .Module .Module.Main}}{{range .GoFiles}}{{$.Dir}}/{{.}}{{"\n"}}{{end}}{{end}}`
	n := names{map[string]bool{}, surface{}, surface{}, surface{}}
	for path := range strings.Lines(string(run(t, v.tree(t), "go", "list", "-deps", "-f", ownFiles, "./cmd/oncemq"))) {
		file, err := parser.ParseFile(token.NewFileSet(), strings.TrimSpace(path), nil, parser.SkipObjectResolution)
		check(t, err)
		for node := range ast.Preorder(file) {
			n.visit(node)
		}
	}
	return n
}

func (n names) visit(node ast.Node) {
	switch node := node.(type) {
	case *ast.BasicLit:
		text := stringValue(node)
		n.literals[text] = true
		if extensionName.MatchString(text) {
			n.extensions.add("AMQP extension %s", text)
		}
		if text == fallbackEvent {
			n.events.add("event code %s", text)
		}
		if key, _, _ := strings.Cut(reflect.StructTag(text).Get("json"), ","); key != "" && key != "-" {
			n.keys.add("JSON key %q of a struct", key)
		}
	case *ast.CallExpr:
		// Events are logged with the attribute pair "event", CODE.
		for i := 1; i < len(node.Args); i++ {
			if code := stringValue(node.Args[i]); stringValue(node.Args[i-1]) == "event" && code != "" {
				n.events.add("event code %s", code)
			}
		}
	}
}

// stringValue returns the value of a string literal, or "" for any other expression.
func stringValue(expr ast.Expr) string {
	if literal, ok := expr.(*ast.BasicLit); ok && literal.Kind == token.STRING {
		if text, err := strconv.Unquote(literal.Value); err == nil {
			return text
		}
	}
	return ""
}
