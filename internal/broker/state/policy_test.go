package state

import (
	"fmt"
	"strings"
	"testing"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/message/forward"
)

func number(s command.Setting, n uint64) command.PolicyValue {
	return command.PolicyValue{Setting: s, Number: n}
}

func text(s command.Setting, t string) command.PolicyValue {
	return command.PolicyValue{Setting: s, Text: t}
}

// policy sets the policy for a pattern. The values must be sorted by setting.
func (b *testBroker) policy(pattern string, values ...command.PolicyValue) {
	b.Helper()
	b.do(1, &command.PolicyPut{Pattern: pattern, Values: values})
	if e := b.one(command.EffectPolicy); e.Refusal != nil {
		b.Fatalf("policy %s: %+v", pattern, e.Refusal)
	}
}

// refused sends a message that must be refused, and returns the refusal.
func (p *peer) refused(queue, body string) *command.Refusal {
	p.Helper()
	q, _ := p.m.Queue(queue)
	p.do(p.node, &command.Send{Conn: p.id, Link: 90, Request: p.next(), Target: q.Incarnation, Message: []byte(body)})
	e := p.one(command.EffectSent)
	if e.Refusal == nil {
		p.Fatalf("%s took %q", queue, body)
	}
	return e.Refusal
}

// The more specific policy wins, setting by setting, and a change applies at once to existing addresses.
func TestPoliciesCombineBySpecificity(t *testing.T) {
	b := newBroker(t)
	b.policy("orders.#", number(command.MaxMessages, 10), number(command.RedeliveryDelay, 5))
	b.policy("#", number(command.MaxMessages, 100), number(command.MaxFailures, 3))
	b.policy("orders.eu", number(command.MaxMessages, 1))
	for name, want := range map[string][3]uint64{
		"other": {100, 3, 1000}, "orders": {10, 3, 5}, "orders.us": {10, 3, 5}, "orders.eu": {1, 3, 5},
		"DLQ.orders.eu": {0, 75, 1000},
	} {
		r := b.m.policies.rulesFor(name)
		if got := [3]uint64{r.maxMessages, r.maxFailures, r.redelivery.delay}; got != want {
			t.Errorf("%s: %v, want %v", name, got, want)
		}
	}
	if of := b.m.PolicyOf("orders.eu"); len(of) != 3 || of[0].Pattern != "orders.eu" || of[1].Pattern != "#" || of[2].Pattern != "orders.#" {
		t.Errorf("origins %+v", of)
	}
	p := b.connect(1, "p")
	b.do(1, &command.QueueCreate{Name: "orders.eu"})
	p.send("orders.eu", "a")
	if refused := p.refused("orders.eu", "b"); refused.Condition != command.CondLimit {
		t.Errorf("%+v", refused)
	}
	b.do(1, &command.PolicyDelete{Pattern: "orders.eu"})
	p.send("orders.eu", "b")
	b.do(1, &command.PolicyDelete{Pattern: "orders.eu"})
	wantCondition(t, b.one(command.EffectPolicy), command.CondNotFound)
}

func TestBadPoliciesAreRefused(t *testing.T) {
	b := newBroker(t)
	for pattern, v := range map[string]command.PolicyValue{
		"":    number(command.MaxMessages, 1),
		"a*":  number(command.MaxMessages, 1),
		"a.b": number(command.RedeliveryMultiplier, 99),
		"a.c": number(command.RedeliveryJitter, 101),
		"a.d": text(command.DeadLetterAddress, "$x"),
		"a.e": text(command.ExpiryAddress, command.TemporaryQueuePrefix+"x"),
	} {
		b.do(1, &command.PolicyPut{Pattern: pattern, Values: []command.PolicyValue{v}})
		if e := b.one(command.EffectPolicy); e.Refusal == nil || e.Refusal.Condition != command.CondNotAllowed {
			t.Errorf("%s: %+v", pattern, e.Refusal)
		}
	}
}

