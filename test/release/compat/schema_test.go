package compat

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
)

type object = map[string]any

func TestSettingsAreKept(t *testing.T) {
	t.Parallel()
	requireOnlyAdditions(t, "settings", func(t *testing.T, v version) surface {
		return schemaSurface(t, "settings", run(t, t.TempDir(), v.binary(t), "config", "schema"))
	})
}

// schemaSurface turns a JSON Schema or an OpenAPI document into one statement for each value in it.
func schemaSurface(t *testing.T, name string, document []byte) surface {
	t.Helper()
	var schema object
	check(t, json.Unmarshal(document, &schema))
	s := surface{}
	s.addSchema(name, schema)
	return s
}

// proseKeywords hold text for people, which may change.
var proseKeywords = []string{"description", "summary", "title", "info"}

func (s surface) addSchema(path string, node any) {
	switch node := node.(type) {
	case object:
		s.add("%s", path)
		for keyword, value := range node {
			switch {
			case slices.Contains(proseKeywords, keyword):
			case keyword == "properties":
				// These keys are field names, so a field called "description" counts.
				for field, schema := range value.(object) {
					s.addSchema(path+" field "+field, schema)
				}
			case keyword == "allOf":
				// A schema says the same whether its keywords are wrapped in allOf or not.
				s.addSchema(path, value)
			case keyword == "parameters":
				s.addParameters(path, value.([]any))
			default:
				s.addSchema(path+" "+keyword, value)
			}
		}
	case []any:
		for _, item := range node {
			s.addSchema(path, item)
		}
	default:
		s.add("%s = %s", path, cmp.Or(fmt.Sprint(node), `""`)) // no line of the accepted breaks can end in a space
	}
}

// addParameters states the required parameters as a whole, because adding one breaks callers.
func (s surface) addParameters(route string, parameters []any) {
	var required []string
	for _, item := range parameters {
		parameter := item.(object)
		name := fmt.Sprintf("%s parameter %s", parameter["in"], parameter["name"])
		s.addSchema(route+" "+name, parameter["schema"])
		if parameter["required"] == true {
			required = append(required, name)
		}
	}
	slices.Sort(required)
	s.add("%s requires [%s]", route, strings.Join(required, ", "))
}

func TestSchemaComparisonAllowsOnlyAdditions(t *testing.T) {
	const before = `{"summary": "a", "parameters": [], "properties": {"title": {"type": ["string"]}}}`
	for _, c := range []struct{ old, new, missing string }{
		{`"a"`, `"reworded"`, ""},
		{`"string"`, `"integer", "string"`, ""},
		{`[]`, `[{"in": "query", "name": "q"}]`, ""},
		{`[]`, `[{"in": "query", "name": "q", "required": true}]`, "api requires []"},
		{`"string"`, `"integer"`, "api field title type = string"},
		{`"title"`, `"name"`, "api field title; api field title type = string"},
	} {
		now := schemaSurface(t, "api", []byte(strings.Replace(before, c.old, c.new, 1)))
		if got := strings.Join(schemaSurface(t, "api", []byte(before)).missingFrom(now), "; "); got != c.missing {
			t.Errorf("replacing %s with %s: missing %q, want %q", c.old, c.new, got, c.missing)
		}
	}
}
