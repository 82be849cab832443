package forming

import (
	"strings"
	"testing"
)

func TestRestoredNodeWaitsWhileTheOldClusterMayHaveAMajority(t *testing.T) {
	silent := Answer{Problem: "does not answer"}
	empty := Answer{Status: Status{State: Empty, List: three}}
	old := Answer{Status: Status{State: Member, List: three, Cluster: "x", Voters: 3}}
	halted := old
	halted.Halted = true
	for name, c := range map[string]struct {
		b, c   Answer
		serves bool
	}{
		"both are silent":         {silent, silent, false},
		"one is empty":            {empty, silent, true},
		"an old voter waits":      {old, silent, false},
		"an old voter is alone":   {old, empty, true},
		"an old voter has halted": {halted, silent, true},
	} {
		m := New("a", parseList(three))
		m.Become(Member, "1")
		m.SetRestored(true)
		own := Status{Name: "a", List: three, State: Member, Cluster: "y/1", Voters: 1, Live: true, Replaces: ReplacesNothing}
		c.b.Name, c.c.Name = "b", "c"
		for round := range 100 {
			reason := m.Step(own, View{}, []Answer{{Status: own}, c.b, c.c}).Reason
			if m.Serves() != c.serves || c.serves == strings.Contains(reason, "may still have a majority (b, c)") {
				t.Fatalf("%s, round %d: serves is %v: %s", name, round, m.Serves(), reason)
			}
		}
	}
}
