package state

import (
	"encoding/binary"
	"fmt"
	"testing"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state/keys"
)

// A waiting message is removed and counted when it expires. A held one can still be settled, and expires if it
// is returned. A TTL counts from the message's arrival.
func TestExpiry(t *testing.T) {
	b := newBroker(t)
	p := b.connect(1, "p")
	put := func(ttl uint32, body string) {
		m := section(0x77, text8(body)...)
		if ttl > 0 {
			m = withTTL(m, 4, ttl)
		}
		p.send("q", string(m))
	}
	b.do(1, &command.QueueCreate{Name: "q"})
	absolute := append([]byte{0xc0, 18, 9, 0x40, 0x40, 0x40, 0x40, 0x40, 0x40, 0x40, 0x40, 0x83},
		binary.BigEndian.AppendUint64(nil, uint64(b.m.cluster.wall.now+1500))...)
	for i, ttl := range []uint32{2000, 1000, 0, 1000, 1000} {
		put(ttl, fmt.Sprint(i))
	}
	p.send("q", string(append(section(sectionProperties, absolute...), section(0x77, text8("absolute")...)...)))
	b.wantDepth("q", 6, 0)
	p.receiver(1, "q", 2)
	if got := len(b.delivered()); got != 2 { // 0 and 1
		t.Fatalf("%d were delivered", got)
	}
	refs := b.refs()
	b.tick(999)
	b.wantDepth("q", 6, 2)
	if due := b.m.Next().Wall; due != b.m.cluster.wall.now+1 {
		t.Errorf("the next entry is wanted in %d ms", due-b.m.cluster.wall.now)
	}
	b.tick(1) // 3 and 4
	b.wantDepth("q", 4, 2)
	p.settle(1, command.Released, refs[1])
	b.wantDepth("q", 3, 1)
	b.tick(500)
	b.wantDepth("q", 2, 1)
	b.tick(5000)
	p.settle(1, command.Accepted, refs[0])
	b.wantDepth("q", 1, 0)
	if got := b.m.Counters().ExpiredMessages; got != 4 {
		t.Errorf("%d are counted", got)
	}
	p.allow(1, 5)
	if got := b.delivered(); len(got) != 1 {
		t.Errorf("left are %q", got)
	}
	if b.m.store.timers.Len() != 0 {
		t.Errorf("%d timers are left", b.m.store.timers.Len())
	}
}

// Many messages that expire at once take several entries to remove, and none of them is delivered in the
// meantime.
func TestExpiryManyAtOnce(t *testing.T) {
	b := newBroker(t)
	b.noTwin = true
	b.m.entry.maxSteps, b.m.entry.minSteps = 40, 20
	p := b.connect(1, "p")
	b.do(1, &command.QueueCreate{Name: "q"})
	b.do(1, &command.QueueCreate{Name: "other"})
	for i := range 200 {
		p.send("q", string(withTTL(section(0x77, text8(fmt.Sprint(i))...), 4, 1000)))
	}
	b.wall += 1000 // all expire, but the next entries are not ticks
	p.send("other", "small work")
	if gone := 201 - b.m.store.messages.Len(); gone == 0 || gone > b.m.entry.minSteps/2 { // ticks do most of the work
		t.Fatalf("%d expired in an entry that others wait for", gone)
	}
	p.receiver(1, "q", 100)
	if b.m.store.messages.Len() == 1 {
		t.Fatal("all have expired within an entry")
	}
	if got := b.delivered(); len(got) != 0 {
		t.Fatalf("expired messages were delivered: %q", got)
	}
	for i := 0; b.m.store.messages.Len() > 1; i++ {
		if i > 20 {
			t.Fatalf("%d are left", b.m.store.messages.Len())
		}
		b.system(&command.Tick{})
	}
}

// A topic's message expires in the subscriptions where it waits, while a link that holds it can still settle
// it.
func TestExpiryOfATopic(t *testing.T) {
	b := newBroker(t)
	p := b.connect(1, "p")
	durable := func(number uint32, name string, credit uint32) {
		p.attach(&command.LinkOpen{
			Link: number, Address: "t", Create: true, Routing: command.Multicast, Subscription: command.Subscription{Durable: true, Name: name},
		}, credit)
	}
	durable(1, "holds", 1)
	durable(2, "waits", 0)
	durable(3, "lags", 0)
	send := func(body string, ttl uint32) { p.send("t", string(withTTL(section(0x77, text8(body)...), 4, ttl))) }
	send("a", 1000)
	ref := b.refs()[0]
	send("b", 9000)
	b.tick(1000)
	if q, _ := b.m.Queue("t"); q.Depth != 2 || b.m.Counters().ExpiredMessages != 2 {
		t.Errorf("%+v, %d expired", q, b.m.Counters().ExpiredMessages)
	}
	p.allow(2, 5)
	if got := b.delivered(); len(got) != 1 {
		t.Fatalf("the waiting subscription got %q", got)
	}
	p.settle(1, command.Released, ref)
	if q, _ := b.m.Queue("t"); q.Depth != 1 || b.m.Counters().ExpiredMessages != 3 {
		t.Errorf("%+v, %d expired", q, b.m.Counters().ExpiredMessages)
	}
	p.allow(3, 5)
	if got := b.delivered(); len(got) != 1 {
		t.Errorf("the lagging subscription got %q", got)
	}
	b.tick(9000)
	if a := b.m.addresses.byName["t"]; a.skipMarkers != 0 {
		t.Errorf("%d marks are left", a.skipMarkers)
	}
}

// The dead letters of two subscriptions share their body with each other, and with the message that a third one
// still has.
func TestCheckBodiesOfATopic(t *testing.T) {
	b := newBroker(t)
	p := b.connect(1, "p")
	for n := range uint32(3) {
		p.attach(&command.LinkOpen{
			Link: n + 1, Address: "t", Create: true, Routing: command.Multicast, Subscription: command.Subscription{Durable: true, Name: fmt.Sprint(n)},
		}, 5)
	}
	p.send("t", "a")
	check := func(what string) {
		t.Helper()
		b.tick(0)
		if r, err := CheckBodies(testGroup, b.disk); err != nil || len(r.Wrong) > 0 || r.Orphans > 0 {
			t.Fatalf("%s: %+v, %v", what, r, err)
		}
	}
	ref := b.refs()[0]
	for n := range uint32(3) {
		p.settle(n+1, command.Rejected, ref)
		check(fmt.Sprint(n+1, " dead letters"))
	}
	p.receiver(9, "DLQ.t", 5)
	for i, ref := range b.refs() {
		p.settle(9, command.Accepted, ref)
		check(fmt.Sprint(i+1, " of them consumed"))
	}
	b.wantStored()
	b.wantNoKeys(keys.Body)
}
