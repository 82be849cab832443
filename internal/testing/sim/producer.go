package sim

import (
	"cmp"
	"errors"
	"time"

	"github.com/oncemq/oncemq/internal/client"
	"github.com/oncemq/oncemq/internal/protocol/amqp"
)

// job is one client's part of the workload. It stops by itself once the run winds down.
type job interface {
	// over reports whether the client has no unanswered requests and nothing left to wait for.
	over() bool
	about() string
}

// goClient is a Go client with one session.
type goClient struct {
	a    *agent
	k    *goMachine
	w    *workload
	s    *client.Session
	gone bool          // the session or the client has failed permanently
	left bool          // it was closed gracefully
	pace time.Duration // the longest pause between two operations
}

// newGoClient starts a Go client, and calls ready when its session is open.
func (w *workload) newGoClient(name string, rollback bool, ready func()) *goClient {
	a, k := w.newGoMachine(name)
	return w.openSession(a, k, rollback, ready)
}

func (w *workload) openSession(a *agent, k *goMachine, rollback bool, ready func()) *goClient {
	g := &goClient{a: a, k: k, w: w, pace: w.pace()}
	k.gone = func(error) { g.gone = true }
	g.s = k.c.OpenSession(rollback)
	k.then(&g.s.Opening, func() {
		if err := g.s.Opening.Err(); err != nil {
			w.logf("%s has no session: %v", a.name, err)
			g.gone = true
			return
		}
		ready()
	})
	return g
}

// pace returns a random think time for a client. Half of the clients finish before most faults occur, and the
// others are still working then.
func (w *workload) pace() time.Duration {
	if w.chance(50) {
		return w.knobs.think
	}
	return w.knobs.think * time.Duration(2+w.rng.IntN(10))
}

// ended reports whether the client has failed or died.
func (g *goClient) ended() bool { return g.gone || g.a.dead }

// leave closes the client gracefully.
func (g *goClient) leave() {
	if !g.left && !g.ended() {
		g.left = true
		g.k.c.Close(g.a.clock())
		g.a.pump()
	}
}

// producer sends numbered messages outside transactions, in order, with several in flight (K1, K4, K6).
type producer struct {
	*goClient
	queue string
	snd   *client.Sender
	n     int
	open  int
	left  int // messages still to send

	padding int      // for its next messages
	groups  []string // if set, those of its messages, in order
	stored  func()   // if set, it is called for each message that is confirmed
}

func (w *workload) newProducer(name, queue string, messages int) *producer {
	p := &producer{queue: queue, left: messages}
	p.goClient = w.newGoClient(name, w.chance(20), func() {
		p.snd = p.s.NewSender(queue, "")
		p.think()
	})
	return p
}

func (p *producer) think() {
	w := p.w
	p.a.soon(0, p.pace, func() {
		if p.left == 0 || p.w.windingDown || p.ended() {
			p.left = 0
			return
		}
		for burst := w.rng.IntN(6); p.open < 8 && p.left > 0 && burst >= 0; burst-- {
			p.send()
		}
		p.think()
	})
}

func (p *producer) send() {
	p.left--
	p.n++
	m := p.w.checker.newMessage(p.queue)
	m.producer = p.a.name
	m.n = p.n
	m.padding = p.padding
	if p.groups != nil {
		m.group = p.groups[p.n-1]
	}
	m.begun = true
	x := p.snd.Send(m.payload())
	p.open++
	p.w.ops++
	p.k.then(&x.Op, func() {
		p.open--
		err := x.Err()
		var refused *amqp.Error
		switch {
		case err == nil:
			m.sent = done
			p.w.checker.known(m)
			if p.stored != nil {
				p.stored()
			}
		case x.CanResend() || errors.As(err, &refused) && !errors.Is(err, client.ErrUnknown):
			p.w.logf("%s: %s is not stored: %v", p.a.name, m.id, err)
			p.w.count("send refused")
			m.sent = undone
		default:
			p.w.count("send unknown")
		}
	})
}

func (p *producer) over() bool    { return p.ended() || p.open == 0 && p.s.Opening.Done() }
func (p *producer) about() string { return p.a.name + " sends" }

// consumer settles messages one at a time, outside transactions. It accepts most, and may release, fail or
// reject some.
type consumer struct {
	*goClient
	queue string
	r     *client.Receiver
	open  int
	left  int
	last  map[string]int // the highest number among first deliveries to this link, by producer and priority (K4)
	bad   bool           // it releases, fails or rejects some messages
	away  bool           // after its next delivery, it disappears for longer than its grace period
	color string         // the color that it selects, or "" for all
	stays bool           // it keeps consuming while the run winds down

	handlers int // of the worker that it belongs to, or 0
	prefetch int // 0 lets the seed choose

	// hangs, if set, reports whether the consumer never settles a message.
	hangs func(m *message) bool
	// mustFail, if set, reports whether the message that is about to be settled fails.
	mustFail func(m *message) bool
	// handle, if set, is called before a delivery is settled.
	handle func(d *client.Delivery, m *message)
	// failed, if set, is called when a failure is confirmed. at is the log's time before the failure was
	// reported.
	failed func(m *message, at time.Duration)
}

