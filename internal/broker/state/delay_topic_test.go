package state

import (
	"fmt"
	"slices"
	"testing"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/message/forward"
)

// subscribeMany gives the topic t that many durable subscriptions, whose links have the numbers from 1 on.
func (p *peer) subscribeMany(n, credit uint32) {
	p.Helper()
	for number := range n {
		p.attach(&command.LinkOpen{
			Link: number + 1, Address: "t", Create: true, Routing: command.Multicast,
			Subscription: command.Subscription{Durable: true, Name: fmt.Sprint(number)},
		}, credit)
	}
}

// delayedFor returns n messages that are delayed for that many ms.
func delayedFor(ms int64, n int) []string {
	return slices.Repeat([]string{string(withDelay(section(0x77, text8("late")...), forward.DeliveryDelay, ms))}, n)
}

func (b *testBroker) wantDelayed(topic string, n uint64) {
	b.Helper()
	if q, _ := b.m.Queue(topic); q.Delayed != n {
		b.Fatalf("%s has %d delayed messages, want %d", topic, q.Delayed, n)
	}
}

func TestDelayedMessageWritesNothingForSubscriptionsThatDoNotRead(t *testing.T) {
	writes := func(subscriptions uint32) int {
		b := newBroker(t)
		p := b.connect(1, "p")
		p.subscribeMany(subscriptions, 0)
		p.send("t", delayedFor(1000, 3)...)
		n := len(b.disk.log)
		b.wantDelayed("t", 3*uint64(subscriptions))
		b.tick(1000)
		n += len(b.disk.log)
		b.wantDelayed("t", 0)
		p.allow(subscriptions, 5)
		if got := b.delivered(); len(got) != 3 {
			t.Fatalf("delivered %q", got)
		}
		return n
	}
	if few, many := writes(2), writes(20); few != many {
		t.Errorf("%d writes for 2 subscriptions, and %d for 20", few, many)
	}
}

func TestDelayedMessagesReachConsumersOverSeveralEntries(t *testing.T) {
	const subscriptions, messages, steps = 8, 10, 16
	b := newBroker(t)
	b.m.LimitSteps(steps)
	p := b.connect(1, "p")
	p.subscribeMany(subscriptions, 100)
	b.all = nil
	p.send("t", append(delayedFor(1000, messages), "at once")...)
	if n := b.m.deliveries.records.Len(); n > steps {
		t.Errorf("an entry of %d steps has made %d deliveries", steps, n)
	}
	b.wantDelayed("t", subscriptions*messages)
	received := func() int {
		return len(slices.DeleteFunc(slices.Clone(b.all), func(e command.Effect) bool {
			return e.Kind != command.EffectDeliver
		}))
	}
	b.tick(999)
	if n := received(); n != subscriptions {
		t.Errorf("%d deliveries before the time, want %d", n, subscriptions)
	}
	b.tick(1)
	if n := received(); n != subscriptions*(messages+1) {
		t.Errorf("%d deliveries in all, want %d", n, subscriptions*(messages+1))
	}
}

func TestUnreadDelayedMessagesHaveNoAge(t *testing.T) {
	b := newBroker(t)
	p := b.connect(1, "p")
	p.subscribeMany(1, 0)
	wantAge := func(seconds uint64) {
		t.Helper()
		w, _ := b.m.Watch("t", b.wall)
		if s := b.m.Subscriptions(b.wall)[0]; w.Waiting != seconds || s.Waiting != seconds {
			t.Fatalf("the topic's age is %d s and the subscription's %d s, want %d", w.Waiting, s.Waiting, seconds)
		}
	}
	p.send("t", delayedFor(60_000, 3*chunkSize)...)
	b.tick(20_000)
	wantAge(0)
	p.send("t", "at once")
	b.tick(10_000)
	wantAge(10)
	b.tick(30_000)
	wantAge(60)
}

func TestDelayedMessagesOfBothLevelsArriveInOrderAfterAnUpgrade(t *testing.T) {
	b := newBrokerAt(t, command.DelaysStayUnread.Level()-1)
	p := b.connect(1, "p")
	p.subscribeMany(2, 0)
	p.send("t", delayedFor(1000, 2)...)
	b.finalize()
	p.send("t", delayedFor(1000, 2)...)
	p.allow(1, 10)
	b.wantDelivered()
	b.wantDelayed("t", 8)
	wantAll := func() {
		t.Helper()
		want := []command.DeliveryRef{{Message: 1}, {Message: 2}, {Message: 3}, {Message: 4}}
		same := func(a, b command.DeliveryRef) bool { return a.Message == b.Message }
		if got := b.refs(); !slices.EqualFunc(got, want, same) {
			t.Fatalf("delivered %v", got)
		}
	}
	b.tick(1000)
	wantAll()
	p.allow(2, 10)
	wantAll()
}

func TestOneMessageComesDueAndExpiresOverSeveralEntries(t *testing.T) {
	const subscriptions, steps = 30, 4
	b := newBroker(t)
	p := b.connect(1, "p")
	p.subscribeMany(subscriptions, 1)
	p.send("t", delayedFor(1000, 1)...)
	b.wantDelayed("t", subscriptions)
	b.m.LimitSteps(steps)
	// wantTurns applies entries at a later time, until left has come down to 0 by at most one turn in each.
	wantTurns := func(ms int64, left func() uint64) {
		t.Helper()
		b.wall += ms
		b.uptime += ms
		for before := left(); before > 0; before = left() {
			b.do(1, &command.QueueCreate{Name: "other"})
			if done := before - left(); done == 0 || done > steps {
				t.Fatalf("an entry of %d steps has served %d of %d subscriptions", steps, done, before)
			}
		}
	}
	wantTurns(1000, func() uint64 {
		q, _ := b.m.Queue("t")
		return q.Delayed
	})
	b.m.LimitSteps(maxSteps)
	b.tick(0)
	b.policy("t", number(command.DefaultTTL, 1000))
	p.send("t", "finds no credit")
	b.m.LimitSteps(steps)
	wantTurns(1000, func() uint64 { return subscriptions - b.m.Counters().ExpiredMessages })
}

func TestSubscriberThatFindsExpiredMessagesLeavesTheOthersToTheTimers(t *testing.T) {
	const subscriptions, messages, steps = 30, 20, 8
	b := newBroker(t)
	p := b.connect(1, "p")
	p.subscribeMany(subscriptions, 0)
	b.policy("t", number(command.DefaultTTL, 1000))
	p.send("t", slices.Repeat([]string{"expires"}, messages)...)
	b.m.LimitSteps(steps)
	b.wall += 1000
	b.uptime += 1000
	p.allow(subscriptions, 10)
	if n := b.m.Counters().ExpiredMessages; n > 3*steps {
		t.Errorf("an entry of %d steps has expired %d messages", steps, n)
	}
	b.m.LimitSteps(maxSteps)
	b.tick(0)
	if n, got := b.m.Counters().ExpiredMessages, b.delivered(); n != subscriptions*messages || len(got) != 0 {
		t.Errorf("%d messages have expired, and %q were delivered", n, got)
	}
}
