package state

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/oncemq/oncemq/internal/broker/command"
)

// These tests show that one customer's trouble holds up nobody else, with no setting (C30).

// declare makes a link a worker's, and adds to its credit.
func (p *peer) declare(link uint32, handlers command.Handlers, credit uint32) {
	p.do(p.node, &command.Allow{Conn: p.id, Link: link, Messages: credit, Bytes: 1 << 30, Handlers: handlers})
}

// hireService attaches a worker that has a link for each handler.
func (c *crew) hireService(handlers, prefetch int) {
	c.hire(handlers, 1, prefetch)
	for _, w := range c.workers {
		c.declare(w.link, command.SeveralHandlers, 0)
	}
}

// backlogOf returns so many messages for each of some groups, one group after the other.
func backlogOf(name string, groups, each int) (messages []string) {
	for i := range groups * each {
		messages = append(messages, fmt.Sprintf("%s%d/%[1]s%[2]d %d", name, i/each, i%each))
	}
	return messages
}

// playHangingCall lets one customer's call hang, after each handler has served many customers.
func playHangingCall(t *testing.T, seed uint64) []string {
	c := newCrew(t, seed)
	customers := 10 + c.rng.IntN(30)
	c.hireService(2+c.rng.IntN(4), 1)
	hangs := fmt.Sprintf("g%d 1", c.rng.IntN(customers))
	c.handle = func(_ *worker, x *task) int64 {
		if x.text == hangs {
			return 100 * hour
		}
		return 1 + c.rng.Int64N(20)
	}
	for round := range 3 {
		var messages []string
		for i := range customers {
			messages = append(messages, fmt.Sprintf("g%d/g%[1]d %d", i, round))
		}
		c.post("q", messages...)
		for c.receive(); c.step(); {
		}
	}
	if missing := 3*customers - len(c.calls); missing != 2 {
		c.faultf("%d messages wait, although only one customer's two should", missing)
	}
	return c.faults
}

// playSlowFailures lets every tenth payment fail slowly, under the default schedule.
func playSlowFailures(t *testing.T, seed uint64) []string {
	const payments = 200
	c := newCrew(t, seed)
	c.hireService(2+c.rng.IntN(4), 1)
	c.handle = func(_ *worker, x *task) int64 {
		if strings.HasPrefix(x.text, "bad") {
			return 300
		}
		return 5
	}
	hasGroups := c.rng.IntN(2) == 0
	var messages []string
	for i := range payments {
		text := fmt.Sprint("good", i)
		if i%10 == 0 {
			text = fmt.Sprint("bad", i)
		}
		messages = append(messages, fmt.Sprintf("%s/%s 0", onlyIf(hasGroups, text), text))
	}
	c.post("q", messages...)
	failed := 0
	c.fails = func(x *task) bool {
		isBad := strings.HasPrefix(x.text, "bad")
		failed += onlyIf(isBad, 1)
		return isBad
	}
	for c.receive(); len(c.calls) < payments && c.step(); {
	}
	if len(c.calls) < payments || failed > 2*payments/10 {
		c.faultf("%d payments have waited for %d failing calls", len(c.calls), failed)
	}
	return c.faults
}

// playBusyCustomers lets a quiet customer's message arrive behind the backlogs of several others.
func playBusyCustomers(t *testing.T, seed uint64) []string {
	c := newCrew(t, seed)
	busy, handlers := 2+c.rng.IntN(8), 2+c.rng.IntN(3)
	c.hireService(handlers, 1)
	c.handle = func(*worker, *task) int64 { return 1 + c.rng.Int64N(20) }
	messages := backlogOf("g", busy, 2*busyMessages)
	c.post("q", messages...)
	c.receive()
	for range c.rng.IntN(50) {
		c.step()
	}
	quiet := onlyIf(c.rng.IntN(3) > 0, "quiet") + "/quiet 0"
	c.post("q", quiet)
	c.receive()
	before := len(c.calls)
	for c.calls["quiet 0"] == 0 && c.step() {
	}
	if waited := len(c.calls) - before; waited > 2*busy+3*handlers {
		c.faultf("a quiet customer has waited for %d calls of %d busy ones", waited, busy)
	}
	return c.faults
}

