package command

import "testing"

func TestPolicyAppliesByLevel(t *testing.T) {
	for _, tc := range []struct {
		policy, address string
		level2, level3  bool
	}{
		{"a.*", "a.b", true, true},
		{"a.*", "a.*", true, true},
		{"a.#", "a.*", true, true},
		{"a.*", "a.#", true, false},
		{"a.b", "a.*", false, false},
		{"#", "temp-queue:1", true, true},
		{"#", "$events.a", true, false},
		{"$events.#", "$events.a", true, true},
		{"#", "DLQ.a", false, false},
		{"DLQ.#", "DLQ.a", true, true},
		{"DLQ.a.*", "DLQ.a.#", true, false},
		{"DLQ.#", "DLQ.$events.a", true, false},
		{"DLQ.$events.#", "DLQ.$events.a", true, true},
	} {
		for level, want := range map[uint32]bool{Level2: tc.level2, Level3: tc.level3} {
			if got := PolicyApplies(level, tc.policy, tc.address); got != want {
				t.Errorf("level %d: %s applies to %s: %v", level, tc.policy, tc.address, got)
			}
		}
	}
}

func TestGrantsOpenDeadLettersOnlyByNameOrWithTheirOrigin(t *testing.T) {
	for _, tc := range []struct {
		grant, address string
		want           bool
	}{
		{"DLQ.*", "DLQ.orders", true},
		{"#", "DLQ.orders", true},
		{"#.orders", "DLQ.orders", true},
		{"orders", "DLQ.orders", false},
		{"*.orders", "DLQ.orders", false},
		{"*.*", "DLQ.orders", false},
		{"#", "DLQ.$events.a", false},
		{"DLQ.#", "DLQ.$events.a", false},
		{"DLQ.$events.#", "DLQ.$events.a", true},
		{"$events.#", "DLQ.$events.a", true},
	} {
		p := &Permit{Grants: []Grant{{tc.grant, PermConsume}}}
		if got := p.Allows(PermConsume, tc.address); got != tc.want {
			t.Errorf("%s allows %s: %v", tc.grant, tc.address, got)
		}
	}
}

// Whether a change of grants ends a connection is part of what an entry does, so level 2 keeps its answer.
func TestIncludesKeepsTheAnswerOfLevel2(t *testing.T) {
	p, g := &Permit{Grants: []Grant{{"*.*", PermConsume}}}, Grant{"DLQ.orders", PermConsume}
	if !p.Includes(Level2, g) || p.Includes(Level3, g) {
		t.Errorf("level 2: %v, level 3: %v", p.Includes(Level2, g), p.Includes(Level3, g))
	}
}
