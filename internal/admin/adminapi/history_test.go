package adminapi

import "testing"

func TestShorteningAHistoryPutsItsRecordsAtRisk(t *testing.T) {
	history := Queue{Name: "$history.orders", Depth: 5, Bytes: 2000}
	before := []Policy{{Pattern: "#", Settings: Settings{"history": 86_400_000}}}
	for assignment, want := range map[string]uint64{
		"history=7d": 0, "history=1h": 5, "history=0": 5, "history-bytes=2KiB": 0, "history-bytes=1KiB": 5, "max-ttl=1s": 0,
	} {
		settings, err := ParseAssignments([]string{assignment})
		after := []Policy{before[0], {Pattern: "orders", Settings: settings}}
		if got := AtRisk(&history, before, after); err != nil || got != want {
			t.Errorf("%s puts %d records at risk, want %d: %v", assignment, got, want, err)
		}
	}
}
