package state

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/oncemq/oncemq/internal/broker/command"
	msgcodec "github.com/oncemq/oncemq/internal/message"
)

// post sends messages in one entry, each given as "group/text". A text that starts with - closes its group.
func (p *peer) post(queue string, messages ...string) {
	p.Helper()
	var cs []command.Command
	for _, s := range messages {
		group, text, _ := strings.Cut(s, "/")
		cs = append(cs, &command.Send{Conn: p.id, Link: 99, Request: p.next(), Address: queue, Message: grouped(group, text[0] == '-', []byte(text))})
	}
	p.do(p.node, cs...)
}

// dispatched describes the deliveries of the last entry as link:text.
func (b *testBroker) dispatched() (all []string) {
	for _, e := range b.kind(command.EffectDeliver) {
		m := b.body(e)
		head := msgcodec.SplitHead([]byte(m))
		all = append(all, fmt.Sprintf("%d:%s", e.Link, m[head.Size:]))
	}
	return all
}

func (b *testBroker) wantDispatched(want ...string) {
	b.Helper()
	if got := b.dispatched(); !slices.Equal(got, want) {
		b.Fatalf("delivered %q, want %q", got, want)
	}
}

// refOf returns the last entry's delivery of the message with that text.
func (b *testBroker) refOf(text string) command.DeliveryRef {
	b.Helper()
	for i, s := range b.dispatched() {
		if s[strings.Index(s, ":")+1:] == text {
			return b.kind(command.EffectDeliver)[i].Ref
		}
	}
	b.Fatalf("%q was not delivered; got %q", text, b.dispatched())
	return command.DeliveryRef{}
}

// A group stays with the link that got its first message, even while the group is empty. Other links get other
// groups, and ungrouped messages.
func TestGroupStaysWithItsConsumer(t *testing.T) {
	b := newBroker(t)
	p := b.connect(1, "p")
	p.receiver(1, "q", 100)
	p.receiver(2, "q", 100)
	p.post("q", "a/1", "b/1", "a/2", "a/3", "b/2")
	b.wantDispatched("1:1", "2:1", "1:2", "2:2", "1:3")
	for _, e := range b.kind(command.EffectDeliver) {
		p.settle(e.Link, command.Accepted, e.Ref)
	}
	p.receiver(3, "q", 100)
	p.post("q", "b/3", "a/4", "c/1", "/x", "/y", "/z", "c/2", "b/4")
	b.wantDispatched("2:3", "3:1", "1:4", "2:x", "3:y", "1:z", "2:4", "3:2")
}

// A link without credit delays only its own groups. The other links keep receiving, and it later gets its
// messages in order.
func TestGroupsDontWaitForEachOther(t *testing.T) {
	b := newBroker(t)
	p := b.connect(1, "p")
	p.receiver(1, "q", 1)
	p.receiver(2, "q", 100)
	p.post("q", "a/1", "a/2", "b/1", "a/3", "b/2", "/x")
	b.wantDispatched("1:1", "2:1", "2:2", "2:x")
	p.allow(1, 1)
	b.wantDispatched("1:2")
	p.post("q", "a/4", "b/3")
	b.wantDispatched("2:3")
	p.allow(1, 5)
	b.wantDispatched("1:3", "1:4")
}

// When a consumer is lost, its deliveries return first, and the group moves to one other consumer in order
// (C11).
func TestGroupMovesInOrder(t *testing.T) {
	for _, filter := range []string{"", "JMSPriority < 5"} {
		b := newBroker(t)
		p, other := b.connect(1, "p"), b.connect(2, "other")
		open := func(p *peer, number, credit uint32) {
			l := &command.LinkOpen{Link: number, Name: fmt.Sprint(number), Address: "q", Create: true}
			if filter != "" {
				l.Filter = parsed(t, filter)
			}
			p.attach(l, credit)
		}
		open(other, 1, 3)
		open(p, 2, 100)
		open(p, 3, 100)
		p.post("q", "a/1", "a/2", "a/3", "a/4", "a/5", "b/1")
		b.wantDispatched("1:1", "2:1", "1:2", "1:3")
		b.do(2, &command.ConnEnd{Conn: other.id, Cause: command.EndReset})
		b.wantDispatched("2:1", "2:2", "2:3", "2:4", "2:5")
	}
}