// A queue refuses sends and commits beyond its limits of messages and bytes. The messages that a transaction
// consumes offset those that it sends.
func TestFullQueueRefuses(t *testing.T) {
	b := newBroker(t)
	b.policy("q", number(command.MaxMessages, 2))
	b.policy("r", number(command.MaxBytes, 10))
	p := b.connect(1, "p")
	p.receiver(1, "q", 1)
	p.send("q", "a", "b")
	refs := b.refs()
	p.refused("q", "c")
	send := command.TxSend{Address: "q", Message: []byte("c")}
	wantOutcome(t, p.commit(command.Commit{Sends: []command.TxSend{send}}), command.TxRolledBack, command.ReasonLimit)
	accept := command.TxSettle{Link: 1, Ref: refs[0], Settled: true, Disposition: command.Disposition{Outcome: command.Accepted}}
	wantOutcome(t, p.commit(command.Commit{Sends: []command.TxSend{send, send}, Settles: []command.TxSettle{accept}}), command.TxRolledBack, command.ReasonLimit)
	p.allow(1, 1)
	accept.Ref = b.refs()[0]
	wantOutcome(t, p.commit(command.Commit{Sends: []command.TxSend{send}, Settles: []command.TxSettle{accept}}), command.TxCommitted, "")
	b.wantDepth("q", 2, 0)
	b.do(1, &command.QueueCreate{Name: "r"})
	p.send("r", "12345")
	if refused := p.refused("r", "123456"); refused.Condition != command.CondLimit {
		t.Errorf("%+v", refused)
	}
	if refused := p.refused("r", "12345678901"); refused.Condition != command.CondTooLarge {
		t.Errorf("%+v", refused)
	}
	p.send("r", "12345")
}

// A ring keeps the newest messages, and does not evict held ones.
func TestRing(t *testing.T) {
	b := newBroker(t)
	b.policy("q", number(command.MaxMessages, 2), number(command.WhenFull, command.FullRing))
	p := b.connect(1, "p")
	p.receiver(1, "q", 1)
	p.send("q", "a", "b", "c", "d", "e")
	held := b.refs()
	b.wantDepth("q", 3, 1)
	if n := b.m.Counters().Displaced; n != 2 {
		t.Errorf("%d are counted", n)
	}
	p.settle(1, command.Accepted, held...)
	p.allow(1, 5)
	b.wantDelivered("d/0", "e/0")
	// A lower limit applies to the existing backlog.
	b.do(1, &command.QueueCreate{Name: "r"})
	p.send("r", "1", "2", "3", "4", "5")
	b.policy("r", number(command.MaxMessages, 1), number(command.WhenFull, command.FullRing))
	b.wantDepth("r", 1, 0)
}

// With when-full=dead-letter, the oldest messages of the lowest priority are dead-lettered with the reason,
// even if they arrived in the same entry.
func TestFullQueueMakesDeadLetters(t *testing.T) {
	b := newBroker(t)
	b.policy("q", number(command.MaxMessages, 2), number(command.WhenFull, command.FullDeadLetter), text(command.DeadLetterAddress, "dead"))
	p := b.connect(1, "p")
	b.do(1, &command.QueueCreate{Name: "q"})
	var sends []command.TxSend
	for i, priority := range []uint8{4, 9, 4, 4, 9} {
		sends = append(sends, command.TxSend{
			Address: "q",
			Message: withPriority(section(0x77, text8(fmt.Sprint(i))...), priority),
		})
	}
	wantOutcome(t, p.commit(command.Commit{Sends: sends}), command.TxCommitted, "")
	b.wantDepth("q", 2, 0)
	b.wantDepth("dead", 3, 0)
	p.receiver(1, "dead", 9)
	for i, e := range b.kind(command.EffectDeliver) {
		if want := []byte{'0', '2', '3'}[i]; b.body(e)[len(b.body(e))-1] != want ||
			!strings.Contains(string(e.Overlay), reasonFull) {
			t.Errorf("%d: %q %q", i, b.body(e), e.Overlay)
		}
	}
}

// With when-full=hold, senders are throttled from the limit until a fifth of it is free.
func TestSendersAreHeldBack(t *testing.T) {
	b := newBroker(t)
	b.policy("q", number(command.MaxMessages, 5), number(command.WhenFull, command.FullHold))
	p := b.connect(1, "p")
	p.receiver(1, "q", 9)
	p.send("q", "1", "2", "3", "4")
	refs := b.refs()
	if len(b.m.Throttled()) != 0 {
		t.Fatal("held back too early")
	}
	p.send("q", "5", "6")
	if len(b.m.Throttled()) != 1 {
		t.Fatal("not held back")
	}
	p.settle(1, command.Accepted, refs[:2]...)
	if len(b.m.Throttled()) != 1 {
		t.Fatal("free too early")
	}
	p.settle(1, command.Accepted, refs[2])
	if len(b.m.Throttled()) != 0 {
		t.Fatal("held back for good")
	}
}

