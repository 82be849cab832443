package replica

import (
	"fmt"
	"slices"
	"testing"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state"
)

// fakeQueues is a state machine that only answers browsers. has gives the length of each queue, and cost the
// steps that one slice takes.
type fakeQueues struct {
	machine
	has    map[string]uint64
	cost   int
	slices int
	short  bool // every slice stops early, after advancing by one position
}

func (m *fakeQueues) Slice(b *state.Browser) (s command.BrowseSlice, steps int) {
	m.slices++
	s = command.BrowseSlice{Link: b.Link, Sequence: b.Sequence, Next: b.After}
	n, ok := m.has[b.Queue]
	if !ok {
		return s, m.cost
	}
	s.Incarnation = 1
	for s.Next[0] < n && len(s.Messages) < b.Limit {
		s.Next[0]++
		s.Messages = append(s.Messages, command.Browsed{Position: s.Next[0]})
	}
	if m.short && s.Next[0] >= n {
		s.Next[0]++
	}
	s.More = s.Next[0] < n || m.short
	return s, m.cost
}

// browseRig combines browsers with a fake state machine, and records the answers.
type browseRig struct {
	browsers
	m   fakeQueues
	got []string
}

func (a *browseRig) put(t *testing.T, link uint32, q command.Browse) {
	t.Helper()
	q.Local, q.Link, q.Queue = 7, link, "q"
	browser, err := state.NewBrowser(q)
	if err != nil {
		t.Fatal(err)
	}
	a.add(&browseRequest{browser: browser, done: func(s *command.BrowseSlice) {
		a.got = append(a.got, fmt.Sprintf("%d/%d:%d", s.Link, s.Sequence, len(s.Messages)))
	}})
}

func (a *browseRig) want(t *testing.T, want ...string) {
	t.Helper()
	if !slices.Equal(a.got, want) {
		t.Fatalf("answered %q, want %q", a.got, want)
	}
	a.got = nil
}

// The work for browsers in one step is limited, and every request is served in the end.
func TestBrowsersAreBounded(t *testing.T) {
	a := &browseRig{m: fakeQueues{has: map[string]uint64{"q": 1}, cost: browseSteps / 2}}
	for link := range uint32(5) {
		a.put(t, link, command.Browse{Limit: 1})
	}
	for _, want := range [][]string{{"0/0:1", "1/0:1"}, {"2/0:1", "3/0:1"}, {"4/0:1"}} {
		if more := a.serve(&a.m, 1); more != (want[0] != "4/0:1") {
			t.Fatal("more:", more)
		}
		a.want(t, want...)
	}
	a.serve(&a.m, 2)
	if len(a.byKey)+len(a.ready)+len(a.waiting) != 0 {
		t.Fatal("requests are left over")
	}
}

// Waiting requests are checked only after an entry was applied, and only a limited number per step. They are
// answered when a message arrives or the queue is deleted.
func TestWaitingBrowsersAreRecheckedAfterEntries(t *testing.T) {
	const waiters = 3 * recheckSteps / 2
	a := &browseRig{m: fakeQueues{has: map[string]uint64{"q": 5}, cost: 1}}
	for link := range uint32(waiters) {
		a.put(t, link, command.Browse{Limit: 1, After: command.BrowseCursor{5}, Wait: true, Sequence: 1})
	}
	first, second := a.serve(&a.m, 1), a.serve(&a.m, 1)
	if first || second || a.m.slices != waiters {
		t.Fatalf("%d checks although nothing was applied", a.m.slices)
	}
	if !a.serve(&a.m, 2) || a.m.slices != waiters+recheckSteps {
		t.Fatalf("%d checks after an entry", a.m.slices-waiters)
	}
	if a.serve(&a.m, 2) || a.m.slices != 2*waiters {
		t.Fatalf("%d checks after an entry", a.m.slices-waiters)
	}
	a.want(t)
	// replaces a waiting request with one that does not wait
	a.put(t, 3, command.Browse{Limit: 1, After: command.BrowseCursor{5}, Sequence: 2})
	a.put(t, 4, command.Browse{}) // cancels a waiting request
	a.serve(&a.m, 2)
	a.want(t, "3/2:0")
	a.m.has["q"] = 6
	for a.serve(&a.m, 3) {
	}
	if len(a.got) != waiters-2 || a.got[3] != "5/1:1" {
		t.Fatalf("%d answers, %q", len(a.got), a.got[:4])
	}
	a.got = nil
	a.put(t, 9, command.Browse{Limit: 1, After: command.BrowseCursor{6}, Wait: true})
	a.serve(&a.m, 3)
	a.want(t)
	delete(a.m.has, "q")
	a.serve(&a.m, 4)
	a.want(t, "9/0:0")
	if len(a.byKey)+len(a.ready)+len(a.waiting) != 0 {
		t.Fatal("requests are left over")
	}
}

// A waiting request whose scan has not reached the end of the queue continues after the other requests.
func TestUnfinishedBrowseScansTakeTurns(t *testing.T) {
	a := &browseRig{m: fakeQueues{has: map[string]uint64{"q": 0}, cost: browseSteps, short: true}}
	a.put(t, 1, command.Browse{Limit: 1, Wait: true})
	a.put(t, 2, command.Browse{Limit: 1, Wait: true})
	for range 4 {
		if !a.serve(&a.m, 1) {
			t.Fatal("no unfinished scan is left")
		}
	}
	for _, x := range a.byKey {
		if x.browser.After[0] != 2 {
			t.Fatalf("after two slices the browser is at %d", x.browser.After[0])
		}
	}
	a.m.has["q"] = 3
	a.serve(&a.m, 1)
	a.serve(&a.m, 1)
	a.want(t, "1/0:1", "2/0:1")
}

// Replaced requests do not pile up on an idle node, where no entry triggers a check of them.
func TestReplacedBrowseRequestsDoNotPileUp(t *testing.T) {
	a := &browseRig{m: fakeQueues{has: map[string]uint64{"q": 0}, cost: 1}}
	for range 1000 {
		a.put(t, 1, command.Browse{Limit: 1, Wait: true})
		a.serve(&a.m, 1)
		a.put(t, 2, command.Browse{Limit: 1, Wait: true})
		a.serve(&a.m, 1)
		if n := len(a.ready) + len(a.waiting); n > 5 {
			t.Fatalf("%d requests of two browsers are kept", n)
		}
	}
	a.put(t, 1, command.Browse{})
	a.put(t, 2, command.Browse{})
	if len(a.byKey)+len(a.ready)+len(a.waiting) != 0 {
		t.Fatal("requests are left over")
	}
}
