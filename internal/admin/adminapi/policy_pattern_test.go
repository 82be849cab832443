package adminapi

import "testing"

func TestOnlyPatternsThatMatchNothingGetAWarning(t *testing.T) {
	for text, want := range map[string]int{
		"prices::report": 0, "$cluster::report": 1,
		"orders\r": 1, "$cluster": 1, "$events": 1, "$event.#": 1, "orders.>": 1, ">": 1,
		"#": 0, "orders.*": 0, "DLQ.#": 0, "$events.#": 0, "$events.raft.*": 0, "DLQ.$events.#": 0, "a:b": 0, "a>b": 0,
	} {
		if got := PatternWarnings(text); len(got) != want {
			t.Errorf("%q has the warnings %q, want %d", text, got, want)
		}
	}
}
