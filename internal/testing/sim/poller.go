package sim

import (
	"bytes"
	"time"

	"github.com/oncemq/oncemq/internal/protocol/amqp"
	"github.com/oncemq/oncemq/internal/protocol/amqp/engine"
)

// poller is a third-party client that receives outside transactions. It has two modes.
//
// In the first, it drains the link, as receiveNoWait does in JMS, and is its queue's only consumer. By the end
// of a drain it must have received the messages that were stored before the drain began, through any node (C16,
// [4.6]). In the second, it keeps its credit open and holds each message for a while.
type poller struct {
	*amqpClient
	queue   string
	hold    time.Duration // how long it holds a message, or 0 if it drains
	rcv     *engine.Link
	polling bool
	due     []*message // messages that were stored but not delivered when this drain began
	got     int        // the number of deliveries in this drain
	answers map[*engine.Delivery]*consumeAttempt
	leaving bool
}

// pollCredit is how many messages one drain asks for.
const pollCredit = 10

func (w *workload) newPoller(name, queue string, hold time.Duration) *poller {
	p := &poller{amqpClient: w.newAMQPClient(name), queue: queue, hold: hold}
	p.open = p.sole
	p.event = p.moved
	p.reset = p.forget
	p.ended = p.gone
	p.forget()
	return p
}

func (p *poller) forget() {
	p.rcv = nil
	p.polling = false
	p.due = nil
	p.answers = map[*engine.Delivery]*consumeAttempt{}
}

func (p *poller) moved(ev *engine.Event) {
	switch ev.Kind {
	case engine.SessionBegun:
		var err error
		if p.rcv, err = p.receiver("poll", p.queue); err != nil {
			p.reconnect(time.Second)
		}
	case engine.LinkAttached:
		if p.hold > 0 {
			_ = p.rcv.SetCredit(2*pollCredit, false)
			return
		}
		p.think()
	case engine.Received:
		p.received(ev.Delivery)
	case engine.Drained:
		p.drained()
	case engine.Disposed:
		for _, d := range ev.Deliveries {
			p.disposed(d, ev.State)
		}
	default:
	}
}

func (p *poller) think() { p.soon(10*p.w.knobs.think, p.poll) }

// poll begins a drain.
func (p *poller) poll() {
	if p.polling || p.w.windingDown || p.leaving {
		return
	}
	p.polling = true
	p.got = 0
	p.due = nil
	for _, m := range p.w.checker.history.list {
		if m.queue == p.queue && m.sent == done && m.seen == 0 {
			p.due = append(p.due, m)
		}
	}
	p.w.ops++
	p.w.count("poll")
	_ = p.rcv.SetCredit(pollCredit, true)
}

// drained ends a poll. If credit was left over, the queue must have been empty.
func (p *poller) drained() {
	if !p.polling {
		return
	}
	p.polling = false
	for _, m := range p.due {
		if m.seen == 0 && p.got < pollCredit {
			p.w.fail("K7", "%s drained %s of %d messages, and %s, which was stored before, did not come", p.a.name, p.queue,
				p.got, m.about())
			break
		}
	}
	p.think()
}

func (p *poller) received(d *engine.Delivery) {
	m := p.w.checker.delivered(p.a.name, p.queue, bytes.Clone(d.Payload))
	if m == nil {
		return
	}
	p.w.checker.checkFencing(p.a, m, p.queue, attemptOf(d.Tag()), p.w.now)
	if p.hold > 0 {
		p.soon(p.hold, func() { p.accept(d, m) })
		return
	}
	p.accept(d, m)
	p.got++
}

func (p *poller) accept(d *engine.Delivery, m *message) {
	h := &consumeAttempt{m: m}
	m.settles = append(m.settles, h)
	p.answers[d] = h
	d.Dispose(&amqp.Accepted{}, false)
	if p.hold > 0 && p.rcv.Credit() < pollCredit {
		_ = p.rcv.SetCredit(2*pollCredit, false)
	}
}

func (p *poller) disposed(d *engine.Delivery, state amqp.DeliveryState) {
	h := p.answers[d]
	if h == nil {
		return
	}
	delete(p.answers, d)
	h.result = undone
	if _, ok := state.(*amqp.Accepted); ok {
		h.result = done
	}
	if !d.Settled {
		d.Dispose(nil, true)
	}
}

// leave closes the connection permanently.
func (p *poller) leave() {
	p.leaving = true
	p.close()
	p.a.pump()
}

func (p *poller) gone() bool { return p.a.dead || p.leaving && p.conn == nil }

func (p *poller) over() bool {
	return p.gone() || p.w.windingDown && !p.polling && len(p.answers) == 0 && p.rcv != nil && p.rcv.Attached()
}

func (p *poller) about() string { return p.a.name + " takes" }
