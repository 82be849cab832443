package state

import (
	"fmt"
	"testing"

	"github.com/oncemq/oncemq/internal/broker/command"
	msgcodec "github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/message/forward"
)

// A no-local subscription skips its own container's messages, even if earlier messages are still waiting in it.
func TestNoLocalSkipsMessagesAheadOfTheCursor(t *testing.T) {
	b := newBroker(t)
	p, q := b.connect(1, "p"), b.connect(2, "q")
	open := func(number uint32, noLocal bool) {
		p.attach(&command.LinkOpen{
			Link: number, Address: "t", Create: true, Routing: command.Multicast,
			Subscription: command.Subscription{Durable: true, Name: fmt.Sprint(number), NoLocal: noLocal},
		}, 0)
	}
	open(1, true)
	p.send("t", "own") // no subscription wants it
	if info, _ := b.m.Queue("t"); info.Depth != 0 {
		t.Errorf("%+v", info)
	}
	q.send("t", "a")
	open(2, false)
	p.send("t", "own", "own again")
	q.send("t", "b")
	if info, _ := b.m.Queue("t"); info.Depth != 4 || b.m.addresses.byName["t"].skipMarkers != 2 {
		t.Errorf("%+v, %d marks", info, b.m.addresses.byName["t"].skipMarkers)
	}
	p.allow(1, 9)
	b.wantDelivered("a/0", "b/0")
	p.allow(2, 9)
	b.wantDelivered("own/0", "own again/0", "b/0")
	if n := b.m.addresses.byName["t"].skipMarkers; n != 0 {
		t.Errorf("%d marks are left", n)
	}
}

// A topic's message is stored once, and is dropped when the last subscription is done with it.
func TestTopicMessageIsDroppedWithItsLastReference(t *testing.T) {
	b := newBroker(t)
	p := b.connect(1, "p")
	for n := range uint32(3) {
		p.attach(&command.LinkOpen{Link: n + 1, Address: "t", Create: true, Routing: command.Multicast}, 5)
	}
	p.send("t", "a")
	ref := b.refs()[0]
	for n := range uint32(3) {
		if b.m.store.messages.Len() != 1 {
			t.Fatalf("%d messages are stored, and %d have read it", b.m.store.messages.Len(), n)
		}
		p.settle(n+1, command.Accepted, ref)
	}
	if b.m.store.messages.Len() != 0 {
		t.Error("it is still there")
	}
	p.send("t", "b")
	p.do(1, &command.LinkEnd{Conn: p.id, Link: 1, Closed: true})
	p.do(1, &command.LinkEnd{Conn: p.id, Link: 2, Closed: true})
	if b.m.store.messages.Len() != 1 {
		t.Fatal("it was dropped while a subscription still needs it")
	}
	p.do(1, &command.LinkEnd{Conn: p.id, Link: 3, Closed: true})
	b.tick(0)
	if b.m.store.messages.Len() != 0 || len(b.m.subscriptions.byID) != 0 {
		t.Error("something is left of subscriptions that are over")
	}
}

// An unsubscribed subscription is deleted with its last held message, even if that message is dead-lettered.
func TestSubscriptionEndsWithItsLastRejectedMessage(t *testing.T) {
	b := newBroker(t)
	b.m.entry.maxSteps, b.m.entry.minSteps = 6, 4 // so that the deletion becomes a job
	p := b.connect(1, "p")
	shared := func(s *command.Subscription) { s.Shared = true }
	p.subscribed(1, "t", "n", shared)
	p.allow(1, 1)
	p.send("t", "a")
	held := b.refs()
	p.send("t", "b", "c", "d", "e", "f", "g", "h")
	p.do(1, &command.LinkEnd{Conn: p.id, Link: 1})
	p.subscribed(2, "t", "n", shared)
	p.do(1, &command.LinkEnd{Conn: p.id, Link: 2, Closed: true, Terminus: true})
	p.settle(1, command.Rejected, held...)
	for b.m.Next().Job {
		b.tick(1)
	}
	if n := len(b.m.addresses.byName["t"].subs); n != 0 {
		t.Fatalf("%d subscriptions are left", n)
	}
	b.wantDepth("DLQ.t", 1, 0)
}

// Annotations from a modified outcome are visible only in that consumer's subscription, and in its dead letter.
func TestAnnotationsOfASubscription(t *testing.T) {
	b := newBroker(t)
	p := b.connect(1, "p")
	p.subscribed(1, "t", "one", nil)
	p.subscribed(2, "t", "two", nil)
	p.send("t", "a")
	p.allow(1, 1)
	ref := b.refs()
	note := wrapMap(append(appendSymbol(nil, "k"), appendText(nil, "v")...), 2)
	p.do(1, &command.Settle{Conn: p.id, Link: 1, Refs: ref, Disposition: command.Disposition{Outcome: command.Modified, Annotations: note}})
	for link, want := range map[uint32]string{1: string(note), 2: ""} {
		p.allow(link, 1)
		if e := b.one(command.EffectDeliver); string(e.Overlay) != want {
			t.Errorf("link %d sees %q, want %q", link, e.Overlay, want)
		}
		p.settle(link, command.Rejected, b.refs()...)
	}
	p.receiver(3, "DLQ.t", 2)
	for i, e := range b.kind(command.EffectDeliver) {
		from := msgcodec.Encoded(e.Overlay).Lookup(forward.OriginalQueue)
		if of := msgcodec.Encoded(e.Overlay).Lookup("k"); (of != nil) != (string(from) == string(appendText(nil, "t::one"))) {
			t.Errorf("dead letter %d: %q", i, e.Overlay)
		}
	}
}

// From feature level 4, a shared subscription that is not durable ends with its last consumer, even while a transaction
// still holds one of its deliveries. The next subscriber with that name does not get its messages.
func TestSharedSubscriptionEndsDespiteAnEnlistedDelivery(t *testing.T) {
	for level, want := range map[uint32][]string{command.Level3: {"b/0"}, command.Level4: nil} {
		p := newBrokerAt(t, level).connect(1, "p")
		shared := func(s *command.Subscription) { s.Durable, s.Shared = false, true }
		p.subscribed(1, "t", "n", shared)
		p.send("t", "a", "b")
		p.allow(1, 1)
		held := p.refs()
		p.do(1, &command.LinkEnd{Conn: p.id, Link: 1, Closed: true, Enlisted: held})
		p.subscribed(2, "t", "n", shared)
		p.allow(2, 9)
		p.wantDelivered(want...)
		wantOutcome(t, p.commit(command.Commit{Settles: accept(1, held...)}), command.TxCommitted, "")
	}
}

// A durable subscription is not replaced by one with the same name that differs only in being shared, and keeps
// its messages (Jakarta Messaging 3.1, section 8.3.4).
func TestSharedAndUnsharedOfOneName(t *testing.T) {
	for _, shared := range []bool{false, true} {
		b := newBroker(t)
		p := b.connect(1, "p")
		p.subscribed(1, "t", "n", func(s *command.Subscription) { s.Shared = shared })
		p.send("t", "a")
		p.do(1, &command.LinkEnd{Conn: p.id, Link: 1})
		other := command.Subscription{Name: "n", Durable: true, Shared: !shared}
		p.wantRefused(&command.LinkOpen{
			Conn: p.id, Link: 2, Name: "2", Address: "t", Routing: command.Multicast,
			Subscription: other,
		}, command.EffectLinkOpened, command.CondNotAllowed)
		b.wantDepth("t", 1, 0)
	}
}
