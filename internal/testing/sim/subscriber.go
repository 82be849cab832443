package sim

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/oncemq/oncemq/internal/client"
	"github.com/oncemq/oncemq/internal/protocol/amqp"
)

// subscriber consumes from a subscription of a topic. It detaches and reattaches, moves to another node as a
// new process, and crashes and restarts. Sometimes it unsubscribes and subscribes again, which must start with
// an empty subscription. [checker.checkSubscriptions] checks what it received.
type subscriber struct {
	*goClient // the current incarnation of the process
	name      string
	sub       *subscription
	r         *client.Receiver
	snd       *client.Sender // it also publishes, and a no-local subscription must not deliver those messages
	session   client.SessionID
	attached  time.Duration // when r was created
	last      map[string]int
	open      int         // settlements and transactions that have no answer yet
	away      bool        // it has no receiver
	planned   bool        // its return is already scheduled
	number    int         // the number of transactions that it has begun
	has       cachedCheck // whether it has received all published messages
}

// resetGrace is how long the broker keeps the links of a client whose socket was reset.
const resetGrace = 5 * time.Second

// awayTime is the longest that a subscriber stays detached.
const awayTime = 2 * time.Second

func (w *workload) newSubscriber(name string, sub *subscription) *subscriber {
	x := &subscriber{name: name, sub: sub, last: map[string]int{}}
	x.start(w)
	x.watch()
	return x
}

// start starts an incarnation of the process.
func (x *subscriber) start(w *workload) {
	x.open = 0
	x.away = true
	x.planned = false
	x.r = nil
	x.snd = nil
	var g *goClient
	g = w.newGoClient(x.name, false, func() {
		if x.goClient == g {
			x.attach()
		}
	})
	x.goClient = g
}

// watch restarts the process after an injected fault has killed it.
func (x *subscriber) watch() {
	x.w.after(time.Second, func() {
		if x.a.dead && !x.planned {
			x.forget()
			x.later(func() { x.start(x.w) })
		}
		if !x.w.windingDown {
			x.watch()
		}
	})
}

// later schedules f, which brings the subscriber back, unless the run winds down first.
func (x *subscriber) later(f func()) {
	x.planned = true
	g := x.goClient
	x.w.after(x.w.between(0, awayTime), func() {
		if x.goClient == g && !x.w.windingDown {
			x.planned = false
			f()
		}
	})
}

// attachLater schedules a new attach in the same session.
func (x *subscriber) attachLater() {
	x.later(func() { x.a.run(func() { x.attach(); x.a.pump() }) })
}

func (x *subscriber) attach() {
	w, s := x.w, x.sub
	if s.asked == 0 {
		s.asked = w.nextMoment()
	}
	if s.shared {
		x.last = map[string]int{}
	}
	r := x.s.Receive(s.source([]int{1, 3, 50}[w.rng.IntN(3)]))
	x.r, x.away, x.open, x.session, x.attached = r, false, 0, x.s.ID(), w.now
	x.k.available[r] = func() {
		if x.r == r {
			x.take()
		}
	}
	x.k.then(&r.Attaching, func() {
		if r.Attaching.Err() == nil && s.confirmed == 0 {
			s.confirmed = w.nextMoment()
		}
	})
	x.take()
}

// take takes the next delivery, unless one is still being processed.
func (x *subscriber) take() {
	if x.open > 0 || x.away || x.left || x.r.Err() != nil || x.w.windingDown && !x.sub.stays {
		return
	}
	d, arrived := x.k.take(x.r)
	if d == nil {
		return
	}
	m := x.w.checker.published(x.a.name, x.sub, d.Payload)
	if m == nil {
		return
	}
	x.w.checker.checkFencing(x.a, m, m.queue, d.Attempt(), arrived)
	x.w.checker.inOrder(x.last, m, d.Attempt(), x.a.name)
	x.open++
	x.a.soon(0, x.thinkTime(), func() { x.settle(d, m) })
}

