package state

import (
	"fmt"
	"strings"
	"testing"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state/keys"
	"github.com/oncemq/oncemq/internal/message/forward"
	"github.com/oncemq/oncemq/internal/testing/testkit"
)

func TestSendDeliverAccept(t *testing.T) {
	b := newBroker(t)
	p := b.connect(1, "p")
	c := b.connect(2, "c")
	c.receiver(1, "orders", 2)
	p.send("orders", "a", "b", "c")
	b.wantDelivered("a/0", "b/0")
	b.wantDepth("orders", 3, 2)
	refs := b.refs()
	c.settle(1, command.Accepted, refs[0])
	b.wantDelivered()
	c.allow(1, 1)
	b.wantDelivered("c/0")
	c.settle(1, command.Accepted, append(refs[1:], b.refs()...)...)
	b.wantDepth("orders", 0, 0)
	// No key of a message or a delivery is left.
	b.wantNoKeys(keys.Message, keys.Body, keys.Delivery)
}

func TestMessagePurgedInItsOwnEntryWritesNoKeys(t *testing.T) {
	b := newBroker(t)
	p := b.connect(1, "p")
	p.receiver(1, "q", 0)
	p.send("q", "a")
	p.allow(1, 5)
	ref := b.refs()[0]
	p.do(1, &command.Send{Conn: p.id, Link: 9, Address: "q", Message: []byte("b")}, &command.QueuePurge{Conn: p.id, Name: "q"},
		&command.Settle{Conn: p.id, Link: 1, Disposition: command.Disposition{Outcome: command.Accepted}, Refs: []command.DeliveryRef{ref}})
	for _, op := range b.disk.log {
		if strings.HasPrefix(op, "put 000330") || strings.HasPrefix(op, "put 000380") {
			t.Fatalf("a record or body of the purged message was written: %s", op)
		}
	}
	b.wantDepth("q", 0, 0)
}

// A returned message goes back to its original position, ahead of all later ones (C11).
func TestReturnedMessagesKeepTheirPosition(t *testing.T) {
	b := newBroker(t)
	p := b.connect(1, "p")
	p.receiver(1, "q", 0)
	p.send("q", "a", "b", "c", "d")
	p.allow(1, 3)
	b.wantDelivered("a/0", "b/0", "c/0")
	refs := b.refs()
	p.settle(1, command.Released, refs[2], refs[0])
	p.allow(1, 4)
	b.wantDelivered("a/0+", "c/0+", "d/0")
}

func TestRoundRobin(t *testing.T) {
	b := newBroker(t)
	p := b.connect(1, "p")
	for n := uint32(1); n <= 3; n++ {
		p.receiver(n, "q", 2)
	}
	p.send("q", "a", "b", "c", "d", "e", "f", "g")
	var links string
	for _, e := range b.kind(command.EffectDeliver) {
		links += fmt.Sprint(e.Link)
	}
	if links != "123123" {
		t.Fatalf("links %s", links)
	}
}

// The last delivery may exceed the remaining byte credit.
func TestByteCredit(t *testing.T) {
	b := newBroker(t)
	p := b.connect(1, "p")
	p.receiver(1, "q", 0)
	p.send("q", "aaaa", "bbbb", "cccc")
	p.do(1, &command.Allow{Conn: p.id, Link: 1, Messages: 10, Bytes: 5})
	b.wantDelivered("aaaa/0", "bbbb/0")
}

// Each disposition has its own effect on delivery-count and first-acquirer (C8).
func TestDispositionsSetCountAndFirstAcquirer(t *testing.T) {
	for _, c := range []struct {
		name string
		d    command.Disposition
		want string
	}{
		{"released", command.Disposition{Outcome: command.Released}, "m/0+"},
		{"modified", command.Disposition{Outcome: command.Modified}, "m/0+"},
		{"modified failed", command.Disposition{Outcome: command.Modified, Failed: true}, "m/1+"},
	} {
		t.Run(c.name, func(t *testing.T) {
			b := newBroker(t)
			p := b.connect(1, "p")
			p.receiver(1, "q", 2)
			p.send("q", "m")
			p.do(1, &command.Settle{Conn: p.id, Link: 1, Disposition: c.d, Refs: b.refs()})
			b.wantDelivered(c.want)
		})
	}
}

