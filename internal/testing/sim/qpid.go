package sim

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"time"

	msgcodec "github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/protocol/amqp"
	"github.com/oncemq/oncemq/internal/protocol/amqp/engine"
)

// qpidClient imitates Qpid JMS. It uses none of our extensions, and has one session with local transactions. It
// waits for the answer to each declare and each send, and acknowledges messages inside the transaction without
// settling them. Sometimes it stops its consumer, as Connection.stop does in JMS.
//
// When it loses its connection, the open transaction counts as rolled back, or as unknown if the discharge was
// already written. It resends an unanswered non-transacted message with the same message ID on the reattached
// link. The broker must store that message once (C9).
type qpidClient struct {
	*amqpClient
	in, out   string
	rcv, snd  *engine.Link
	co        *engine.Link
	waiting   []taken
	tag       uint64
	left      int
	number    int
	t         *txn
	txn       []byte
	control   *engine.Delivery // an unanswered request to the coordinator
	discharge bool             // control is a discharge, not a declare
	sending   *engine.Delivery
	sent      *message // the unanswered message, if it was sent outside a transaction
	again     *message // that message, if it must be resent
	steps     int
	starved   bool   // it is waiting for credit
	credit    uint32 // the consumer's credit
	stopped   bool   // the consumer is stopped
	leaving   bool
}

// taken is a prefetched delivery.
type taken struct {
	d *engine.Delivery
	m *message
}

func (w *workload) newQpidClient(name, in, out string, transactions int) *qpidClient {
	p := &qpidClient{amqpClient: w.newAMQPClient(name), in: in, out: out, left: transactions, credit: 5}
	if w.chance(50) {
		p.credit = 100
	}
	p.open = func() *amqp.Open {
		o := p.sole()
		o.Properties = msgcodec.Map{{Key: amqp.PropProduct, Value: "QpidJMS"}}
		return o
	}
	p.event = p.moved
	p.reset = p.forget
	p.ended = p.gone
	return p
}

// forget drops the state of a lost connection.
func (p *qpidClient) forget() {
	if p.t != nil {
		p.abandon()
	}
	if p.sent != nil {
		p.w.count("plain send unknown")
		p.again = p.sent
	}
	p.rcv = nil
	p.snd = nil
	p.co = nil
	p.waiting = nil
	p.control = nil
	p.sending = nil
	p.sent = nil
	p.txn = nil
	p.stopped = false
}

// abandon ends the open transaction after the connection is lost.
func (p *qpidClient) abandon() {
	t := p.t
	p.t = nil
	if t.asked && p.discharge && p.control != nil && p.control.Written() {
		p.w.count("plain commit unknown")
		return
	}
	t.asked = false
	t.decide(p.w.checker, undone, p.a.name)
}

func (p *qpidClient) moved(ev *engine.Event) {
	switch ev.Kind {
	case engine.SessionBegun:
		p.attach()
	case engine.Received:
		m := p.w.checker.delivered(p.a.name, p.in, bytes.Clone(ev.Delivery.Payload))
		if m != nil {
			p.w.checker.checkFencing(p.a, m, p.in, attemptOf(ev.Delivery.Tag()), p.w.now)
			p.waiting = append(p.waiting, taken{ev.Delivery, m})
		}
	case engine.Disposed:
		for _, d := range ev.Deliveries {
			p.disposed(d, ev.State)
		}
	case engine.Credit:
		if (p.t == nil || p.starved) && p.control == nil && p.sending == nil {
			p.think()
		}
	default:
	}
}

// attach attaches the links to the coordinator, the output queue and the input queue.
func (p *qpidClient) attach() {
	co := *amqp.NewAttach("tx", amqp.RoleSender)
	co.Source = &amqp.Source{Outcomes: outcomes}
	co.Coordinator = &amqp.Coordinator{Capabilities: []msgcodec.Symbol{amqp.CapLocalTransactions}}
	var err [3]error
	p.co, err[0] = p.session.Attach(co)
	p.snd, err[1] = p.sender("qpid-jms:sender:"+p.a.name, p.out)
	p.rcv, err[2] = p.receiver("in", p.in)
	if errors.Join(err[:]...) != nil {
		p.reconnect(time.Second)
		return
	}
	_ = p.rcv.SetCredit(p.credit, false)
}

// stop withdraws the consumer's credit for a while.
func (p *qpidClient) stop() {
	if p.stopped || p.w.windingDown {
		return
	}
	p.w.count("consumer stopped")
	p.stopped = true
	_ = p.rcv.SetCredit(0, false)
	serial := p.serial
	p.a.soon(time.Second, 3*time.Second, func() {
		if p.serial == serial && p.stopped {
			p.stopped = false
			_ = p.rcv.SetCredit(p.credit, false)
			p.work()
		}
	})
}

// think schedules the next step on this connection.
func (p *qpidClient) think() {
	p.steps++
	p.starved = false
	steps := p.steps
	p.soon(p.pace, func() {
		if p.steps == steps {
			p.next()
		}
	})
}

