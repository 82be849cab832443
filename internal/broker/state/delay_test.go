package state

import (
	"fmt"
	"testing"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/message/forward"
)

// A delayed message is not delivered until it is due, and then waits at its original position. Its TTL keeps
// running, and a purge removes it too.
func TestDelay(t *testing.T) {
	b := newBroker(t)
	p := b.connect(1, "p")
	put := func(body string, delay int64, ttl uint32) {
		m := section(0x77, text8(body)...)
		if delay > 0 {
			m = withDelay(m, forward.DeliveryDelay, delay)
		}
		if ttl > 0 {
			m = withTTL(m, 4, ttl)
		}
		p.send("q", string(m))
	}
	b.do(1, &command.QueueCreate{Name: "q"})
	b.policy("q", text(command.ExpiryAddress, "expired")) // otherwise 3 is refused
	put("0", 1000, 0)
	put("1", 0, 0)
	put("2", 500, 0)
	put("3", 1000, 900) // expires before it is due
	put("4", 0, 0)
	p.send("q", string(withDelay(section(0x77, text8("5")...), forward.DeliveryTime, b.m.cluster.wall.now+1000)))
	// This one is already due.
	p.send("q", string(withDelay(section(0x77, text8("6")...), forward.DeliveryTime, b.m.cluster.wall.now)))
	if q, _ := b.m.Queue("q"); q.Depth != 7 || q.Delayed != 4 {
		t.Fatalf("%+v", q)
	}
	// A browser sees only deliverable messages, while an export sees all.
	if list, _, _, _, _ := b.m.Browse(nil, "q", 0, 0, 100, nil); len(list) != 7 {
		t.Errorf("%d messages to export", len(list))
	}
	if texts, _, _ := b.sliceAll(command.Browse{Queue: "q", Limit: 100}); len(texts) != 3 {
		t.Errorf("%d messages to browse", len(texts))
	}
	p.receiver(1, "q", 2)
	want := func(texts ...string) {
		t.Helper()
		var got []string
		for _, e := range b.kind(command.EffectDeliver) {
			body := b.body(e)
			got = append(got, body[len(body)-1:])
		}
		if fmt.Sprint(got) != fmt.Sprint(texts) {
			t.Fatalf("delivered %q, want %q", got, texts)
		}
	}
	want("1", "4")
	if due := b.m.Next().Wall; due != b.m.cluster.wall.now+500 {
		t.Errorf("the next entry is wanted in %d ms", due-b.m.cluster.wall.now)
	}
	b.tick(500)
	p.allow(1, 1)
	want("2") // before 6, which arrived later
	b.tick(499)
	p.allow(1, 1)
	want("6")
	b.tick(1)
	if q, _ := b.m.Queue("q"); q.Delayed != 0 || b.m.Counters().ExpiredMessages != 1 {
		t.Errorf("%+v, %d expired", q, b.m.Counters().ExpiredMessages)
	}
	p.allow(1, 5)
	want("0", "5")

	put("7", 1000, 0)
	p.do(1, &command.QueuePurge{Conn: p.id, Name: "q"})
	if e := b.one(command.EffectQueue); removedBy(e) != 1 {
		t.Errorf("the purge took %d", removedBy(e))
	}
	put("8", 1000, 0)
	b.tick(1000)
	want("8")
}

// A topic's delayed message goes to the matching subscriptions that existed when it was sent, and not to later
// ones.
func TestDelayOfATopic(t *testing.T) {
	b := newBroker(t)
	p := b.connect(1, "p")
	open := func(number uint32, filter []byte) {
		p.attach(&command.LinkOpen{
			Link: number, Address: "t", Create: true, Routing: command.Multicast, Filter: filter,
			Subscription: command.Subscription{Durable: true, Name: fmt.Sprint(number)},
		}, 5)
	}
	open(1, nil)
	open(2, parsed(t, "colour = 1"))
	open(3, parsed(t, "colour = 2"))
	p.send("t", string(withDelay(coloured("late", 1), forward.DeliveryDelay, 1000)), string(coloured("at once", 1)))
	open(4, nil)
	links := func(want ...uint32) {
		t.Helper()
		var got []uint32
		for _, e := range b.kind(command.EffectDeliver) {
			got = append(got, e.Link)
		}
		if fmt.Sprint(got) != fmt.Sprint(want) {
			t.Fatalf("delivered to %d, want %d", got, want)
		}
	}
	b.tick(999)
	links()
	b.tick(1)
	links(1, 2)
	if q, _ := b.m.Queue("t"); q.Depth != 2 {
		t.Errorf("%+v", q)
	}
}

// A link with a selector skips a delayed message, and gets it once it is due, even if it has scanned past it.
func TestDelayAndSelectors(t *testing.T) {
	b := newBroker(t)
	p := b.connect(1, "p")
	p.attach(&command.LinkOpen{Link: 1, Address: "q", Create: true, Filter: parsed(t, "colour = 1")}, 5)
	p.send("q", string(withDelay(coloured("late", 1), forward.DeliveryDelay, 1000)),
		string(withDelay(coloured("not for it", 2), forward.DeliveryDelay, 1000)))
	if got := b.delivered(); len(got) != 0 {
		t.Fatalf("delivered %q", got)
	}
	p.send("q", string(coloured("now", 1)))
	if got := b.delivered(); len(got) != 1 {
		t.Fatalf("delivered %q", got)
	}
	p.attach(&command.LinkOpen{Link: 2, Address: "q", Filter: parsed(t, "colour = 2")}, 5)
	b.tick(1000)
	if got := b.delivered(); len(got) != 2 {
		t.Fatalf("delivered %q", got)
	}
}