// A message that is rejected or fails too often moves to the dead-letter queue, with annotations that give the
// reason (C13).
func TestRejectedAndFailedMessagesAreDeadLettered(t *testing.T) {
	b := newBroker(t)
	p := b.connect(1, "p")
	p.policy("q", tenFailures)
	p.receiver(1, "q", 100)
	p.send("q", "bad")
	for i := range 10 {
		refs := b.refs()
		if len(refs) != 1 {
			t.Fatalf("round %d: %d deliveries", i, len(refs))
		}
		p.do(1, &command.Settle{Conn: p.id, Link: 1, Disposition: command.Disposition{Outcome: command.Modified, Failed: true}, Refs: refs})
	}
	b.wantDepth("q", 0, 0)
	b.wantDepth("DLQ.q", 1, 0)
	p.send("q", "worse")
	p.do(1, &command.Settle{Conn: p.id, Link: 1, Disposition: command.Disposition{Outcome: command.Rejected, Reason: "no such order"}, Refs: b.refs()})
	b.wantDepth("DLQ.q", 2, 0)
	p.receiver(2, "DLQ.q", 10)
	b.wantDelivered("bad/0+", "worse/0+")
	for i, want := range []string{"max-failures", "no such order"} {
		e := b.kind(command.EffectDeliver)[i]
		keys := symbolKeys(e.Overlay)
		if len(keys) != 4 || !keys[forward.DeathAnnotation] || !keys[forward.OriginalQueue] {
			t.Fatalf("overlay %q", e.Overlay)
		} else if overlay := string(e.Overlay); !strings.Contains(overlay, want) || !strings.Contains(overlay, "q") {
			t.Fatalf("overlay %q doesn't say %q", overlay, want)
		}
	}
	// The dead letters' bodies outlive their original queue, until the dead letters are consumed.
	refs := b.refs()
	p.do(1, &command.QueueDelete{Conn: p.id, Name: "q"})
	b.tick(0)
	p.settle(2, command.Released, refs...)
	b.wantDelivered("bad/0+", "worse/0+")
	p.settle(2, command.Accepted, b.refs()...)
	for k := range b.disk.kv {
		if k[2] >= keys.Message {
			t.Fatalf("key %x is left", k)
		}
	}
	if n := b.m.Counters().DeadLettered; n != 2 {
		t.Fatalf("%d dead letters counted", n)
	}
}

// A dead-letter queue keeps a message that is rejected there, and does not deliver it to the same link again.
func TestDeadLetterQueueKeepsItsOwn(t *testing.T) {
	b := newBroker(t)
	p := b.connect(1, "p")
	p.receiver(1, "DLQ.q", 5)
	p.send("DLQ.q", "bad", "good")
	p.settle(1, command.Rejected, b.refs()[0])
	b.wantDelivered()
	b.wantDepth("DLQ.q", 2, 1)
	p.receiver(2, "DLQ.q", 5)
	b.wantDelivered("bad/1+")
	if _, ok := b.m.Queue("DLQ.DLQ.q"); ok {
		t.Fatal("a dead-letter queue of a dead-letter queue")
	}
}

// A link that marks a message undeliverable-here does not get it again. If all live links have done so, the
// message waits at its position for a new link. An exclusion ends with its link.
func TestUndeliverableHere(t *testing.T) {
	b := newBroker(t)
	p := b.connect(1, "p")
	p.receiver(1, "q", 5)
	p.receiver(2, "q", 0)
	here := command.Disposition{Outcome: command.Modified, UndeliverableHere: true}
	p.send("q", "a", "b")
	refs := b.refs()
	p.do(1, &command.Settle{Conn: p.id, Link: 1, Disposition: here, Refs: refs[:1]})
	b.wantDelivered()
	p.allow(2, 1)
	b.wantDelivered("a/0+")
	p.do(1, &command.Settle{Conn: p.id, Link: 2, Disposition: here, Refs: b.refs()})
	b.wantDelivered()
	b.wantDepth("q", 2, 1)
	p.do(1, &command.Settle{Conn: p.id, Link: 1, Disposition: here, Refs: refs[1:]})
	b.wantDelivered()
	b.wantDepth("q", 2, 0)
	p.receiver(3, "q", 1) // a new link gets them in queue order (C11)
	b.wantDelivered("a/0+")
	p.allow(2, 1)
	b.wantDelivered("b/0+")
	p.settle(2, command.Released, b.refs()...)
	b.wantDelivered()
	p.do(1, &command.LinkEnd{Conn: p.id, Link: 3, Closed: true})
	// a still excludes links 1 and 2, and b excludes link 1
	b.wantDelivered()
	p.do(1, &command.LinkEnd{Conn: p.id, Link: 1, Closed: true}) // its exclusions end
	p.receiver(4, "q", 5)
	b.wantDelivered("a/0+", "b/0+")
	if n := b.m.Counters().DeadLettered; n != 0 {
		t.Fatalf("%d dead letters", n)
	}
}