// next begins a transaction, adds an operation to it, or ends it.
func (p *qpidClient) next() {
	switch {
	case p.control != nil || p.sending != nil || p.co == nil || p.co.Credit() == 0 || p.snd.Credit() == 0:
		p.starved = p.control == nil && p.sending == nil
		return // an answer or new credit schedules the next step
	case p.again != nil:
		p.w.count("plain send said again")
		p.sent, p.again = p.again, nil
		p.sending = p.send(p.snd, nil, p.payload(p.sent))
		return
	case p.t == nil && p.w.windingDown:
		return // it keeps its prefetched messages until leave
	case p.t == nil && p.left == 0:
		p.leave()
		return
	case p.w.chance(8):
		p.stop()
	case p.t == nil && p.w.chance(20):
		p.sent = p.w.checker.newMessage(p.out)
		p.sent.begun = true
		p.w.ops++
		p.sending = p.send(p.snd, nil, p.payload(p.sent))
		return
	case p.t == nil:
		p.left--
		p.number++
		p.t = p.w.checker.newTx(fmt.Sprintf("%s/%d", p.a.name, p.number))
		p.control, p.discharge = p.send(p.co, nil, msgcodec.AppendAMQPValue(nil, &amqp.Declare{})), false
		return
	case len(p.t.sends)+len(p.t.settles) > 0 && p.w.chance(40) || p.w.windingDown:
		p.end(p.w.chance(80))
		return
	case p.w.chance(60) && len(p.waiting) > 0:
		p.consume()
	case p.w.chance(60):
		m := p.w.checker.newMessage(p.out)
		m.tx = p.t
		p.t.sends = append(p.t.sends, m)
		p.w.ops++
		p.sending = p.send(p.snd, &amqp.TransactionalState{TxnID: p.txn}, p.payload(m))
		return
	}
	p.think()
}

// payload encodes a message with its message ID.
func (p *qpidClient) payload(m *message) []byte {
	return m.encode(&msgcodec.Properties{MessageID: m.id})
}

func (p *qpidClient) send(l *engine.Link, state amqp.DeliveryState, payload []byte) *engine.Delivery {
	p.tag++
	d, err := l.Send(engine.Transfer{Tag: binary.BigEndian.AppendUint64(nil, p.tag), State: state, Payload: [][]byte{payload}})
	if err != nil {
		p.w.fail("K14", "%s can't send: %v", p.a.name, err)
	}
	return d
}

// consume accepts the oldest prefetched message in the transaction.
func (p *qpidClient) consume() {
	x := p.waiting[0]
	p.waiting = p.waiting[1:]
	if x.d.Settled {
		return
	}
	h := &consumeAttempt{m: x.m, tx: p.t}
	x.m.settles = append(x.m.settles, h)
	p.t.settles = append(p.t.settles, h)
	p.w.ops++
	x.d.Dispose(&amqp.TransactionalState{TxnID: p.txn, Outcome: &amqp.Accepted{}}, false)
	if p.rcv.Credit() <= p.credit/2 && !p.stopped {
		_ = p.rcv.SetCredit(p.credit, false)
	}
}

func (p *qpidClient) end(commit bool) {
	p.t.asked = commit
	for _, m := range p.t.sends {
		m.begun = m.begun || commit
	}
	p.w.ops++
	p.control, p.discharge = p.send(p.co, nil,
		msgcodec.AppendAMQPValue(nil, &amqp.Discharge{TxnID: p.txn, Fail: !commit})), true
}

// disposed handles the broker's answer to a declare, a discharge or a send.
func (p *qpidClient) disposed(d *engine.Delivery, state amqp.DeliveryState) {
	switch {
	case d == p.control && !p.discharge:
		p.control = nil
		if x, ok := state.(*amqp.Declared); ok {
			p.txn = bytes.Clone(x.TxnID)
		} else {
			p.t.decide(p.w.checker, undone, p.a.name)
			p.t = nil
		}
	case d == p.control:
		p.control = nil
		p.decided(state)
	case d == p.sending && p.sent != nil:
		m := p.sent
		p.sending, p.sent = nil, nil
		if _, ok := state.(*amqp.Accepted); ok {
			m.sent = done
			p.w.checker.known(m)
		} else {
			m.sent = undone
		}
	case d == p.sending:
		p.sending = nil
	default:
		return
	}
	if !d.Settled {
		d.Dispose(nil, true)
	}
	p.think()
}

func (p *qpidClient) decided(state amqp.DeliveryState) {
	t := p.t
	p.t, p.txn = nil, nil
	_, ok := state.(*amqp.Accepted)
	switch {
	case !t.asked:
		t.decide(p.w.checker, undone, p.a.name)
	case ok:
		t.decide(p.w.checker, done, p.a.name)
	default:
		t.decide(p.w.checker, undone, p.a.name)
	}
	// The prefetched messages were not part of the transaction, so they stay with this client.
}

// leave closes the connection permanently.
func (p *qpidClient) leave() {
	if !p.leaving {
		p.leaving = true
		p.close()
		p.a.pump()
	}
}

// gone reports whether the client needs no further connection.
func (p *qpidClient) gone() bool { return p.a.dead || p.leaving && p.conn == nil }

func (p *qpidClient) over() bool {
	idle := p.t == nil && p.sent == nil && p.again == nil && p.control == nil && p.sending == nil
	return p.gone() || p.w.windingDown && !p.leaving && idle && p.co != nil && p.co.Attached()
}

// holds returns the number of its deliveries from a queue that the broker considers unsettled.
func (p *qpidClient) holds(queue string) uint64 {
	if queue != p.in || p.rcv == nil || p.a.dead {
		return 0
	}
	return uint64(p.rcv.Unsettled())
}

func (p *qpidClient) about() string {
	s := p.a.name + " (plain)"
	if p.conn == nil {
		return s + " has no connection"
	}
	s += " has a connection"
	if p.control != nil {
		s += ", waits for its coordinator"
	}
	if p.sending != nil {
		s += ", waits for the answer to a send"
	}
	if p.co != nil && p.snd != nil {
		s += fmt.Sprintf(", has credit %d and %d", p.co.Credit(), p.snd.Credit())
	}
	return s
}
