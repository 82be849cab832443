package admin

import (
	"maps"
	"reflect"
	"slices"
	"strconv"
	"strings"
)

// This file keeps released names working beside the plain ones that replaced them. docs/reference/old-names.md lists
// the pairs. Struct tags and the Client use the old names, because those are the ones that every release understands.

// plainKeys maps an old JSON key of a struct to the documented key.
var plainKeys = map[string]string{
	"again/s":          "redelivered/s",
	"any_rights":       "any_permissions",
	"cluster_rights":   "cluster_permissions",
	"damage":           "corruption",
	"hard_state_sound": "hard_state_intact",
	"history":          "timeline",
	"home_failover_ms": "client_node_failover_ms",
	"life":             "incarnation",
	"most":             "max_ids",
	"rights":           "permissions",
	"room":             "capacity",
	"sound":            "intact",
}

// oldRoutes maps a route to the old route that does the same.
var oldRoutes = map[string]struct{ id, route string }{
	"GET /api/v1/samples":                  {"getHistory", "GET /api/v1/history"},
	"GET /api/v1/queues/{name}/samples":    {"getQueueHistory", "GET /api/v1/queues/{name}/history"},
	"GET /api/v1/users/{name}/permissions": {"listUserGrants", "GET /api/v1/users/{name}/rights"},
	"POST /api/v1/node/undrain":            {"undrainNode", "POST /api/v1/node/revive"},
}

// withOldRoutes appends a copy of each operation that has an old route.
func withOldRoutes(all []operation) []operation {
	for _, op := range all {
		if old, ok := oldRoutes[op.route]; ok {
			op.replacedBy = op.route
			op.id, op.route = old.id, old.route
			all = append(all, op)
		}
	}
	return all
}

// WithPlainKeys returns a value that encoding/json encodes like v, except that each struct field with an old key also
// appears under its plain key. The keys of maps are never touched, because users choose them. v is not modified.
func WithPlainKeys(v any) any {
	if items, ok := v.(object); ok && items != nil {
		both := make(object, len(items))
		for key, item := range items {
			both[key] = WithPlainKeys(item)
		}
		return both
	}
	switch value := reflect.Indirect(reflect.ValueOf(v)); {
	case !value.IsValid() || !hasOldKeys(value.Type()):
		return v
	case value.Kind() == reflect.Struct:
		return structWithPlainKeys(value)
	case value.IsNil():
		return v
	default:
		items := make([]any, value.Len())
		for i := range items {
			items[i] = WithPlainKeys(value.Index(i).Interface())
		}
		return items
	}
}

// hasOldKeys reports whether the JSON of a type has an old key, at any depth. outer has the structs that enclose
// t, and ends the search in a recursive type.
func hasOldKeys(t reflect.Type, outer ...reflect.Type) bool {
	if t.Kind() == reflect.Pointer || t.Kind() == reflect.Slice {
		return hasOldKeys(t.Elem(), outer...)
	}
	if t.Kind() == reflect.Struct && !slices.Contains(outer, t) {
		// The search ends at its first match, so only a fixed order gives each call the same cost.
		fields := fieldsOf(t)
		for _, name := range slices.Sorted(maps.Keys(fields)) {
			if plainKeys[name] != "" || hasOldKeys(fields[name].Type, append(outer, t)...) {
				return true
			}
		}
	}
	return false
}

// structWithPlainKeys copies the tagged fields of a struct into a new struct that has the plain keys too. Unlike a map,
// a struct keeps the order of the keys and options such as omitempty.
func structWithPlainKeys(v reflect.Value) any {
	var fields []reflect.StructField
	var values []reflect.Value
	add := func(tag string, value reflect.Value) {
		values, fields = append(values, value), append(fields, reflect.StructField{
			Name: "F" + strconv.Itoa(len(fields)), Type: value.Type(), Tag: reflect.StructTag(`json:"` + tag + `"`),
		})
	}
	for _, f := range reflect.VisibleFields(v.Type()) {
		name, options, _ := strings.Cut(f.Tag.Get("json"), ",")
		if name == "" || name == "-" {
			continue
		}
		value := v.FieldByIndex(f.Index)
		if hasOldKeys(f.Type) {
			value = reflect.ValueOf(WithPlainKeys(value.Interface()))
		}
		if plain := plainKeys[name]; plain != "" {
			add(plain+","+options, value)
		}
		add(name+","+options, value)
	}
	both := reflect.New(reflect.StructOf(fields))
	for i, value := range values {
		both.Elem().Field(i).Set(value)
	}
	return both.Interface()
}