// playQuietFailure lets a quiet customer's first attempt fail behind a backlog, while an older message keeps failing.
func playQuietFailure(t *testing.T, seed uint64) []string {
	const busy = 4
	c := newCrew(t, seed)
	c.policy("q", number(command.MaxFailures, 0), number(command.RedeliveryDelay, 0))
	c.hireService(2+c.rng.IntN(2), 1)
	c.handle = func(*worker, *task) int64 { return 10 }
	c.fails = func(x *task) bool { return x.text == "bad0 0" || x.text == "quiet0 0" && c.calls[x.text] == 1 }
	c.post("q", slices.Concat(backlogOf("bad", c.rng.IntN(2), 1), backlogOf("g", busy, 2*busyMessages),
		backlogOf("quiet", 1, 1))...)
	for c.receive(); c.finished["quiet0"] == 0 && c.step(); {
	}
	if len(c.calls) > 10*busy {
		c.faultf("a quiet customer's retry has waited for %d calls", len(c.calls))
	}
	return c.faults
}

// playOldestKeepsHalf lets one busy customer's old messages compete with a stream of quiet customers.
func playOldestKeepsHalf(t *testing.T, seed uint64) []string {
	const calls = 100
	c := newCrew(t, seed)
	c.hireService(1, 1)
	c.handle = func(*worker, *task) int64 { return 1 }
	c.post("q", slices.Concat(backlogOf("busy", 1, 2*busyMessages), backlogOf("quiet", 2*calls, 1))...)
	for c.receive(); len(c.calls) < calls && c.step(); {
	}
	if n := c.finished["busy0"]; n < calls/2 || n > calls*6/10 {
		c.faultf("the oldest messages got %d of %d calls", n, calls)
	}
	return c.faults
}

// playCustomers plays all situations of this file.
func playCustomers(t *testing.T, seed uint64) []string {
	return slices.Concat(playHangingCall(t, seed), playSlowFailures(t, seed), playBusyCustomers(t, seed),
		playQuietFailure(t, seed), playOldestKeepsHalf(t, seed))
}

func TestOneCustomersTroubleHoldsUpNoOther(t *testing.T) { eachWorkerSeed(t, 6, playCustomers) }

// drain accepts the deliveries to link 1 one at a time, and returns the first n.
func (p *peer) drain(n int) (texts []string) {
	p.Helper()
	for range n {
		p.allow(1, 1)
		texts = append(texts, strings.TrimPrefix(p.dispatched()[0], "1:"))
		p.settle(1, command.Accepted, p.refs()...)
	}
	return texts
}

func TestOnlySeveralHandlersLeaveTheOrderOfAge(t *testing.T) {
	for name, tt := range map[string]struct {
		handlers command.Handlers
		backlog  int
		policy   []command.PolicyValue
		passes   bool
	}{
		"several handlers":   {command.SeveralHandlers, busyMessages + 10, nil, true},
		"serial groups":      {command.SeveralHandlers, busyMessages + 10, []command.PolicyValue{serialGroups}, true},
		"no busy group":      {command.SeveralHandlers, busyMessages, nil, false},
		"an exclusive queue": {command.SeveralHandlers, busyMessages + 10, []command.PolicyValue{exclusively}, false},
		"one handler":        {command.OneHandler, busyMessages + 10, nil, false},
		"another consumer":   {command.NoWorker, busyMessages + 10, nil, false},
	} {
		t.Run(name, func(t *testing.T) {
			p := newBroker(t).connect(1, "p")
			p.policy("q", tt.policy...)
			p.receiver(1, "q", 0)
			p.declare(1, tt.handlers, 0)
			p.post("q", append(backlogOf("g", 1, tt.backlog), "quiet/quiet")...)
			if first := p.drain(5); slices.Contains(first, "quiet") != tt.passes {
				t.Errorf("delivered %q", first)
			}
		})
	}
}

func TestOnlySeveralHandlersLetAMessageWaitInTheBroker(t *testing.T) {
	p := newBroker(t).connect(1, "p")
	p.policy("alone", exclusively)
	for i, tt := range []struct {
		queue    string
		handlers command.Handlers
		mayWait  bool
	}{
		{"several", command.SeveralHandlers, true},
		{"one", command.OneHandler, false},
		{"other", command.NoWorker, false},
		{"alone", command.SeveralHandlers, false},
	} {
		p.receiver(uint32(i+1), tt.queue, 0)
		p.declare(uint32(i+1), tt.handlers, 1)
		p.post(tt.queue, "a/a1")
		if got := p.one(command.EffectDeliver).MayWait; got != tt.mayWait {
			t.Errorf("%s: may wait is %v", tt.queue, got)
		}
	}
}