// The back-off grows up to its limit, and the message then returns to its original position. A release causes
// no back-off.
func TestRedeliveryDelay(t *testing.T) {
	b := newBroker(t)
	b.policy("q", number(command.MaxFailures, 5), number(command.RedeliveryDelay, 1000), number(command.RedeliveryMultiplier, 200), number(command.MaxRedeliveryDelay, 3000))
	p := b.connect(1, "p")
	p.receiver(1, "q", 1)
	p.send("q", "a", "b")
	p.settle(1, command.Released, b.refs()...)
	p.allow(1, 1)
	b.wantDelivered("a/0+")
	for i, ms := range []int64{1000, 2000, 3000, 3000} {
		refs := b.refs()
		p.do(1, &command.Settle{Conn: p.id, Link: 1, Disposition: command.Disposition{Outcome: command.Modified, Failed: true}, Refs: refs})
		b.wantDepth("q", 2, 0)
		b.tick(ms - 1)
		if n := b.m.addresses.byName["q"].queue.delayed.Len(); n != 1 {
			t.Fatalf("%d: %d are away", i, n)
		}
		b.tick(1)
		p.allow(1, 1)
		b.wantDelivered(fmt.Sprintf("a/%d+", i+1))
	}
	p.do(1, &command.Settle{Conn: p.id, Link: 1, Disposition: command.Disposition{Outcome: command.Modified, Failed: true}, Refs: b.refs()})
	b.wantDepth("DLQ.q", 1, 0)
}

func TestRedeliveryJitter(t *testing.T) {
	r := redelivery{delay: 1000, multiplier: 100, jitter: 20}
	least, most := int64(1<<60), int64(0)
	for seed := range uint64(1000) {
		ms := r.after(1, seed<<8)
		least, most = min(least, ms), max(most, ms)
	}
	if least != 800 || most != 1200 {
		t.Errorf("from %d to %d", least, most)
	}
	r = redelivery{delay: 1, multiplier: 100_00, jitter: 100}
	if ms := r.after(1<<31, 1); ms < 0 || ms > 2*maxBackoff {
		t.Errorf("%d", ms)
	}
}

// Messages expire according to the TTL policy, and go to the expiry address with the reason.
func TestExpiredGoToTheirQueue(t *testing.T) {
	b := newBroker(t)
	b.policy("#", text(command.ExpiryAddress, "old"), number(command.DefaultTTL, 5000), number(command.MaxTTL, 8000))
	b.policy("old", number(command.DefaultTTL, 0), number(command.MaxTTL, 0))
	p := b.connect(1, "p")
	b.do(1, &command.QueueCreate{Name: "q"})
	p.send("q", "default", string(withTTL(section(0x77, text8("short")...), 4, 1000)),
		string(withTTL(section(0x77, text8("long")...), 4, 60_000)))
	for i, depth := range []uint64{1, 2, 3} {
		b.tick([]int64{1000, 4000, 3000}[i])
		b.wantDepth("old", depth, 0)
	}
	b.wantDepth("q", 0, 0)
	p.receiver(1, "old", 9)
	if e := b.kind(command.EffectDeliver)[0]; !strings.Contains(string(e.Overlay), forward.ActualExpiry) ||
		!strings.Contains(string(e.Overlay), reasonExpired) {
		t.Errorf("%q", e.Overlay)
	}
}

// A selector can match the annotations that a dead letter was given.
func TestSelectDeadLetters(t *testing.T) {
	b := newBroker(t)
	p := b.connect(1, "p")
	for link, name := range map[uint32]string{1: "a", 2: "b"} {
		p.receiver(link, name, 1)
		p.send(name, name)
		p.settle(link, command.Rejected, b.refs()...)
	}
	b.policy("#", text(command.DeadLetterAddress, "dead"))
	for link, name := range map[uint32]string{1: "a", 2: "b"} {
		p.allow(link, 1)
		p.send(name, name)
		p.settle(link, command.Rejected, b.refs()...)
	}
	p.attach(&command.LinkOpen{Link: 3, Name: "3", Address: "dead", Filter: parsed(t, `"m.x-opt-ORIG-ADDRESS" = 'b'`)}, 9)
	if e := b.one(command.EffectDeliver); b.body(e) != "b" {
		t.Errorf("%+v", e)
	}
}

