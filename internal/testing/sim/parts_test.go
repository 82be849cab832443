package sim

import (
	"reflect"
	"slices"
	"testing"
)

// TestPartsUseOnlyLowerParts checks the fields of each part, and that none of its nodes or clients refers to
// the simulation.
func TestPartsUseOnlyLowerParts(t *testing.T) {
	t.Parallel()
	layers := []reflect.Type{
		reflect.TypeFor[kernel](), reflect.TypeFor[checker](), reflect.TypeFor[cluster](),
		reflect.TypeFor[workload](), reflect.TypeFor[injector](), reflect.TypeFor[simulation](),
	}
	for i, part := range layers {
		for f := range part.Fields() {
			if f.Type.Kind() == reflect.Pointer && slices.Contains(layers[i:], f.Type.Elem()) {
				t.Errorf("%s.%s is a higher part", part.Name(), f.Name)
			}
		}
		seen := make(map[reflect.Type]bool)
		var follow func(path string, typ reflect.Type)
		follow = func(path string, typ reflect.Type) {
			if seen[typ] {
				return
			}
			seen[typ] = true
			switch kind := typ.Kind(); {
			case typ == reflect.TypeFor[simulation]() && typ != part:
				t.Errorf("%s leads up to %s", path, typ)
			case kind == reflect.Struct && typ.PkgPath() == part.PkgPath():
				for f := range typ.Fields() {
					follow(path+"."+f.Name, f.Type)
				}
			case kind == reflect.Pointer || kind == reflect.Slice || kind == reflect.Array || kind == reflect.Map:
				follow(path, typ.Elem())
			}
		}
		follow(part.Name(), part)
	}
}
