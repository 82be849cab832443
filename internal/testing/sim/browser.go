package sim

import (
	"bytes"
	"time"

	msgcodec "github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/protocol/amqp"
	"github.com/oncemq/oncemq/internal/protocol/amqp/engine"
)

// browser repeatedly browses a queue from its head (distribution mode "copy"). Each pass must show every
// message that was stored before it began and that no client has consumed, and must show none twice. The checks
// of the other clients show that browsing changes nothing.
type browser struct {
	*amqpClient
	queue   string
	rcv     *engine.Link
	began   int64             // the moment at which this pass began
	saw     map[*message]bool // the messages of this pass
	looking bool
	leaving bool
}

// browserCredit is more than any simulated queue holds.
const browserCredit = 10_000

func (w *workload) newBrowser(name, queue string) *browser {
	p := &browser{amqpClient: w.newAMQPClient(name), queue: queue}
	p.event = p.moved
	p.reset = p.forget
	p.ended = p.gone
	return p
}

func (p *browser) forget() {
	p.rcv = nil
	p.looking = false
	p.saw = nil
}

func (p *browser) moved(ev *engine.Event) {
	switch ev.Kind {
	case engine.SessionBegun:
		p.soon(10*p.w.knobs.think, p.attach)
	case engine.LinkAttached:
		p.w.ops++
		p.began, p.saw = p.w.nextMoment(), map[*message]bool{}
		_ = p.rcv.SetCredit(browserCredit, true)
	case engine.Received:
		p.received(ev.Delivery)
	case engine.Drained:
		p.drained()
	default:
	}
}

// attach begins a pass.
func (p *browser) attach() {
	if p.w.windingDown || p.leaving {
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
	d.Dispose(&amqp.Accepted{}, true) // a browser's disposition must have no effect
	if m == nil {
		return
	}
	if p.saw[m] {
		p.w.fail("K3", "%s saw %s twice", p.a.name, m.about())
	}
	p.saw[m] = true
	p.w.count("message browsed")
}

// drained ends a pass. A message that no client has tried to consume was in the queue throughout, so the pass
// must have shown it.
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
	p.soon(0, p.hangUp) // the next pass starts from the head, on another node
}

// leave closes the connection permanently.
func (p *browser) leave() {
	p.leaving = true
	p.close()
	p.a.pump()
}

func (p *browser) gone() bool    { return p.a.dead || p.leaving && p.conn == nil }
func (p *browser) over() bool    { return p.gone() || p.w.windingDown && !p.looking }
func (p *browser) about() string { return p.a.name + " browses " + p.queue }
