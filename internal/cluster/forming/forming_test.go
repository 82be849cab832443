package forming

import "testing"

func TestListedStandbyCreatesNoSecondClusterAndDelaysNoOpening(t *testing.T) {
	says := func(name string, s State, cluster, list string) Answer {
		return Answer{Status: Status{Name: name, State: s, Cluster: cluster, List: list}}
	}
	silent := Answer{Problem: "does not answer"}
	for name, c := range map[string]struct {
		self     int
		main, dr Answer
		want     Action
	}{
		"both are empty":                {0, says("a", Empty, "", "l"), says("b", Empty, "", "l"), Create},
		"the standby may have data":     {0, says("a", Empty, "", "l"), silent, Wait},
		"the standby was promoted":      {0, says("a", Empty, "", "l"), says("b", Member, "c/1", "l"), Join},
		"the standby is down":           {0, says("a", Voter, "c", "l"), silent, Open},
		"the cluster is not open":       {1, says("a", Voter, "c", "l"), says("b", Empty, "", "l"), Wait},
		"the main site has an old list": {1, says("a", Member, "c", "k"), says("b", Empty, "", "l"), Wait},
		"the cluster is open":           {1, says("a", Member, "c", "l"), says("b", Empty, "", "l"), Join},
	} {
		m, answers := Machine{Names: []string{"a", "b"}, Self: c.self, Remote: []bool{false, true}}, []Answer{c.main, c.dr}
		m.Step(answers[c.self].Status, true, answers)
		if d := m.Step(answers[c.self].Status, true, answers); d.Action != c.want {
			t.Errorf("%s: %+v", name, d)
		}
	}
}
