package forming

import (
	"strings"
	"testing"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state"
	"github.com/oncemq/oncemq/internal/cluster/replica"
)

const three = "a=a:1,b=b:1,c=c:1"

func TestOnlyTheWrongSideHalts(t *testing.T) {
	serving := func(cluster string, listed, voters int) Status {
		return Status{State: Member, List: three, Cluster: cluster, Listed: listed, Voters: voters, Live: true, Serving: true}
	}
	healthy, restored := serving("x", 3, 3), serving("y/1", 1, 1)
	oldRelease := Status{State: Member, List: three, Cluster: "z"}
	starting, unrelated := healthy, serving("y", 5, 5)
	starting.Serving = false
	starting.Waiting = true
	electing := Status{State: Member, List: three, Cluster: "x", Listed: 3, Voters: 3}
	survivor := restored
	survivor.Serving = false
	survivor.Waiting = true
	unrelated.List = "c=c:1"
	for name, c := range map[string]struct {
		a, b, c Status
		halts   bool
	}{
		"a restored stray":               {healthy, healthy, restored, false},
		"a stray of a larger cluster":    {healthy, healthy, serving("w", 1, 5), false},
		"a stray of an old release":      {healthy, healthy, oldRelease, false},
		"a machine that was reused":      {healthy, healthy, unrelated, false},
		"being the stray":                {restored, healthy, healthy, true},
		"straying beside an old release": {serving("y", 1, 1), oldRelease, oldRelease, true},
		"returning after a recovery":     {starting, starting, restored, true},
		"old nodes return":               {restored, starting, starting, false},
		"starting beside a survivor":     {starting, starting, survivor, true},
		"starting beside old nodes":      {survivor, starting, starting, false},
		"a stray during an election":     {electing, electing, survivor, false},
		"a promotion":                    {healthy, healthy, serving("x/1", 1, 1), true},
	} {
		m, answers := New("a", parseList(three)), []Answer{{Status: c.a}, {Status: c.b}, {Status: c.c}}
		for i := range answers {
			answers[i].Name = m.list[i].Name
		}
		m.Step(answers[0].Status, View{}, answers)
		silent := Answer{Problem: "does not answer"}
		own := answers[0].Status
		own.Serving = false
		m.Step(own, View{}, []Answer{silent, silent, silent})
		if m.Halted() != c.halts {
			t.Errorf("%s: halted is %v", name, m.Halted())
		}
	}
}

func TestMemberIsReplacedOnlyFromAKnownAddressAndWhileItIsDown(t *testing.T) {
	for _, c := range []struct {
		peer         string
		up, admitted bool
	}{{"b:1", false, true}, {"old:1", false, true}, {"copy:1", false, false}, {"b:1", true, false}} {
		old := state.MemberInfo{ID: 2, Name: "b", Up: c.up, Addresses: command.Addresses{Peer: "old:1"}}
		v := View{live: true, Members: []state.MemberInfo{old}}
		if replace, err := New("a", parseList(three)).Admit(v, Status{Name: "b"}, c.peer); (replace == 2) != c.admitted {
			t.Errorf("%+v: %d, %v", c, replace, err)
		}
	}
}

func TestLearnerIsReadyOnlyIfNoVoteIsDue(t *testing.T) {
	type members = []state.MemberInfo
	for name, c := range map[string]struct {
		voters []command.NodeID
		all    members
		list   string
		ready  bool
	}{
		"a second member":            {[]command.NodeID{1}, members{{ID: 1}, {ID: 9}}, "", true},
		"the second of three listed": {[]command.NodeID{1}, members{{ID: 1}, {ID: 9, Name: "b"}}, three, false},
		"a third member":             {[]command.NodeID{1}, members{{ID: 1}, {ID: 2}, {ID: 9}}, "", false},
		"a fourth member":            {[]command.NodeID{1, 2, 3}, members{{ID: 1}, {ID: 2}, {ID: 3}, {ID: 9}}, "", true},
		"a replacement":              {[]command.NodeID{1}, members{{ID: 1, Leaving: true}, {ID: 9}}, "", false},
		"a standby":                  {[]command.NodeID{1}, members{{ID: 1}, {ID: 9, Standby: true}}, three, true},
	} {
		v := View{Members: c.all, level: command.Level, status: replica.Status{
			Node: 9, Configuration: state.Configuration{Voters: c.voters},
			Peers: []replica.PeerStatus{{Node: 2, Connected: true}},
		}}
		if err := v.AwaitsVote(parseList(c.list)); (err == nil) != c.ready {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestUnverifiedClusterHaltsOnlyOneThatIsNoLarger(t *testing.T) {
	for _, c := range []struct {
		list, clusters string // one letter for each member; 0 is an empty node
		halts          bool
	}{
		{three, "xyz", true},
		{three, "xyy", true},
		{three, "xxy", false},
		{three, "x00", false},
		{"a=a:1,b=b:1@dr", "xy", false},
		{"a=a:1@dr,b=b:1", "xy", true},
	} {
		m := New("a", parseList(c.list))
		own := Status{Name: "a", State: Member, Cluster: "x", Live: true}
		var answers, silence []Answer
		for _, id := range c.clusters {
			answers = append(answers, Answer{Problem: SecretsDiffer, Claim: strings.Trim(string(id), "0")})
			silence = append(silence, Answer{Problem: "does not answer"})
		}
		m.Step(own, View{}, answers)
		m.Step(own, View{}, silence)
		if m.Halted() != c.halts {
			t.Errorf("%+v: halted is %v", c, m.Halted())
		}
	}
}

func TestStoredHaltLastsUntilTheOperatorOverrulesIt(t *testing.T) {
	stored := Halt{Cluster: strings.Repeat("0", 32), List: three, Winners: map[string]Winner{"b:1": {Name: "b"}}}
	for _, c := range []struct {
		list     string
		timeline uint16
		halted   bool
	}{{three, 0, true}, {"a=a:1,b=b:1,d=d:1", 0, true}, {"a=a:1", 0, false}, {three, 1, false}} {
		m := New("a", parseList(c.list))
		m.SetCluster([16]byte{}, c.timeline, nil)
		m.Recall(stored)
		if m.Halted() != c.halted {
			t.Errorf("%+v: halted is %v", c, m.Halted())
		}
	}
}
