package sim

import (
	"encoding/binary"
	"time"

	msgcodec "github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/protocol/amqp"
	"github.com/oncemq/oncemq/internal/protocol/amqp/engine"
)

// numbered is a third-party client that numbers its sends (amqp-extensions.md) and keeps no unsettled map.
// After a reconnect, it resends the unanswered messages with the same numbers. Each must be stored once (C9).
type numbered struct {
	*amqpClient
	queue  string
	nonces [2]msgcodec.UUID // the nonces of the client and of the session
	id     []byte           // the session's ID, or nil before it is opened
	snd    *engine.Link
	open   []*numberedSend // unanswered sends, in order
	next   int             // the index in open of the next one to transfer
	number uint64
	left   int
	quit   bool
}

type numberedSend struct {
	m      *message
	number uint64
	d      *engine.Delivery // its delivery on the current connection
}

func (w *workload) newNumbered(name, queue string, messages int) *numbered {
	n := &numbered{amqpClient: w.newAMQPClient(name), queue: queue, left: messages}
	for i := range n.nonces {
		binary.BigEndian.PutUint64(n.nonces[i][:], w.rng.Uint64())
	}
	n.amqpClient.open = func() *amqp.Open {
		o := amqp.NewOpen(name)
		o.DesiredCapabilities = []msgcodec.Symbol{amqp.CapOncemqClient}
		o.Properties = msgcodec.Map{{Key: amqp.PropNonce, Value: n.nonces[0]}, {Key: amqp.PropAttempt, Value: n.serial}}
		return o
	}
	n.begin = func() *amqp.Begin {
		b := amqp.NewBegin()
		b.DesiredCapabilities = []msgcodec.Symbol{amqp.CapOncemqSession}
		var id any
		if n.id != nil {
			id = n.id
		}
		b.Properties = msgcodec.Map{{Key: amqp.PropSession, Value: id}, {Key: amqp.PropNonce, Value: n.nonces[1]}}
		return b
	}
	n.event = n.moved
	n.reset = n.forget
	n.ended = n.gone
	n.think()
	return n
}

// forget drops the state of a lost connection. It keeps the unanswered sends.
func (n *numbered) forget() {
	n.snd, n.next = nil, 0
	for _, x := range n.open {
		x.d = nil
	}
}

func (n *numbered) moved(ev *engine.Event) {
	switch ev.Kind {
	case engine.SessionBegun:
		n.begun(ev)
	case engine.Credit:
		n.push()
	case engine.Disposed:
		for _, d := range ev.Deliveries {
			n.disposed(d, ev.State)
		}
	default:
	}
}

// begun attaches the link. A resumed session must have the same ID for the whole run (C6).
func (n *numbered) begun(ev *engine.Event) {
	v, _ := ev.Begin.Properties.Lookup(string(amqp.PropSession))
	id, _ := v.([]byte)
	if id == nil {
		return // the session was refused, and an End follows
	}
	if n.id != nil && string(n.id) != string(id) {
		n.w.fail("C6", "%s resumed session %x and got %x", n.a.name, n.id, id)
	}
	n.id = append([]byte(nil), id...)
	var err error
	if n.snd, err = n.sender("out", n.queue, amqp.CapOncemqNumbered); err != nil {
		n.reconnect(time.Second)
	}
}

func (n *numbered) think() {
	n.a.soon(0, n.pace, func() {
		if n.left == 0 || n.w.windingDown || n.gone() {
			n.left = 0
			return
		}
		for burst := n.w.rng.IntN(4); burst >= 0 && n.left > 0 && len(n.open) < 20; burst-- {
			n.left--
			n.number++
			m := n.w.checker.newMessage(n.queue)
			m.producer = n.a.name
			m.n = int(n.number)
			m.begun = true
			n.open = append(n.open, &numberedSend{m: m, number: n.number})
			n.w.ops++
		}
		n.push()
		n.think()
	})
}

// push transfers as many messages as the credit allows.
func (n *numbered) push() {
	for n.snd != nil && n.next < len(n.open) && n.snd.Credit() > 0 {
		x := n.open[n.next]
		d, err := n.snd.Send(engine.Transfer{
			Tag: binary.BigEndian.AppendUint64(nil, x.number), Payload: [][]byte{x.m.payload()},
		})
		if err != nil {
			return
		}
		d.Data, x.d = x, d
		n.next++
	}
}

func (n *numbered) disposed(d *engine.Delivery, state amqp.DeliveryState) {
	x, ok := d.Data.(*numberedSend)
	if !ok || x.d != d || !amqp.IsOutcome(state) {
		return
	}
	x.m.sent = undone
	if _, ok := state.(*amqp.Accepted); ok {
		x.m.sent = done
	}
	if !d.Settled {
		d.Dispose(nil, true)
	}
	for i, other := range n.open {
		if other == x {
			n.open = append(n.open[:i], n.open[i+1:]...)
			n.next--
			break
		}
	}
}

// leave closes the connection permanently.
func (n *numbered) leave() {
	n.quit = true
	n.close()
	n.a.pump()
}

func (n *numbered) gone() bool    { return n.a.dead || n.quit && n.conn == nil }
func (n *numbered) over() bool    { return n.gone() || n.w.windingDown && len(n.open) == 0 }
func (n *numbered) about() string { return n.a.name + " (numbered) sends" }