// A queue keeps only the newest waiting message for each last value. An outdated held message is dropped when
// it returns.
func TestLastValue(t *testing.T) {
	b := newBroker(t)
	b.policy("q", number(command.MaxMessages, 2), text(command.LastValueKey, "colour"))
	p := b.connect(1, "p")
	p.receiver(1, "q", 1)
	red := func(s string) string { return string(coloured(s, 1)) }
	p.send("q", red("1"))
	held := b.refs()
	p.send("q", red("2"))
	p.send("q", red("3")) // replaces 2, so the full queue takes it
	p.refused("q", string(coloured("green", 2)))
	b.wantDepth("q", 2, 1)
	p.settle(1, command.Released, held...)
	b.wantDepth("q", 1, 0)
	p.allow(1, 5)
	if got := b.kind(command.EffectDeliver); len(got) != 1 || !strings.Contains(b.body(got[0]), "3") {
		t.Errorf("%+v", got)
	}
	p.settle(1, command.Accepted, b.refs()...)
	if len(b.m.store.newest)+len(b.m.store.valueHashes) != 0 {
		t.Error("something is left")
	}
}

// An auto-created address is deleted with its last link and message. One that an operator created, or that has
// a durable subscription, stays.
func TestAutoDelete(t *testing.T) {
	b := newBroker(t)
	b.policy("#", number(command.AutoDelete, 1))
	p := b.connect(1, "p")
	gone := func(name string, want bool) {
		t.Helper()
		if _, there := b.m.Queue(name); there == want {
			t.Fatalf("%s: there %v", name, there)
		}
	}
	end := func(link uint32) {
		p.do(1, &command.LinkEnd{Conn: p.id, Link: link, Closed: true, Received: noneReceived})
	}
	b.do(1, &command.QueueCreate{Name: "hand"})
	p.receiver(1, "hand", 0)
	end(1)
	gone("hand", false)
	p.receiver(1, "q", 0)
	p.send("q", "a")
	end(1)
	gone("q", false)
	p.receiver(1, "q", 1)
	p.settle(1, command.Accepted, b.refs()...)
	gone("q", false)
	end(1)
	gone("q", true)
	p.do(1, &command.SenderOpen{Conn: p.id, Link: 2, Address: "s", Create: true})
	gone("s", false)
	p.do(1, &command.SenderEnd{Conn: p.id, Link: 2, Closed: true})
	gone("s", true)
	p.do(1, &command.QueueCreate{Conn: p.id, Name: "relay"})
	gone("relay", false)
	p.send("relay", "a")
	p.receiver(1, "relay", 1)
	p.settle(1, command.Accepted, b.refs()...)
	end(1)
	gone("relay", true)
	p.attach(&command.LinkOpen{Link: 1, Address: "t", Create: true, Routing: command.Multicast, Subscription: command.Subscription{Name: "d", Durable: true}}, 0)
	p.do(1, &command.LinkEnd{Conn: p.id, Link: 1})
	gone("t", false)
}

// The settle-timeout starts when a delivery becomes its link's oldest. A link that misses it loses all its
// deliveries, and a transaction that settles one of them is rolled back.
func TestSettleTimeout(t *testing.T) {
	b := newBroker(t)
	p := b.connect(1, "hangs")
	p.receiver(1, "q", 10)
	p.send("q", "a", "b", "c", "d")
	refs := b.refs()
	b.tick(retention)
	b.policy("q", number(command.SettleTimeout, 1000))
	b.tick(999)
	p.prepare("x", command.Commit{Settles: accept(1, refs[0])})
	b.tick(999)
	p.settle(1, command.Accepted, refs[3]) // not the oldest
	b.wantDepth("q", 3, 3)
	if due := b.m.Next().Uptime; due != b.uptime+1 {
		t.Fatalf("due in %d ms", due-b.uptime)
	}
	b.tick(1)
	b.one(command.EffectLinkEnded)
	b.tick(retention)
	b.wantDepth("q", 3, 1)
	wantOutcome(t, p.commit(command.Commit{Settles: accept(1, refs[1])}), command.TxRolledBack, command.ReasonDeliveryLost)
	p.receiver(2, "q", 10)
	b.wantDelivered("b/1+", "c/1+")
}