func TestWorkerAttachedBeforeTheUpgradeGivesUpItsGroups(t *testing.T) {
	p := newBrokerAt(t, command.Level11).connect(1, "p")
	p.receiver(1, "q", 2)
	p.post("q", "a/a1", "b/b1")
	a1 := p.refOf("a1")
	p.finish("b1", acceptance)
	p.receiver(2, "q", 10)
	p.post("q", "a/a2", "b/b2")
	p.wantDispatched()

	p.finalize()
	p.declare(1, command.OneHandler, 0)
	p.wantDispatched("2:b2")
	p.settle(1, command.Accepted, a1)
	p.wantDispatched("2:a2")
}

func TestStickyConsumerKeepsItsGroupBesideAWorker(t *testing.T) {
	p := newBroker(t).connect(1, "p")
	p.receiver(1, "q", 0)
	p.receiver(2, "q", 0)
	p.declare(1, command.SeveralHandlers, 1)
	p.post("q", "a/a1", "a/a2", "a/a3")
	a1 := p.refOf("a1")
	p.allow(2, 1)
	p.wantDispatched()
	p.settle(1, command.Accepted, a1)
	p.finish("a2", acceptance)
	p.allow(1, 1)
	p.wantDispatched()
	p.allow(2, 1)
	p.wantDispatched("2:a3")
}

func TestLookingAheadIsBoundedAndCounted(t *testing.T) {
	const backlog = 3 * minSteps
	p := newBroker(t).connect(1, "p")
	p.noTwin = true
	p.receiver(1, "q", 0)
	p.post("q", backlogOf("g", 2, backlog/2)...)
	p.declare(1, command.SeveralHandlers, 1)
	p.wantDispatched("1:g0 0")
	if n := p.m.totals.sortedAhead; n != minSteps || !p.m.Next().Job || p.m.DispatchPending() {
		t.Fatalf("the first entry has sorted %d messages; next is %+v", n, p.m.Next())
	}
	before := p.m.meter.memoryUsed()
	p.noTwin = false
	p.tick(1)
	if grown := p.m.meter.memoryUsed() - before; grown != (backlog-1-minSteps)*sortedAheadCost || p.m.Next().Job {
		t.Fatalf("a tick has added %d bytes; next is %+v", grown, p.m.Next())
	}
	p.do(1, &command.LinkEnd{Conn: p.id, Link: 1, Closed: true})
	if n := p.m.totals.sortedAhead; n != 0 {
		t.Errorf("%d messages stay sorted without a worker", n)
	}
}

func TestOneRetrySettingKeepsTheRestOfTheDefault(t *testing.T) {
	failures := func(n uint64) command.PolicyValue { return number(command.MaxFailures, n) }
	delay := func(ms uint64) command.PolicyValue { return number(command.RedeliveryDelay, ms) }
	for _, tt := range []struct {
		settings    []command.PolicyValue
		before, now string
	}{
		{[]command.PolicyValue{failures(3)}, "{3 0 [] 0}", "{3 0 [] 0}"},
		{[]command.PolicyValue{failures(10)}, "{10 0 [] 0}", "{10 0 [] 0}"},
		{[]command.PolicyValue{failures(13)}, "{13 0 [] 0}", "{13 9 [1000 2000 4000] 7000}"},
		{[]command.PolicyValue{delay(5000)}, "{10 0 [5000] 45000}", "{721 0 [5000] 3600000}"},
		{[]command.PolicyValue{delay(hour)}, "{10 0 [3600000] 32400000}", "{10 0 [3600000] 32400000}"},
		{[]command.PolicyValue{delay(0)}, "{10 0 [] 0}", "{10 0 [] 0}"},
		{[]command.PolicyValue{failures(20), delay(5000)}, "{20 0 [5000] 95000}", "{20 0 [5000] 95000}"},
		{[]command.PolicyValue{failures(20), delay(0)}, "{20 0 [] 0}", "{20 0 [] 0}"},
	} {
		before, now := ScheduleOf(command.Level11, tt.settings), ScheduleOf(command.Level12, tt.settings)
		if fmt.Sprint(before) != tt.before || fmt.Sprint(now) != tt.now {
			t.Errorf("%v: %v at level 11, and %v at level 12", tt.settings, before, now)
		}
	}
}
