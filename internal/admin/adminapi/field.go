package adminapi

import (
	"fmt"
	"reflect"
	"strings"
	"sync"
)

// prototypes has the results of FieldsOf by their types, and keys has the JSON key for each of their fields' addresses.
var prototypes, keys sync.Map

// FieldsOf returns a value of the struct T that exists only to name fields: for f := FieldsOf[Queue](), &f.Depth stands
// for the JSON key depth. The compiler thus checks what a string would hide. Callers share the value, and must not
// change it.
func FieldsOf[T any]() *T {
	t := reflect.TypeFor[T]()
	if known, ok := prototypes.Load(t); ok {
		return known.(*T)
	}
	prototype := new(T)
	for key, f := range JSONFields(t) {
		keys.Store(reflect.ValueOf(prototype).Elem().FieldByIndex(f.Index).Addr().Interface(), key)
	}
	prototypes.Store(t, prototype)
	return prototype
}

// Key returns the JSON key of a field. It panics unless field is the address of a field of a result of [FieldsOf].
func Key(field any) string {
	key, ok := keys.Load(field)
	if !ok {
		panic(fmt.Sprintf("adminapi: this %T does not point to a JSON field of a result of FieldsOf", field))
	}
	return key.(string)
}

// Keys returns the Key of each field.
func Keys(fields ...any) []string {
	all := make([]string, len(fields))
	for i, field := range fields {
		all[i] = Key(field)
	}
	return all
}

// JSONFields returns a struct's fields by their JSON keys.
func JSONFields(t reflect.Type) map[string]reflect.StructField {
	fields := map[string]reflect.StructField{}
	for _, f := range reflect.VisibleFields(t) {
		if name, _, _ := strings.Cut(f.Tag.Get("json"), ","); name != "" && name != "-" {
			fields[name] = f
		}
	}
	return fields
}
