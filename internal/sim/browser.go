package sim

import (
	"bytes"
	"time"

	msgcodec "github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/protocol/amqp"
	"github.com/oncemq/oncemq/internal/protocol/amqp/engine"
)

// browser looks at a queue without taking anything, again and again from the front (distribution-mode copy). By the end of a look it has seen each message once that
// was stored before and that nobody has consumed, and none twice. That it leaves everything as it is, the other clients' checkers say.
type browser struct {
	*foreign
	queue   string
	rcv     *engine.Link
	began   int64             // moment of the look
	saw     map[*message]bool // by this look
	looking bool
	leaving bool
}

// browserCredit is more than a queue holds.
const browserCredit = 10_000

func (w *workload) newBrowser(name, queue string) *browser {
	p := &browser{foreign: w.newForeign(name), queue: queue}
	p.event, p.reset, p.ended = p.moved, p.forget, p.gone
	return p
}

func (p *browser) forget() { p.rcv, p.looking, p.saw = nil, false, nil }

func (p *browser) moved(ev *engine.Event) {
	switch ev.Kind {
	case engine.SessionBegun:
		p.soon(10*p.w.knobs.think, p.attach)
	case engine.LinkAttached:
		p.w.ops++
		p.began, p.saw = p.w.stamp(), map[*message]bool{}
		_ = p.rcv.SetCredit(browserCredit, true)
	case engine.Received:
		p.received(ev.Delivery)
	case engine.Drained:
		p.drained()
	default:
	}
}

// attach begins a look.
func (p *browser) attach() {
	if p.w.winding || p.leaving {
		return
	}
	p.looking = true
	a := *amqp.NewAttach("browse", amqp.RoleReceiver)
	a.Source = &amqp.Source{Address: msgcodec.Some(p.queue), DistributionMode: amqp.DistributionCopy, Outcomes: outcomes}
	a.Target = &amqp.Target{}
	var err error
	if p.rcv, err = p.session.Attach(a); err != nil {
		p.reconnect(time.Second)
	}
}

func (p *browser) received(d *engine.Delivery) {
	m := p.w.checker.identified(p.a.name, p.queue, bytes.Clone(d.Payload))
	d.Dispose(&amqp.Accepted{}, true) // which means nothing
	if m == nil {
		return
	}
	if p.saw[m] {
		p.w.fail("K3", "%s saw %s twice", p.a.name, m.about())
	}
	p.saw[m] = true
	p.w.count("message browsed")
}

// drained is the end of a look. What nobody has tried to consume by now was in the queue all the time.
func (p *browser) drained() {
	if !p.looking {
		return
	}
	p.looking = false
	p.w.count("queue browsed")
	for _, m := range p.w.checker.history.list {
		if m.queue == p.queue && m.sent == done && m.told != 0 && m.told < p.began && len(m.settles) == 0 && m.delay == 0 && m.ttl == 0 && !p.saw[m] {
			p.w.fail("K1", "%s saw %d messages of %s, and not %s, which is there", p.a.name, len(p.saw), p.queue, m.about())
			break
		}
	}
	p.soon(0, p.hangUp) // the next look begins at the front, through another node
}

// leave closes the connection, for good.
func (p *browser) leave() {
	p.leaving = true
	p.close()
	p.a.pump()
}

func (p *browser) gone() bool    { return p.a.dead || p.leaving && p.conn == nil }
func (p *browser) over() bool    { return p.gone() || p.w.winding && !p.looking }
func (p *browser) about() string { return p.a.name + " browses " + p.queue }
