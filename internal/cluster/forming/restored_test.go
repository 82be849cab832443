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
		b, c         Answer
		early, later bool // whether it serves
		fault        string
	}{
		"both are silent":         {silent, silent, false, true, "gets no status from b, c"},
		"one is empty":            {empty, silent, true, true, ""},
		"an old voter waits":      {old, silent, false, false, "may still have a majority (b, c)"},
		"an old voter is alone":   {old, empty, true, true, ""},
		"an old voter has halted": {halted, silent, true, true, ""},
	} {
		m := New("a", parseList(three))
		m.Become(Member, "1")
		m.SetRestored(true)
		own := Status{Name: "a", List: three, State: Member, Cluster: "y/1", Voters: 1, Live: true, Replaces: ReplacesNothing}
		c.b.Name, c.c.Name = "b", "c"
		for round := 1; round <= 2*listenRounds; round++ {
			reason := m.Step(own, View{}, []Answer{{Status: own}, c.b, c.c}).Reason
			serves := c.early || c.later && round >= listenRounds
			if m.Serves() != serves || !strings.Contains(reason, c.fault) || c.early == strings.Contains(reason, "backup") {
				t.Fatalf("%s, round %d: serves is %v: %s", name, round, m.Serves(), reason)
			}
		}
	}
}
