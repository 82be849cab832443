package sim

import (
	"errors"
	"fmt"

	"github.com/oncemq/oncemq/internal/client"
	"github.com/oncemq/oncemq/internal/protocol/amqp"
)

// churner sends to and consumes from a queue that administrators delete, purge and recreate, both in
// transactions and outside them. Every result that it gets must be true, its links must close with the right
// error, and new links must work.
type churner struct {
	proven   *client.Sender // the last sender that has stored a message
	provenAt int64          // the moment at which it did

	*goClient
	queue  string
	snd    *client.Sender
	r      *client.Receiver
	left   int
	number int
	open   int  // operations that have no answer yet
	tx     bool // one of those operations is a commit
}

func (w *workload) newChurner(name, queue string, operations int) *churner {
	c := &churner{queue: queue, left: operations}
	c.goClient = w.newGoClient(name, w.chance(20), func() {
		c.attach()
		c.think()
	})
	return c
}

func (c *churner) think() { c.a.soon(0, 3*c.w.knobs.think, c.next) }

// attach replaces the links that have closed.
func (c *churner) attach() {
	if c.snd == nil || c.snd.Err() != nil {
		c.linkEnded("sender", c.snd != nil, func() error { return c.snd.Err() })
		c.snd = c.s.NewSender(c.queue, "")
	}
	if c.r == nil || c.r.Err() != nil {
		c.linkEnded("receiver", c.r != nil, func() error { return c.r.Err() })
		r := c.s.NewReceiver(c.queue, "", 3)
		c.r = r
		c.k.available[r] = func() {}
	}
}

// linkEnded checks that a link closed only because its queue was deleted, or because the client closed it (K6).
func (c *churner) linkEnded(which string, was bool, err func() error) {
	if !was {
		return
	}
	var e *amqp.Error
	switch {
	case errors.As(err(), &e) && e.Condition == amqp.ErrCondResourceDeleted || errors.Is(err(), client.ErrClosed):
		c.w.count("link of a deleted queue")
		c.w.logf("%s attaches a new %s: %v", c.a.name, which, err())
	default:
		c.w.fail("K6", "%s's %s has ended with %v", c.a.name, which, err())
	}
}

func (c *churner) next() {
	switch {
	case c.ended() || c.left == 0 || c.w.windingDown:
		c.left = 0
		return
	case c.open > 4 || c.tx:
	default:
		c.left--
		c.attach()
		switch pick := c.w.rng.IntN(10); {
		case pick < 5:
			for range 1 + c.w.rng.IntN(3) {
				c.send()
			}
		case pick < 8:
			c.consume()
		default:
			c.transact()
		}
	}
	c.think()
}

// noteStored counts a message that was stored although its sender's queue had been deleted. That shows that the
// client reattached automatically.
func (c *churner) noteStored(snd *client.Sender, m *message) {
	for _, op := range c.w.checker.object(c.queue).Operations {
		deleted := op.Kind == Delete && !op.void && op.Incarnation != 0 && op.Return != 0
		if snd == c.proven && deleted && op.Call > c.provenAt && op.Return < m.call {
			c.w.count("send to a deleted queue")
		}
	}
	c.proven, c.provenAt = snd, m.stored
}

// send sends outside a transaction. If the send is refused because the queue was deleted, it replaces the link.
func (c *churner) send() {
	if c.snd == nil {
		return // the sender was closed, and the run is winding down
	}
	m := c.w.checker.newMessage(c.queue)
	m.begun = true
	snd := c.snd
	x := snd.Send(m.payload())
	c.open++
	c.w.ops++
	c.k.then(&x.Op, func() {
		c.open--
		err := x.Err()
		var refused *amqp.Error
		switch {
		case err == nil:
			m.sent, m.stored = done, c.w.nextMoment()
			c.noteStored(snd, m)
		case errors.Is(err, client.ErrUnknown):
			c.w.count("send unknown")
		case errors.As(err, &refused) && refused.Condition == amqp.ErrCondResourceDeleted:
			c.w.count("send to a deleted queue")
			m.sent = undone
			if c.snd == snd {
				snd.Close()
				c.snd = nil
			}
		default:
			m.sent = undone
		}
		c.attachSoon()
	})
}

// attachSoon replaces a sender that was closed.
func (c *churner) attachSoon() {
	if c.snd == nil && !c.ended() && !c.w.windingDown {
		c.attach()
	}
}

func (c *churner) take() (*client.Delivery, *message) {
	d := c.r.Take()
	if d == nil {
		return nil, nil
	}
	return d, c.w.checker.delivered(c.a.name, c.queue, d.Payload)
}

// consume accepts a message outside a transaction.
func (c *churner) consume() {
	d, m := c.take()
	if m == nil {
		return
	}
	h := &consumeAttempt{m: m, call: c.w.nextMoment()}
	m.settles = append(m.settles, h)
	x := d.Settle(&amqp.Accepted{})
	c.open++
	c.w.ops++
	c.k.then(&x.Op, func() {
		c.open--
		switch err := x.Err(); {
		case err == nil:
			h.result = done
		case errors.Is(err, client.ErrDeliveryLost):
			c.w.count("delivery lost")
			h.result = undone
		default:
			c.w.count("settlement unknown")
		}
	})
}

// transact consumes and sends in one transaction.
func (c *churner) transact() {
	tx, err := c.s.Begin()
	if err != nil {
		return
	}
	w := c.w
	c.number++
	t := w.checker.newTx(fmt.Sprintf("%s/%d", c.a.name, c.number))
	t.id, t.named = tx.ID(), true
	w.maybeWatch(c.goClient, t)
	if d, m := c.take(); m != nil && tx.Settle(d, &amqp.Accepted{}) == nil {
		h := &consumeAttempt{m: m, tx: t, call: w.nextMoment()}
		m.settles = append(m.settles, h)
		t.settles = append(t.settles, h)
	}
	m := w.checker.newMessage(c.queue)
	m.tx, m.begun = t, true
	if _, err := tx.Send(c.snd, m.payload()); err != nil {
		m.sent = undone
	} else {
		t.sends = append(t.sends, m)
	}
	op := w.checker.invoke(&t.object, c.a.name, Commit)
	c.open++
	c.tx = true
	w.ops++
	t.asked = true
	tx.Commit()
	c.k.then(&tx.Op, func() {
		c.open--
		c.tx = false
		outcome, _ := tx.Result()
		w.checker.ended(t, op, outcome, c.a.name)
		if outcome == client.TxCommitted {
			w.count("commit on a queue that may be deleted")
			m.stored = w.nextMoment()
		}
	})
}

func (c *churner) over() bool    { return c.ended() || c.open == 0 && c.s.Opening.Done() }
func (c *churner) about() string { return c.a.name + " sends and consumes" }