// The exclusions of links that ended while another link held the message no longer count. Only nine live links
// make it a dead letter.
func TestExclusionsOfEndedLinks(t *testing.T) {
	b := newBroker(t)
	p := b.connect(1, "p")
	here := command.Disposition{Outcome: command.Modified, UndeliverableHere: true}
	p.receiver(1, "q", 1)
	p.send("q", "a")
	for n := uint32(1); n <= 10; n++ {
		refs := b.refs()
		p.do(1, &command.Settle{Conn: p.id, Link: n, Disposition: here, Refs: refs})
		p.receiver(n+1, "q", 1)
		b.wantDelivered("a/0+")
		refs = b.refs()
		p.do(1, &command.LinkEnd{Conn: p.id, Link: n, Closed: true})
		b.effects = append(b.effects[:0], command.Effect{Kind: command.EffectDeliver, Ref: refs[0]})
	}
	b.wantDepth("q", 1, 1)
	for n := uint32(11); n <= 19; n++ {
		p.do(1, &command.Settle{Conn: p.id, Link: n, Disposition: here, Refs: b.refs()})
		if n < 19 {
			p.receiver(n+1, "q", 1)
		}
	}
	b.wantDepth("q", 0, 0)
	b.wantDepth("DLQ.q", 1, 0)
}

// The same applies if eight links end while the ninth holds the message.
func TestExclusionsOfManyEndedLinks(t *testing.T) {
	b := newBroker(t)
	p := b.connect(1, "p")
	here := command.Disposition{Outcome: command.Modified, UndeliverableHere: true}
	p.receiver(1, "q", 1)
	p.send("q", "a")
	for n := uint32(1); n <= maxExcluded; n++ {
		p.do(1, &command.Settle{Conn: p.id, Link: n, Disposition: here, Refs: b.refs()})
		p.receiver(n+1, "q", 1)
	}
	refs := b.refs()
	for n := uint32(1); n <= maxExcluded; n++ {
		p.do(1, &command.LinkEnd{Conn: p.id, Link: n, Closed: true})
	}
	p.do(1, &command.Settle{Conn: p.id, Link: maxExcluded + 1, Disposition: here, Refs: refs})
	b.wantDepth("q", 1, 0)
	b.wantDepth("DLQ.q", 0, 0)
}

// A consumer that refuses everything cannot make a queue expensive. Once 1,000 messages exclude links, further
// ones are dead-lettered.
func TestManyUndeliverable(t *testing.T) {
	b := newBroker(t)
	b.noTwin = true
	p := b.connect(1, "p")
	p.receiver(1, "q", 3000)
	for range 1500 {
		p.send("q", "a")
		p.do(1, &command.Settle{Conn: p.id, Link: 1, Disposition: command.Disposition{Outcome: command.Modified, UndeliverableHere: true}, Refs: b.refs()})
		b.wantDelivered()
	}
	b.wantDepth("q", maxRestricted, 0)
	b.wantDepth("DLQ.q", 1500-maxRestricted, 0)
}

