package admin

import (
	"reflect"
	"strings"
	"time"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
)

// lines returns the schema of lines of JSON. OpenAPI 3.0 cannot describe those, so the extension x-line-schema does.
func (s schemas) lines(kinds linesOf) object {
	var names []string
	var choices []object
	for _, kind := range kinds {
		t := reflect.TypeOf(kind)
		names = append(names, t.Name())
		choices = append(choices, s.of(t))
	}
	line := choices[0]
	if len(choices) > 1 {
		for i, kind := range kinds { // schemas allow further keys, so each kind is known by its first one
			first := reflect.TypeOf(kind).Field(0).Tag.Get("json")
			choices[i] = object{"allOf": []object{choices[i]}, "required": []string{first}}
		}
		line = object{"oneOf": choices}
	}
	return object{
		"type": "string", "format": "binary", "x-line-schema": line,
		"description": "Lines of JSON, each a " + strings.Join(names, " or a ") + ".",
	}
}

// page returns the schema of a list response, with the given additional properties.
func (s schemas) page(list listOf, properties object) object {
	count := s.of(reflect.TypeFor[int]())
	properties[list.key] = s.of(reflect.SliceOf(reflect.TypeOf(list.item)))
	properties["total"], properties["next"] = count, count
	return object{"type": "object", "required": []string{list.key, "total"}, "properties": properties}
}

// of returns the schema of a type's JSON encoding.
func (s schemas) of(t reflect.Type) object {
	switch t {
	case reflect.TypeFor[time.Time]():
		return object{"type": "string", "format": "date-time"}
	case reflect.TypeFor[[]byte]():
		return object{"type": "string", "format": "byte", "nullable": true}
	}
	switch t.Kind() {
	case reflect.Pointer:
		return nullable(s.of(t.Elem()))
	case reflect.String:
		return object{"type": "string"}
	case reflect.Bool:
		return object{"type": "boolean"}
	case reflect.Interface:
		return object{}
	case reflect.Slice:
		return object{"type": "array", "items": s.of(t.Elem()), "nullable": true}
	case reflect.Map:
		return object{"type": "object", "additionalProperties": s.of(t.Elem()), "nullable": true}
	case reflect.Struct:
		return s.define(t)
	case reflect.Float32, reflect.Float64:
		return object{"type": "number", "format": "double"}
	case reflect.Int8, reflect.Int16, reflect.Int32, reflect.Uint8, reflect.Uint16:
		return object{"type": "integer", "format": "int32"}
	default:
		return object{"type": "integer", "format": "int64"}
	}
}

// nullable lets a schema be null. In OpenAPI 3.0, "nullable" works only beside "type", and not beside "$ref".
func nullable(schema object) object {
	if schema["$ref"] != nil {
		return object{"type": "object", "allOf": []object{schema}, "nullable": true}
	}
	schema["nullable"] = true
	return schema
}

// define adds a struct to the components and returns a reference to it. A field's tag "format" overrides the format of
// its numbers: message positions use all 64 bits, so they do not fit int64.
func (s schemas) define(t reflect.Type) object {
	properties := object{}
	for name, f := range adminapi.JSONFields(t) {
		schema := s.of(f.Type)
		properties[name] = schema
		if format := f.Tag.Get("format"); format != "" {
			if items, ok := schema["items"].(object); ok {
				schema = items
			}
			schema["format"] = format
		}
	}
	name := t.Name()
	if strings.HasSuffix(name, "Body") { // the document spells these in lower camel case
		name = strings.ToLower(name[:1]) + name[1:]
	}
	s[name] = object{"type": "object", "properties": properties}
	return object{"$ref": "#/components/schemas/" + name}
}
