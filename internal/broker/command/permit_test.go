package command

import (
	"strings"
	"testing"
)

func TestPermitAllows(t *testing.T) {
	for pattern, of := range map[string][2]string{ // the names that the pattern covers, and those that it does not
		"#":          {"a a.b # * a..b . temp-queue:1 DLQ.a", "$cluster $events.a $events.#"},
		"a":          {"a", "b a.b a. .a * # aa"},
		"a.*":        {"a.b a.* a.", "a a.b.c a.# *.b #"},
		"a.#":        {"a a.b a.b.c a.* a.# a.#.z", "b b.a # *.b DLQ.a ab"},
		"#.z":        {"z a.z a.z.z #.z *.z", "z.a a.# a.* #"},
		"a.#.b.#":    {"a.b a.x.b a.b.x", "a a.x a.#"},
		"*.*":        {"a.b *.*", "a #.a $events.a"},
		"$events.#":  {"$events.a.b $events.#", "a $cluster"},
		"temp-queue": {"temp-queue:1.2", "temp-topic:1"},
	} {
		p := &Permit{Grants: []Grant{{pattern, PermSend}, {pattern, PermView}}}
		for i, names := range of {
			for name := range strings.FieldsSeq(names) {
				if got := p.Allows(PermSend|PermView, name); got != (i == 0) || p.Allows(PermSend|PermConsume, name) {
					t.Errorf("%s allows %s: %v", pattern, name, got)
				}
			}
		}
	}
	if (*Permit)(nil).Allows(PermSend, "a") || BuiltinRoles[RoleAdmin].Allows(0, "a") {
		t.Error("a nil permit or an empty set of permissions is allowed")
	}
	if n := testing.AllocsPerRun(10, func() { BuiltinRoles[RoleAdmin].Allows(PermSend, "a.b.c") }); n != 0 {
		t.Errorf("%v allocations", n)
	}
}