// The cost of a deletion depends on the messages in the queue, not on how many it has ever had.
func TestDeletionCostDependsOnlyOnDepth(t *testing.T) {
	b := newBroker(t)
	b.noTwin = true
	p := b.connect(1, "p")
	p.receiver(1, "q", 100)
	p.send("q", "a", "b")
	q := b.m.addresses.byName["q"]
	for di := q.queue.links[0].first; di != 0; di = q.queue.links[0].first {
		b.m.dispatcher.consume(q.queue.links[0], di)
	}
	q.nextSeq[0], q.queue.priorities[0].cursor = 1<<40, 1<<40 // as if after a trillion messages
	b.m.addresses.markAddressPosition(q)
	p.send("q", "c", "d")
	p.do(1, &command.QueueDelete{Conn: p.id, Name: "q"})
	for i := 0; b.m.Next().Job; i++ {
		if i == 3 {
			t.Fatal("the deletion takes more than three entries")
		}
		b.system(&command.Tick{})
	}
	if len(b.m.addresses.byInc) != 0 || b.m.store.messages.Len() != 0 {
		t.Fatal("something is left")
	}
}

func TestModifiedAnnotations(t *testing.T) {
	b := newBroker(t)
	p := b.connect(1, "p")
	p.receiver(1, "q", 9)
	p.send("q", "m")
	annotate := func(k, v string) {
		m := wrapMap(appendText(appendSymbol(nil, k), v), 2)
		p.do(1, &command.Settle{
			Conn: p.id, Link: 1, Refs: b.refs(),
			Disposition: command.Disposition{Outcome: command.Modified, Annotations: m},
		})
	}
	annotate("a", "1")
	annotate("b", "2")
	annotate("a", "3")
	want := wrapMap(appendText(appendSymbol(appendText(appendSymbol(nil, "b"), "2"), "a"), "3"), 4)
	if e := b.one(command.EffectDeliver); string(e.Overlay) != string(want) {
		t.Fatalf("overlay %q, want %q", e.Overlay, want)
	}
}

func TestPurgeAndDelete(t *testing.T) {
	b := newBroker(t)
	p := b.connect(1, "p")
	p.receiver(1, "q", 2)
	p.send("q", "a", "b", "c", "d")
	refs := b.refs()
	p.settle(1, command.Released, refs[0])
	p.do(1, &command.QueuePurge{Conn: p.id, Request: 7, Name: "q"}) // removes a, c and d; b is held
	if e := b.one(command.EffectQueue); removedBy(e) != 3 || e.Request != 7 {
		t.Fatalf("%+v", e)
	}
	b.wantDepth("q", 1, 1)
	p.send("q", "e")
	p.settle(1, command.Released, refs[1])
	p.allow(1, 5)
	b.wantDelivered("b/0+", "e/0")
	refs = b.refs()
	b.do(2, &command.QueueDelete{Request: 8, Name: "q"})
	if e := b.one(command.EffectQueue); e.Node != 2 || e.Local != 0 || e.Request != 8 || removedBy(e) != 2 {
		t.Fatalf("%+v", e)
	}
	if e := b.one(command.EffectLinkEnded); e.Link != 1 || e.Refusal.Condition != command.CondDeleted {
		t.Fatalf("%+v", e)
	}
	p.do(1, &command.Settle{Conn: p.id, Link: 1, Request: 3, Disposition: command.Disposition{Outcome: command.Accepted}, Refs: refs})
	if e := b.one(command.EffectSettled); len(e.Refs) != 2 {
		t.Fatalf("%+v", e)
	}
	p.do(1, &command.Send{Conn: p.id, Link: 2, Target: 77, Message: []byte("late")})
	wantCondition(t, b.one(command.EffectSent), command.CondDeleted)
}

func TestQueueNames(t *testing.T) {
	b := newBroker(t)
	for name, ok := range map[string]bool{
		"a": true, "ä/ö.ü x": true, "": false, "$oncemq.tx": false, "a\x00": false, "a\u0085": false, "\xff": false,
		string(make([]byte, 300)): false,
	} {
		b.do(1, &command.QueueCreate{Name: name})
		if e := b.one(command.EffectQueue); e.Refusal == nil != ok {
			t.Errorf("%q: %+v", name, e.Refusal)
		}
	}
	b.do(1, &command.QueueCreate{Name: "a"})
	if e := b.one(command.EffectQueue); !e.Existed {
		t.Error("a isn't there")
	}
}