// A detached link keeps its group until it has settled all its deliveries. If it resumes before that, it stays
// the owner.
func TestGroupWaitsForHeldDeliveries(t *testing.T) {
	for _, back := range []bool{false, true} {
		b := newBroker(t)
		p := b.connectGo(1, "p", 1, 1)
		s := p.session(command.SessionOpen{Nonce: [16]byte{1}})
		p.attach(&command.LinkOpen{Session: s, Link: 1, Name: "first", Address: "q", Create: true}, 2)
		other := b.connect(2, "other")
		other.receiver(2, "q", 100)
		p.post("q", "a/1", "a/2", "a/3")
		b.wantDispatched("1:1", "1:2")
		one, two := b.refOf("1"), b.refOf("2")
		p.do(1, &command.LinkEnd{Conn: p.id, Link: 1})
		b.wantDispatched()
		p.settle(1, command.Accepted, one)
		b.wantDispatched()
		p.post("q", "a/4", "b/1")
		b.wantDispatched("2:1")
		if back {
			p.attach(&command.LinkOpen{Session: s, Link: 5, Name: "first", Address: "q", Resume: true, Unsettled: []command.Unsettled{{Ref: two}}}, 100)
			b.wantDispatched("5:2", "5:3", "5:4")
			continue
		}
		p.settle(1, command.Released, two)
		b.wantDispatched("2:2", "2:3", "2:4")
	}
}

// A delivery that is enlisted in an open transaction blocks its group, even after its link has closed.
func TestGroupWaitsForATransaction(t *testing.T) {
	b := newBroker(t)
	p := b.connectGo(1, "p", 1, 1)
	p.receiver(1, "q", 1)
	p.receiver(2, "q", 100)
	p.post("q", "a/1", "a/2")
	one := b.refOf("1")
	p.do(1, &command.LinkEnd{Conn: p.id, Link: 1, Closed: true, Enlisted: []command.DeliveryRef{one}})
	b.wantDispatched()
	id := p.session(command.SessionOpen{Nonce: [16]byte{1}})
	e := p.commit(command.Commit{Tx: command.NewTxID(id, 1), Settles: []command.TxSettle{
		{Link: 1, Ref: one, Settled: true, Disposition: command.Disposition{Outcome: command.Accepted}},
	}})
	wantOutcome(t, e, command.TxCommitted, "")
	b.wantDispatched("2:2")
}

// A message with the group-sequence -1 closes its group. Later messages may go to any link, once none of the
// group is in flight.
func TestGroupEnds(t *testing.T) {
	b := newBroker(t)
	p := b.connect(1, "p")
	p.receiver(1, "q", 3)
	p.receiver(2, "q", 100)
	p.post("q", "a/1", "b/1", "a/2", "a/-3", "a/4")
	b.wantDispatched("1:1", "2:1", "1:2", "1:-3")
	one, two, three := b.refOf("1"), b.refOf("2"), b.refOf("-3")
	p.settle(1, command.Accepted, one, three)
	b.wantDispatched()
	p.settle(1, command.Accepted, two)
	b.wantDispatched("2:4")
	p.allow(1, 100)
	p.post("q", "a/5")
	b.wantDispatched("2:5")
}

// A message that the owner marks undeliverable-here goes to another link, and the group keeps its owner.
func TestUndeliverableMessageLeavesItsGroup(t *testing.T) {
	b := newBroker(t)
	p := b.connect(1, "p")
	p.receiver(1, "q", 2)
	p.receiver(2, "q", 100)
	p.post("q", "a/1", "a/2", "a/3")
	p.do(1, &command.Settle{Conn: p.id, Link: 1, Refs: []command.DeliveryRef{b.refOf("1")}, Disposition: command.Disposition{Outcome: command.Modified, UndeliverableHere: true}})
	b.wantDispatched("2:1")
	p.allow(1, 100)
	b.wantDispatched("1:3")
}

// The consumers of a shared subscription divide its groups among them. Each subscription has its own groups.
func TestGroupsOfATopic(t *testing.T) {
	b := newBroker(t)
	p := b.connect(1, "p")
	open := func(number uint32, s command.Subscription) {
		p.attach(&command.LinkOpen{Link: number, Name: fmt.Sprint(number), Address: "t", Create: true, Routing: command.Multicast, Subscription: s}, 100)
	}
	shared := command.Subscription{Name: "s", Shared: true}
	open(1, command.Subscription{})
	open(2, shared)
	open(3, shared)
	p.post("t", "a/1", "b/1", "a/2", "a/3")
	b.wantDispatched("1:1", "1:1", "1:2", "1:3", "2:1", "3:1", "2:2", "2:3")
	p.do(1, &command.LinkEnd{Conn: p.id, Link: 2, Closed: true})
	b.wantDispatched("3:1", "3:2", "3:3")
}

