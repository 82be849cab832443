package sim

import (
	"errors"
	"fmt"
	"time"

	"github.com/oncemq/oncemq/internal/client"
	"github.com/oncemq/oncemq/internal/protocol/amqp"
)

// subscriber reads a subscription of a topic. It leaves and comes back, in the same session or as another process through another node; it dies and is
// started again; and now and then it ends its subscription and makes it anew, which begins with nothing.
// [checker.checkSubscriptions] adds up what came.
type subscriber struct {
	*goClient // its present life
	name      string
	sub       *subscription
	r         *client.Receiver
	snd       *client.Sender // it publishes as well: a no-local subscription must not show it that
	session   client.SessionID
	last      map[string]int
	open      int    // settlements and transactions without an answer
	away      bool   // it has no receiver
	planned   bool   // it comes back by itself
	number    int    // of its transactions
	has       seldom // all that was published
}

// awayTime is for how long a reader is away, at most.
const awayTime = 2 * time.Second

func (w *workload) newSubscriber(name string, sub *subscription) *subscriber {
	x := &subscriber{name: name, sub: sub, last: map[string]int{}}
	x.live(w)
	x.watch()
	return x
}

// live begins a life of the process.
func (x *subscriber) live(w *workload) {
	x.open, x.away, x.planned, x.r, x.snd = 0, true, false, nil, nil
	var g *goClient
	g = w.newGoClient(x.name, false, func() {
		if x.goClient == g {
			x.attach()
		}
	})
	x.goClient = g
}

// watch starts the process again where a fault has ended it.
func (x *subscriber) watch() {
	x.w.after(time.Second, func() {
		if x.a.dead && !x.planned {
			x.forget()
			x.later(func() { x.live(x.w) })
		}
		if !x.w.winding {
			x.watch()
		}
	})
}

// later does what brings the reader back, unless the world is winding up.
func (x *subscriber) later(f func()) {
	x.planned = true
	g := x.goClient
	x.w.after(x.w.between(0, awayTime), func() {
		if x.goClient == g && !x.w.winding {
			x.planned = false
			f()
		}
	})
}

// attachLater attaches anew in the same session.
func (x *subscriber) attachLater() {
	x.later(func() { x.a.run(func() { x.attach(); x.a.pump() }) })
}

func (x *subscriber) attach() {
	w, s := x.w, x.sub
	if s.asked == 0 {
		s.asked = w.stamp()
	}
	if s.shared {
		x.last = map[string]int{}
	}
	r := x.s.Receive(s.source([]int{1, 3, 50}[w.rng.IntN(3)]))
	x.r, x.away, x.open, x.session = r, false, 0, x.s.ID()
	x.k.available[r] = func() {
		if x.r == r {
			x.take()
		}
	}
	x.k.then(&r.Attaching, func() {
		if r.Attaching.Err() == nil && s.stood == 0 {
			s.stood = w.stamp()
		}
	})
	x.take()
}

// take looks for a message; there is at most one in the hand.
func (x *subscriber) take() {
	if x.open > 0 || x.away || x.left || x.r.Err() != nil || x.w.winding && !x.sub.stays {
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
	x.w.checker.handedOut(x.a, m, m.queue, d.Attempt(), arrived)
	x.w.checker.inOrder(x.last, m, d.Attempt(), x.a.name)
	x.open++
	x.a.soon(0, x.haste(), func() { x.settle(d, m) })
}

// settle settles, by itself or in a transaction; now and then it gives the message back.
func (x *subscriber) settle(d *client.Delivery, m *message) {
	if x.ended() {
		return
	}
	w, g := x.w, x.goClient
	w.ops++
	if !w.winding && w.chance(20) {
		x.transact(d, m)
		return
	}
	h := &holding{m: m}
	var state amqp.DeliveryState = &amqp.Released{}
	if w.chance(90) {
		state = &amqp.Accepted{}
		m.settles = append(m.settles, h)
	}
	op := d.Settle(state)
	x.k.then(&op.Op, func() {
		switch err := op.Err(); {
		case err == nil:
			h.took = done
		case errors.Is(err, client.ErrDeliveryLost):
			h.took = undone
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
		h := &holding{m: m, tx: t}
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

// haste is how long x may think: what a dead reader of the same subscription had comes back a minute behind its end, and is to be read within finishBound.
func (x *subscriber) haste() time.Duration {
	if x.w.winding {
		return x.pace / 10
	}
	return x.pace
}

// next goes on: with another message, or away.
func (x *subscriber) next(g *goClient) {
	if x.goClient != g {
		return
	}
	w := x.w
	x.open--
	pick := w.rng.IntN(100)
	switch {
	case w.winding || pick >= 20 || x.away:
		x.a.soon(0, x.haste(), x.take)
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
		x.later(func() { x.live(w) })
	case pick < 16:
		w.count("topic: reader died")
		x.a.die(w.chance(30))
		x.forget()
		x.later(func() { x.live(w) })
	default:
		x.unsubscribe()
	}
}

// forget begins another subscription, where the former one ends with its reader.
func (x *subscriber) forget() {
	if x.sub.durable {
		return
	}
	x.sub.ending = x.w.stamp()
	x.anew()
}

// anew has the next attach make a subscription that begins with nothing.
func (x *subscriber) anew() {
	s := *x.sub
	s.asked, s.stood, s.ending, s.over = 0, 0, 0, false
	x.sub, x.last = x.w.checker.newSubscription(s), map[string]int{}
}

// unsubscribe ends a durable subscription that nobody else reads. Where its client is told so, nothing of it is left.
func (x *subscriber) unsubscribe() {
	if !x.sub.durable || x.sub.shared {
		x.a.soon(0, x.haste(), x.take)
		return
	}
	x.away, x.sub.ending = true, x.w.stamp()
	x.r.End()
	x.k.then(&x.r.Closing, func() {
		if x.r.Closing.Err() != nil { // the session has ended, and the subscription may still exist
			return
		}
		x.w.count("topic: unsubscribed")
		x.sub.over = true
		x.anew()
		x.attachLater()
	})
}

// over says that nothing is open, and that one who stays has got all that was published to its subscription (K10).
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

// missing is a message that its subscription has still to get, if that stands for certain: a volatile one does as long as its session.
func (x *subscriber) missing() *message {
	if x.r.Err() != nil || !x.sub.durable && x.s.ID() != x.session {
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

// startTopics starts publishers and readers.
func (w *workload) startTopics() {
	p := w.newProducer("tp0", topic, 30+w.rng.IntN(60))
	p.pace = 4 * w.knobs.think
	w.jobs = append(w.jobs, p)
	switch w.rng.IntN(3) {
	case 0:
		w.jobs = append(w.jobs, w.newMover("tt0", "a", []string{topic, "b"}, 20))
	case 1:
		w.jobs = append(w.jobs, w.newPlain("tj0", "a", topic, 20))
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