// No entry exceeds its budget of steps. The remaining work follows in later entries, and keeps the order.
func TestLargeWorkIsAJob(t *testing.T) {
	testkit.Slow(t)
	b := newBroker(t)
	b.noTwin = true
	p := b.connect(1, "p")
	c := b.connect(2, "c")
	c.receiver(1, "q", 0)
	const n = 25_000
	var cs []command.Command
	for i := range n {
		cs = append(cs, &command.Send{Conn: p.id, Link: 1, Address: "q", Message: []byte(fmt.Sprint(i))})
		if len(cs) == 5000 {
			b.do(1, cs...)
			cs = nil
		}
	}
	c.allow(1, n)
	got := len(b.kind(command.EffectDeliver))
	if got > maxSteps || !b.m.Next().Job {
		t.Fatalf("%d delivered at once", got)
	}
	b.tick(0)
	b.wantDepth("q", n, n)
	b.noTwin = false
	c.do(2, &command.ConnEnd{Conn: c.id, Cause: command.EndReset})
	if q, _ := b.m.Queue("q"); q.InFlight == 0 || !b.m.Next().Job {
		t.Fatal("all returned at once")
	}
	b.noTwin = true
	d := b.connect(3, "d")
	d.receiver(1, "q", 1)
	b.wantDelivered() // nothing is delivered while earlier messages are still returning (C11)
	b.tick(0)
	if e := b.all[len(b.all)-1]; e.Kind != command.EffectDeliver || b.body(e) != "0" || e.Count != 1 {
		t.Fatalf("%+v", e)
	}
	b.do(1, &command.QueuePurge{Name: "q"})
	if e := b.one(command.EffectQueue); removedBy(e) != n-1 {
		t.Fatalf("%+v", e)
	}
	b.wantDepth("q", 1, 1)
	if !b.m.Next().Job {
		t.Fatal("purged at once")
	}
	b.noTwin = false
	p.send("q", "later")
	d.allow(1, 1)
	b.wantDelivered("later/0")
	b.noTwin = true
	b.tick(0)
	b.do(1, &command.QueueDelete{Name: "q"})
	b.tick(0)
	if err := b.m.verify(); err != nil {
		t.Fatal(err)
	}
	if b.m.store.messages.Len() != 0 || b.m.deliveries.records.Len() != 0 || b.m.store.chunks.Len() != 0 {
		t.Fatal("memory is left")
	}
}

// A delayed message that arrives in the entry that deletes its queue counts against memory until the job drops
// it, also after a restart.
func TestDelayedMessageInADeletedQueueIsCounted(t *testing.T) {
	for _, routing := range []command.Routing{command.Anycast, command.Multicast} {
		b := newBroker(t)
		b.m.entry.maxSteps, b.m.entry.minSteps = 6, 4
		p := b.connect(1, "c")
		p.attach(&command.LinkOpen{Link: 1, Name: "r", Address: "q", Create: true, Routing: routing}, 0)
		var cs []command.Command
		for range 9 {
			cs = append(cs, &command.Send{
				Conn: p.id, Link: 99, Request: p.next(), Address: "q",
				Message: withDelay([]byte("m"), forward.DeliveryDelay, 1000),
			})
		}
		b.do(1, append(cs, &command.QueueDelete{Request: 1, Name: "q"})...)
		if n := b.m.store.messages.Len(); n == 0 {
			t.Fatal("the job was done at once")
		}
		b.tick(1)
	}
}

// An address that is created, deleted and created again within one entry gets a new incarnation.
func TestAddressRecreatedInOneEntryGetsANewIncarnation(t *testing.T) {
	b := newBroker(t)
	p := b.connect(1, "p")
	send := func() command.Command {
		return &command.Send{Conn: p.id, Link: 99, Request: p.next(), Address: "news", Routing: command.Multicast, Create: true, Message: []byte("m")}
	}
	p.do(1, send(), &command.QueueDelete{Conn: p.id, Name: "news"}, send())
	first := b.one(command.EffectQueue).Incarnation
	if second := b.m.addresses.byName["news"].inc; first == 0 || second == first {
		t.Fatalf("the incarnation that was deleted is %d, the next one %d", first, second)
	}
}
