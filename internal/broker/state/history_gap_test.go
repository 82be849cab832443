package state

import (
	"testing"

	"github.com/oncemq/oncemq/internal/broker/command"
)

func (b *testBroker) wantCompleteSince(name string, want int64) {
	b.Helper()
	if got := b.m.History(name).CompleteSince; got != want {
		b.Fatalf("the history of %s is complete since %d, want %d; it is %d", name, got, want, b.wall)
	}
}

func TestHistoryIsCompleteOnlySinceItsLastGap(t *testing.T) {
	on, off := number(command.History, hour), number(command.History, 0)
	deleteQueue := func(b *testBroker) { b.do(1, &command.QueueDelete{Name: "q"}) }
	shed := func(b *testBroker) {
		b.system(&command.NodeRoom{Node: 2, Tight: true})
		b.tick(0)
		b.system(&command.NodeRoom{Node: 2})
	}
	turnOff := func(b *testBroker) { b.policy("#", off) }
	purge := func(b *testBroker) { b.do(1, &command.QueuePurge{Name: "$history.q"}) }
	var left int64 // no later than when the last message left
	pass := func(b *testBroker) {
		b.tick(5000)
		left = b.wall
		b.stockHistory("q", 2)
	}
	for name, steps := range map[string][]func(*testBroker){
		"age":                     {func(b *testBroker) { b.tick(2 * hour) }},
		"size":                    {func(b *testBroker) { b.policy("#", on, number(command.HistoryBytes, 1)) }},
		"shortage":                {shed},
		"shortage, then deletion": {shed, deleteQueue},
		"deletion, then shortage": {deleteQueue, shed},
		"purge":                   {purge},
		"deletion, then purge":    {deleteQueue, purge},
		"off":                     {turnOff, pass},
		"off for a deleted queue": {turnOff, pass, deleteQueue},
		"off by a narrower pattern": {
			func(b *testBroker) { b.policy("q", off) }, pass,
			func(b *testBroker) { b.do(1, &command.PolicyDelete{Pattern: "q"}) },
		},
		"erasure": {func(b *testBroker) {
			b.do(1, &command.Move{From: "$history.q", Incarnation: b.m.History("q").Incarnation, Positions: []uint64{3}})
		}},
	} {
		t.Run(name, func(t *testing.T) {
			b := newBroker(t)
			b.policy("#", on)
			pass(b)
			pass(b)
			b.wantCompleteSince("q", 0)
			for _, step := range steps {
				step(b)
			}
			b.policy("#", on)
			since := b.m.History("q").CompleteSince
			if since <= left || since > b.wall+1 {
				t.Fatalf("complete since %d; a message that left at %d is missing, and it is %d", since, left, b.wall)
			}
			pass(b)
			b.wantCompleteSince("q", since)
		})
	}
}

func TestHistoryHasNoGapIfNoMessageIsMissing(t *testing.T) {
	b := newBroker(t)
	b.stock("q", 2)
	b.policy("q", number(command.History, hour))
	b.stockHistory("q", 1)
	b.policy("q", number(command.MaxMessages, 9), number(command.History, 2*hour))
	b.stock("other", 1)
	b.do(1, &command.QueueDelete{Name: "other"}, &command.QueueDelete{Name: "q"})
	b.stockHistory("q", 1)
	b.wantCompleteSince("q", 0)
}

func TestOnlyANamedSettingShortensAHistory(t *testing.T) {
	b := newBroker(t)
	long := number(command.History, 2*hour)
	b.policy("a.#", long, number(command.HistoryBytes, 0))
	b.stockHistory("a.q", 2)
	wantRefused := func(c command.Command) {
		t.Helper()
		b.do(1, c)
		if b.one(command.EffectPolicy).Refusal == nil || b.m.History("a.q").Records != 2 {
			t.Fatalf("%+v is accepted", c)
		}
	}
	wantRefused(&command.PolicyPut{Pattern: "a.#"})
	wantRefused(&command.PolicyDelete{Pattern: "a.#"})
	wantRefused(&command.PolicyPut{Pattern: "a.q", Values: []command.PolicyValue{number(command.History, 999)}})
	b.policy("a.q", number(command.MaxMessages, 9))
	b.policy("#", number(command.History, hour))
	wantRefused(&command.PolicyDelete{Pattern: "a.#"})
	b.policy("#", long, number(command.HistoryBytes, 1))
	wantRefused(&command.PolicyPut{Pattern: "a.#", Values: []command.PolicyValue{long}})
	b.policy("#", long)
	b.policy("a.#")
	wantRefused(&command.PolicyDelete{Pattern: "#"})
	b.policy("#", number(command.History, 0))
	b.wantRecords("a.q")
}

func TestHistoryKnowsWhenTheClusterWasRestored(t *testing.T) {
	b := newBroker(t)
	b.policy("q", number(command.History, hour))
	b.stockHistory("q", 1)
	if restored := b.m.History("q").Restored; restored != 0 {
		t.Fatalf("a new cluster was restored at %d", restored)
	}
	b.tick(5000)
	before := b.wall
	id, timeline, _ := b.m.Cluster()
	b.system(&command.ClusterInit{Cluster: id, Timeline: timeline + 1, Voters: ids(1)})
	if h := b.m.History("q"); h.Restored < before || h.CompleteSince != 0 {
		t.Fatalf("after a restore at %d, the history is %+v", before, h)
	}
}
