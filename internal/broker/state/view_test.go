package state

import (
	"reflect"
	"testing"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/testing/testkit"
)

// A reader cannot change the state, either by calling a method of the view or by writing to its results.
func TestViewChangesNothing(t *testing.T) {
	t.Parallel()
	for seed := range testkit.ByForm[uint64](2, 6) {
		c := newChaos(t, randomBytes(seed, 4000), nil)
		c.checkEvery = 0
		for step := 0; len(c.bytes) > 0; step++ {
			c.step()
			if step%20 == 0 {
				c.tryToChangeThroughView()
			}
		}
	}
}

// tryToChangeThroughView calls every method of the view with every name in the state, and overwrites the results.
func (b *testBroker) tryToChangeThroughView() {
	names := append(b.m.Roles(), command.BridgePrincipal)
	names = append(names, sortedKeys(b.m.addresses.byName)...)
	names = append(names, sortedKeys(b.m.access.users)...)
	before := b.m.dump()
	for method, call := range reflect.ValueOf(&b.m.View).Methods() {
		for _, name := range names {
			var arguments []reflect.Value
			for typ := range call.Type().Ins() {
				arguments = append(arguments, b.argument(typ, name))
			}
			for _, result := range call.Call(arguments) {
				overwrite(result)
			}
		}
		b.same("the state after "+method.Name, before, b.m.dump())
	}
}

// argument returns a value of a type that selects the object with that name, if the type can.
func (b *testBroker) argument(typ reflect.Type, name string) reflect.Value {
	_, isRole := b.m.Access(command.Subject{Role: true, Name: name})
	for _, candidate := range []any{
		name, b.wall, command.MaxBrowsed, command.NodeID(1), WholeList,
		command.Subject{Role: isRole, Name: name},
		&Browser{Browse: command.Browse{Queue: name, Limit: command.MaxBrowsed}},
		&command.Replay{Source: name, To: name}, &ReplaySelection{},
	} {
		if reflect.TypeOf(candidate) == typ {
			return reflect.ValueOf(candidate)
		}
	}
	return reflect.Zero(typ)
}

// overwrite clears everything that a caller in another package could reach from v.
func overwrite(v reflect.Value) {
	switch kind := v.Kind(); {
	case !v.IsValid() || !v.CanInterface():
		return
	case kind == reflect.Pointer || kind == reflect.Interface:
		overwrite(v.Elem())
	case kind == reflect.Struct:
		for _, field := range v.Fields() {
			overwrite(field)
		}
	case kind == reflect.Slice || kind == reflect.Array:
		for i := range v.Len() {
			overwrite(v.Index(i))
		}
	case kind == reflect.Map:
		v.Clear()
	}
	if v.CanSet() {
		v.SetZero()
	}
}