// A purge removes the waiting messages of groups, and leaves their owners.
func TestGroupsPurged(t *testing.T) {
	b := newBroker(t)
	p := b.connect(1, "p")
	p.receiver(1, "q", 1)
	p.receiver(2, "q", 100)
	p.post("q", "a/1", "a/2", "a/3")
	b.do(1, &command.QueuePurge{Name: "q"})
	p.post("q", "a/4")
	b.wantDispatched()
	p.allow(1, 100)
	b.wantDispatched("1:4")
	b.wantDepth("q", 2, 2)
}

// Above the limit, the group with the oldest assignment is forgotten, unless it has messages in flight.
func TestGroupsForgotten(t *testing.T) {
	b := newBroker(t)
	b.m.backlog.maxGroups = 2
	p := b.connect(1, "p")
	p.receiver(1, "q", 100)
	p.post("q", "a/1", "b/1", "c/1")
	if n := b.m.totals.groupsKnown; n != 3 {
		t.Fatalf("%d groups are known, of which all are held", n)
	}
	p.settle(1, command.Accepted, b.kind(command.EffectDeliver)[0].Ref)
	p.post("q", "d/1")
	if n := b.m.totals.groupsKnown; n != 3 {
		t.Fatalf("%d groups are known", n)
	}
	p.receiver(2, "q", 100)
	p.post("q", "b/2", "a/3")
	b.wantDispatched("2:3", "1:2")
}

// A large backlog for a consumer without credit does not slow the others down, because each message is examined
// only once.
func TestManyWaitForOneGroup(t *testing.T) {
	const many = 30_000
	b := newBroker(t)
	b.noTwin = true
	p := b.connect(1, "p")
	p.receiver(1, "q", 1)
	p.post("q", "a/0")
	b.wantDispatched("1:0")
	for range many / 1000 {
		p.post("q", slices.Repeat([]string{"a/x"}, 1000)...)
	}
	p.receiver(2, "q", 100)
	for b.m.Next().Job {
		b.tick(0)
	}
	before := b.m.entry.steps
	for i := range 100 {
		p.post("q", fmt.Sprintf("b/%d", i), "a/x")
		b.wantDispatched(fmt.Sprintf("2:%d", i))
		if b.m.entry.steps > before+20 {
			t.Fatalf("%d steps for two messages", b.m.entry.steps)
		}
	}
	p.do(1, &command.LinkEnd{Conn: p.id, Link: 1, Closed: true})
	p.allow(2, 3)
	b.wantDispatched("2:0", "2:x", "2:x")
}

// An exclusive queue delivers to one consumer. The others take over in the order in which they attached, once
// nothing is in flight (C11).
func TestExclusive(t *testing.T) {
	b := newBroker(t)
	b.policy("q", number(command.Exclusive, 1))
	first, p := b.connect(2, "first"), b.connectGo(1, "p", 1, 1)
	first.receiver(1, "q", 2)
	p.receiver(2, "q", 100)
	p.receiver(3, "q", 100)
	p.send("q", "a", "b", "c", "d")
	b.wantDispatched("1:a", "1:b")
	b.do(2, &command.ConnEnd{Conn: first.id, Cause: command.EndReset})
	b.wantDispatched("2:a", "2:b", "2:c", "2:d")
	d := b.refOf("d")
	p.do(1, &command.LinkEnd{Conn: p.id, Link: 2, Closed: true, Enlisted: []command.DeliveryRef{d}})
	b.wantDispatched()
	p.send("q", "e")
	b.wantDispatched()
	id := p.session(command.SessionOpen{Nonce: [16]byte{1}})
	p.rollback(command.Rollback{Tx: command.NewTxID(id, 1), Settles: []command.TxSettle{
		{Link: 2, Ref: d, Disposition: command.Disposition{Outcome: command.Accepted}},
	}})
	b.wantDispatched("3:a", "3:b", "3:c", "3:d", "3:e")
	p.receiver(4, "q", 100)
	b.policy("q", number(command.Exclusive, 0))
	p.send("q", "f", "g")
	b.wantDispatched("4:f", "3:g")
}