func (w *workload) newConsumer(name, queue string, messages int) *consumer {
	c := &consumer{queue: queue, left: messages, last: map[string]int{}, bad: w.chance(40)}
	c.goClient = w.newGoClient(name, false, func() {
		prefetch := cmp.Or(c.prefetch, []int{1, 2, 10, 100}[w.rng.IntN(4)])
		c.r = c.s.Receive(client.Source{
			Address: queue, Selector: selectorOf(c.color), Prefetch: prefetch, Handlers: c.handlers,
		})
		c.k.available[c.r] = c.take
		c.take()
	})
	return c
}

// take takes the next delivery, unless one is still being processed.
func (c *consumer) take() {
	if c.open > 0 || c.left == 0 || c.goClient.left || c.w.windingDown && !c.stays || c.r.Err() != nil {
		return
	}
	d, arrived := c.k.take(c.r)
	if d == nil {
		return
	}
	m := c.w.checker.delivered(c.a.name, c.queue, d.Payload)
	if m == nil {
		return
	}
	c.w.checker.fits(c.a.name, m, c.color)
	c.w.checker.checkFencing(c.a, m, c.queue, d.Attempt(), arrived)
	c.w.checker.inOrder(c.last, m, d.Attempt(), c.a.name)
	c.left--
	c.open++
	if c.hangs != nil && c.hangs(m) {
		return
	}
	if c.away {
		c.away = false
		c.w.goAway(c.a)
	}
	breaks := c.k.breaks
	if arrived > 0 && arrived <= c.k.broke {
		breaks-- // the delivery may have arrived on the previous connection
	}
	c.a.soon(0, c.pace, func() { c.settle(d, m, breaks) })
}

// settle settles a delivery and records the result. If the connection stayed up from the delivery to the
// answer, the delivery cannot have been lost to another consumer (C6).
func (c *consumer) settle(d *client.Delivery, m *message, breaks int) {
	if c.ended() || c.goClient.left {
		c.open--
		return
	}
	if c.handle != nil {
		c.handle(d, m)
	}
	reported := c.w.checker.logTime
	c.w.ops++
	var state amqp.DeliveryState = &amqp.Accepted{}
	h := &consumeAttempt{m: m, call: c.w.nextMoment(), by: c.a.name}
	back := false
	if c.mustFail != nil && c.mustFail(m) {
		state, back = &amqp.Modified{DeliveryFailed: true}, true
	} else if c.bad && c.w.chance(30) {
		switch c.w.rng.IntN(3) {
		case 0:
			state, back = &amqp.Released{}, true
		case 1:
			state, back = &amqp.Modified{DeliveryFailed: true}, true
		case 2:
			state, h.rejected = &amqp.Rejected{}, true
		}
	}
	if !back {
		m.settles = append(m.settles, h)
	}
	x := d.Settle(state)
	c.k.then(&x.Op, func() {
		c.open--
		err := x.Err()
		switch {
		case err == nil:
			h.result = done
			if _, failed := state.(*amqp.Modified); failed && c.failed != nil && breaks == c.k.breaks {
				c.failed(m, reported)
			}
		case errors.Is(err, client.ErrDeliveryLost):
			c.w.count("delivery lost")
			h.result = undone
			if breaks == c.k.breaks {
				c.w.fail("K6", "%s lost hand-out %d of %s on an unbroken connection", c.a.name, d.Attempt(), m.id)
			}
		default:
			c.w.count("settlement unknown")
		}
		c.a.soon(0, c.pace, c.take)
	})
}

func (c *consumer) holds(queue string) uint64 {
	if queue != c.queue || c.r == nil || c.ended() {
		return 0
	}
	return uint64(c.r.Held())
}

func (c *consumer) over() bool    { return c.ended() || c.open == 0 && c.s.Opening.Done() }
func (c *consumer) about() string { return c.a.name + " consumes" }

// inOrder checks that first deliveries reach a link in the order in which their producer sent them (K4).
func (w *checker) inOrder(last map[string]int, m *message, attempt uint32, who string) {
	key, ok := m.byProducer()
	if !ok || attempt != 1 || m.seen != 1 {
		return
	}
	if m.n <= last[key] {
		w.fail("K4", "%s got %s's number %d behind number %d", who, key, m.n, last[key])
	}
	last[key] = m.n
}

// thinkLong is the longest that a mover waits before it abandons a commit.
const thinkLong = 2 * time.Second
