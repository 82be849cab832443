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
	// The statuses above do not say what they replace, as those of v0.5.0.
	replacing := func(s Status, id string) Status {
		s.Replaces = id
		return s
	}
	backup, stopped := replacing(restored, ReplacesNothing), starting
	stopped.Halted = true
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
		"returning beside a backup":      {starting, starting, backup, false},
		"a backup beside old nodes":      {backup, electing, electing, true},
		"a backup beside halted nodes":   {backup, stopped, stopped, true},
		"a backup beside a minority":     {backup, electing, Status{State: Empty, List: three}, false},
		"a recovery of this cluster":     {starting, starting, replacing(restored, "w,x"), true},
		"a recovery of another cluster":  {starting, starting, replacing(restored, "w"), false},
		"a survivor beside halted nodes": {replacing(restored, "x"), stopped, stopped, false},
		"a learner of the survivor":      {backup, replacing(restored, "x"), stopped, false},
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

func TestHaltOfAnOlderReleaseForADrillEndsWithTheUpgrade(t *testing.T) {
	const list = three + ",d=d:1@dr"
	for _, c := range []struct {
		winner Winner
		halted bool
	}{
		{Winner{Name: "d", Unverified: true}, false},
		{Winner{Name: "d", Unverified: true, Asked: true}, true},
		{Winner{Name: "d"}, true},
		{Winner{Name: "b", Unverified: true}, true},
	} {
		m := New("a", parseList(list))
		m.SetCluster([16]byte{}, 0, nil, ReplacesNothing)
		m.Recall(Halt{Cluster: m.own.Cluster, List: list, Winners: map[string]Winner{c.winner.Name + ":1": c.winner}})
		if m.Halted() != c.halted {
			t.Errorf("%+v: halted is %v", c, m.Halted())
		}
	}
}

func TestStandbyWithoutItsVotersKeepsNoNodeHalted(t *testing.T) {
	const list = "a=a:1,b=b:1@dr"
	for _, standby := range []bool{false, true} {
		m := New("a", parseList(list))
		own := Status{Name: "a", List: list, State: Member, Cluster: "y/1", Voters: 1, Live: true, Replaces: ReplacesNothing}
		old := Status{Name: "b", List: list, State: Member, Cluster: "x", Voters: 3, Standby: standby}
		for _, old.Live = range []bool{true, false} {
			m.Step(own, View{}, []Answer{{Status: own}, {Status: old}})
			if m.Halted() != (old.Live || !standby) {
				t.Errorf("beside %+v: halted is %v", old, m.Halted())
			}
		}
	}
}

func TestNodeThatListsOnlyItselfAdmitsNobody(t *testing.T) {
	_, err := New("a", parseList("a=a:1")).Admit(View{live: true}, Status{Name: "b", List: three}, "b:1")
	if err == nil || !strings.Contains(err.Error(), "longer list") {
		t.Error(err)
	}
}

func TestOnlyAnotherMembersNameRaisesAnAlarm(t *testing.T) {
	v := View{live: true, status: replica.Status{Node: 1}, Members: []state.MemberInfo{
		{ID: 1, Name: "a"}, {ID: 2, Name: "b"}, {ID: 3, Name: "c", Leaving: true},
	}}
	for name, want := range map[string]int{"a": 0, "b": 1, "c": 0, "renamed": 0, "": 0} {
		if got := v.Alarms(name, nil); len(got) != want {
			t.Errorf("%q: %v", name, got)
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
		m.SetCluster([16]byte{}, c.timeline, nil, ReplacesNothing)
		m.Recall(stored)
		if m.Halted() != c.halted {
			t.Errorf("%+v: halted is %v", c, m.Halted())
		}
	}
}