// A message that a shared subscription has consumed out of order is not delivered again, although an earlier
// message still waits and other subscriptions still have it.
func TestGroupsOfATopicOvertakeEachOther(t *testing.T) {
	b := newBroker(t)
	p := b.connect(1, "p")
	shared := func(s *command.Subscription) { s.Shared = true }
	p.subscribed(1, "t", "s", shared)
	p.subscribed(2, "t", "s", shared)
	p.subscribed(3, "t", "other", nil)
	p.allow(1, 1)
	p.allow(2, 9)
	p.post("t", "a/1", "a/2", "b/1", "b/2")
	b.wantDispatched("1:1", "2:1", "2:2")
	all := b.kind(command.EffectDeliver)
	p.settle(2, command.Accepted, all[1].Ref, all[2].Ref)
	p.allow(1, 9)
	b.wantDispatched("1:2")
	p.do(1, &command.LinkEnd{Conn: p.id, Link: 1, Closed: true})
	b.wantDispatched("2:1", "2:2")
}

func TestSharingConsumerWaitsForAGroupThatAnEarlierConsumerHasPrepared(t *testing.T) {
	b := newBroker(t)
	p := b.connect(1, "p")
	opened := p.attach(&command.LinkOpen{
		Link: 1, Address: "t", Routing: command.Multicast, Create: true,
		Subscription: command.Subscription{Name: "s", Durable: true},
	}, 1)
	first, second := string(grouped("g", false, []byte("1"))), string(grouped("g", false, []byte("2")))
	p.send("t", first, second)
	settles := []command.TxSettle{
		{Link: 1, Ref: b.refs()[0], Settled: true, Disposition: command.Disposition{Outcome: command.Accepted}},
	}
	b.do(1, &command.Prepare{Commit: command.Commit{Conn: p.id, Operations: -1, Settles: settles}, XID: "x"})
	b.do(1, &command.LinkEnd{Conn: p.id, Link: 1, Closed: true})

	p.attach(&command.LinkOpen{
		Link: 2, Address: "t", SubscriptionID: opened.SubscriptionID, Subscription: command.Subscription{Existing: true},
	}, 2)
	b.wantDelivered()
	b.do(1, &command.Branch{Conn: p.id, Action: command.BranchRollback, XID: "x"})
	b.wantDelivered(first+"/1+", second+"/0")
}

func TestConsumerThatWaitsForAForgottenGroupGetsIt(t *testing.T) {
	b := newBroker(t)
	b.m.backlog.maxGroups = 1
	p := b.connect(1, "p")
	p.attach(&command.LinkOpen{Link: 1, Address: "q", Create: true, Filter: colours(t, 1)}, 5)
	p.attach(&command.LinkOpen{Link: 2, Address: "q", Filter: colours(t, 2)}, 2)
	message := func(group string, colour int) string { return string(grouped(group, false, coloured("m", colour))) }
	p.send("q", message("old", 2))
	p.settle(2, command.Accepted, b.refs()...)
	p.send("q", message("old", 1))
	b.wantDelivered()

	p.send("q", message("new", 2)) // it takes the last credit of link 2, and the place of the old group
	b.wantDelivered(message("new", 2)+"/0", message("old", 1)+"/0")
}

func TestGroupThatClosesAndReopensInOneEntryGivesARestartedNodeTheSameDigest(t *testing.T) {
	b := newBroker(t)
	p := b.connect(1, "p")
	p.receiver(1, "q", 2)
	p.send("q", string(grouped("g", false, []byte("first"))), string(grouped("g", true, []byte("last"))))
	held := b.refs()
	p.attach(&command.LinkOpen{Link: 2, Address: "q", Filter: colours(t, 1)}, 5)
	again, other := grouped("g", false, coloured("m", 1)), withPriority(grouped("h", false, coloured("m", 1)), 9)
	p.send("q", string(again))

	b.do(1, // the twin compares the digests
		&command.Settle{Conn: p.id, Link: 1, Refs: held, Disposition: command.Disposition{Outcome: command.Accepted}},
		&command.Send{Conn: p.id, Link: 99, Address: "q", Message: other})
	b.wantDelivered(string(other)+"/0", string(again)+"/0")
}