// settle accepts a delivery, in a transaction or outside one. Sometimes it releases the delivery instead.
func (x *subscriber) settle(d *client.Delivery, m *message) {
	if x.ended() {
		return
	}
	w, g := x.w, x.goClient
	w.ops++
	if !w.windingDown && w.chance(20) {
		x.transact(d, m)
		return
	}
	h := &consumeAttempt{m: m}
	var state amqp.DeliveryState = &amqp.Released{}
	if w.chance(90) {
		state = &amqp.Accepted{}
		m.settles = append(m.settles, h)
	}
	op := d.Settle(state)
	x.k.then(&op.Op, func() {
		switch err := op.Err(); {
		case err == nil:
			h.result = done
		case errors.Is(err, client.ErrDeliveryLost):
			h.result = undone
		default:
			w.count("settlement unknown")
		}
		x.next(g)
	})
}

// transact settles a message and publishes another in one transaction.
func (x *subscriber) transact(d *client.Delivery, m *message) {
	w, g := x.w, x.goClient
	tx, err := x.s.Begin()
	if err != nil {
		x.next(g)
		return
	}
	x.number++
	t := w.checker.newTx(fmt.Sprintf("%s/%d", x.a.name, x.number))
	t.id, t.named = tx.ID(), true
	if tx.Settle(d, &amqp.Accepted{}) == nil {
		h := &consumeAttempt{m: m, tx: t}
		m.settles = append(m.settles, h)
		t.settles = append(t.settles, h)
	}
	if x.snd == nil || x.snd.Err() != nil {
		x.snd = x.s.NewSender(topic, "")
	}
	p := w.checker.newMessage(topic)
	p.tx, p.container = t, x.name
	if _, err := tx.Send(x.snd, p.payload()); err != nil {
		p.sent = undone
	} else {
		t.sends = append(t.sends, p)
	}
	kind := Rollback
	if w.chance(80) {
		kind = Commit
		t.asked, p.begun = true, true
	}
	op := w.checker.invoke(&t.object, x.a.name, kind)
	if kind == Commit {
		tx.Commit()
	} else {
		tx.Rollback()
	}
	x.k.then(&tx.Op, func() {
		outcome, _ := tx.Result()
		w.checker.ended(t, op, outcome, x.a.name)
		x.next(g)
	})
}

// thinkTime returns the longest pause between two operations. It is shorter while the run winds down: the
// deliveries of a dead subscriber return only after a minute, and must still be consumed within finishBound.
func (x *subscriber) thinkTime() time.Duration {
	if x.w.windingDown {
		return x.pace / 10
	}
	return x.pace
}

// next continues with the next message, or detaches, moves, crashes or unsubscribes.
func (x *subscriber) next(g *goClient) {
	if x.goClient != g {
		return
	}
	w := x.w
	x.open--
	pick := w.rng.IntN(100)
	switch {
	case w.windingDown || pick >= 20 || x.away:
		x.a.soon(0, x.thinkTime(), x.take)
	case pick < 7:
		w.count("topic: reader detached")
		x.away = true
		x.r.Close()
		x.forget()
		x.k.then(&x.r.Closing, x.attachLater)
	case pick < 12:
		w.count("topic: reader moved")
		x.away = true
		x.leave()
		x.forget()
		x.later(func() { x.start(w) })
	case pick < 16:
		w.count("topic: reader died")
		x.a.die(w.chance(30))
		x.forget()
		x.later(func() { x.start(w) })
	default:
		x.unsubscribe()
	}
}

// forget records that a non-durable subscription has ended with its receiver.
func (x *subscriber) forget() {
	if x.sub.durable {
		return
	}
	x.sub.ending = x.w.nextMoment()
	x.renew()
}

