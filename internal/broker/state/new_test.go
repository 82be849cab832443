package state

import (
	"reflect"
	"testing"
)

func TestComponentsPointAtTheirOwnMachine(t *testing.T) {
	t.Parallel()
	loaded, err := Load(testGroup, newBroker(t).disk.records(testGroup))
	if err != nil {
		t.Fatal(err)
	}
	var names []string
	for f := range reflect.TypeFor[View]().Fields() {
		if f.Type.Kind() == reflect.Pointer {
			names = append(names, f.Name)
		}
	}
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