// renew makes the next attach create a new, empty subscription.
func (x *subscriber) renew() {
	s := *x.sub
	s.asked = 0
	s.confirmed = 0
	s.ending = 0
	s.over = false
	x.sub, x.last = x.w.checker.newSubscription(s), map[string]int{}
}

// unsubscribe deletes an unshared durable subscription. Once that is confirmed, none of its messages may be
// delivered.
func (x *subscriber) unsubscribe() {
	if !x.sub.durable || x.sub.shared {
		x.a.soon(0, x.thinkTime(), x.take)
		return
	}
	x.away, x.sub.ending = true, x.w.nextMoment()
	x.r.Unsubscribe()
	x.k.then(&x.r.Closing, func() {
		if x.r.Closing.Err() != nil { // the session has ended, and the subscription may still exist
			return
		}
		x.w.count("topic: unsubscribed")
		x.sub.over = true
		x.renew()
		x.attachLater()
	})
}

// over reports whether the subscriber has no unanswered requests. If it keeps consuming while the run winds
// down, it must also have received every message of its subscription (K10).
func (x *subscriber) over() bool {
	switch {
	case x.ended() || x.left || x.away && x.s.Opening.Done():
		return true
	case x.open > 0 || !x.s.Opening.Done():
		return false
	case !x.sub.stays:
		return true
	}
	return x.has.holds(x.w.now, func() bool { return x.missing() == nil })
}

// outstayedGrace reports whether the client has reconnected too late after a reset, since it attached. A node's failure
// does not count, because the grace period is then longer than any fault.
func (x *subscriber) outstayedGrace() bool {
	return slices.ContainsFunc(x.a.resets, func(at time.Duration) bool {
		return at >= x.attached && x.k.returned-at > resetGrace
	})
}

// missing returns a message that the subscription must still deliver, or nil. It also returns nil if the
// subscription may have ended, as a non-durable one does with its session or its grace period.
func (x *subscriber) missing() *message {
	if x.r.Err() != nil || !x.sub.durable && (x.s.ID() != x.session || x.outstayedGrace()) {
		return nil
	}
	for _, m := range x.w.checker.history.list {
		if c := x.sub.copies[m]; x.sub.due(m) && (c == nil || !c.settledByAny()) && !x.w.checker.mayHaveExpired(m) {
			return m
		}
	}
	return nil
}

func (x *subscriber) about() string {
	s := x.name + " reads " + x.sub.about()
	if m := x.missing(); x.sub.stays && m != nil {
		s += ", has not got " + m.about()
	}
	return s
}

// startTopics starts a topic's publishers and subscribers.
func (w *workload) startTopics() {
	p := w.newProducer("tp0", topic, 30+w.rng.IntN(60))
	p.pace = 4 * w.knobs.think
	w.jobs = append(w.jobs, p)
	switch w.rng.IntN(3) {
	case 0:
		w.jobs = append(w.jobs, w.newMover("tt0", "a", []string{topic, "b"}, 20))
	case 1:
		w.jobs = append(w.jobs, w.newQpidClient("tj0", "a", topic, 20))
	}
	color := func() string {
		if w.knobs.traits && w.chance(40) {
			return colors[w.rng.IntN(len(colors))]
		}
		return ""
	}
	own := subscription{stays: w.chance(60), name: "own", container: "r0", durable: true, noLocal: w.chance(40), color: color()}
	w.jobs = append(w.jobs, w.newSubscriber("r0", w.checker.newSubscription(own)))
	if w.chance(60) {
		shared := w.checker.newSubscription(subscription{
			stays: w.chance(60), name: "shared", container: "r1", durable: true, shared: true, color: color(),
		})
		w.jobs = append(w.jobs, w.newSubscriber("r1", shared), w.newSubscriber("r2", shared))
	}
	if w.chance(60) {
		w.jobs = append(w.jobs, w.newSubscriber("r3",
			w.checker.newSubscription(subscription{stays: true, container: "r3", color: color()})))
	}
}
