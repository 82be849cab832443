package sim

import (
	"errors"
	"fmt"
	"time"

	"github.com/oncemq/oncemq/internal/client"
	msgcodec "github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/protocol/amqp"
)

// scriptedClient is a Go client with one session, which a scenario controls.
type scriptedClient struct {
	*goClient
	stage     *stage
	name      string
	senders   map[string]*client.Sender
	receivers map[string]*client.Receiver
	number    int // the number of transactions that it has begun
}

// goClient starts a Go client that connects to the given node first, and waits until its session is open.
func (s *stage) goClient(name string, at *node) *scriptedClient {
	p := s.startClient(name, at)
	s.until(name+" has a session", func() bool { return p.s.ID() != client.SessionID{} })
	return p
}

// startClient starts a Go client without waiting for its session.
func (s *stage) startClient(name string, at *node) *scriptedClient {
	p := &scriptedClient{
		stage: s, name: name, senders: map[string]*client.Sender{},
		receivers: map[string]*client.Receiver{},
	}
	s.simulation.workload.firstNode = at.id
	p.goClient = s.workload.newGoClient(name, false, func() {})
	s.clients = append(s.clients, p)
	return p
}

// at returns the node that the client is connected to, or nil.
func (p *scriptedClient) at() *node {
	if p.a.sock == nil {
		return nil
	}
	return p.a.sock.node
}

func (p *scriptedClient) sender(queue string) *client.Sender {
	if p.senders[queue] == nil {
		p.senders[queue] = p.s.NewSender(queue, "")
	}
	return p.senders[queue]
}

// listen attaches a receiver; prefetch is how many messages it holds at a time.
func (p *scriptedClient) listen(queue string, prefetch int) *client.Receiver {
	if p.receivers[queue] == nil {
		r := p.s.NewReceiver(queue, "", prefetch)
		p.k.available[r] = func() {}
		p.receivers[queue] = r
		p.a.pump()
	}
	return p.receivers[queue]
}

// sending is a send outside a transaction.
type sending struct {
	m *message
	x *client.Send
}

// send sends a message without waiting.
func (p *scriptedClient) send(queue string) *sending { return p.sendOf(queue, 0) }

// sendOf sends a message with size bytes of padding.
func (p *scriptedClient) sendOf(queue string, size int) *sending {
	m := p.w.checker.newMessage(queue)
	p.w.logf("%s sends %s to queue %s", p.name, m.id, queue)
	return p.hand(p.sender(queue), m, padded(m, size))
}

// hand sends a message on a link, and records the result when it arrives.
func (p *scriptedClient) hand(snd *client.Sender, m *message, payload []byte) *sending {
	m.producer, m.n, m.begun = p.name, len(p.w.checker.history.list), true
	x := &sending{m: m, x: snd.Send(payload)}
	p.k.then(&x.x.Op, func() {
		switch err := x.x.Err(); {
		case err == nil:
			m.sent = done
			p.w.logf("%s is told: %s is stored", p.name, m.id)
		case !errors.Is(err, client.ErrUnknown):
			m.sent = undone
			p.w.logf("%s is told: %s is refused", p.name, m.id)
		default:
			p.w.logf("%s is told: whether %s is stored is unknown", p.name, m.id)
		}
	})
	p.a.pump()
	return x
}

// stores sends a message and waits for the answer.
func (p *scriptedClient) stores(queue string) *message {
	x := p.send(queue)
	p.stage.until(x.m.id+" is stored", x.x.Done)
	return x.m
}

// padded returns an encoded message with size bytes of padding.
func padded(m *message, size int) []byte {
	var b []byte
	if size > 0 {
		b = msgcodec.AppendApplicationProperties(nil, msgcodec.Map{{Key: "padding", Value: make([]byte, size)}})
	}
	return append(b, m.payload()...)
}

// taking is a delivery that a client has received.
type taking struct {
	m    *message
	d    *client.Delivery
	x    *client.Settlement
	told bool
	err  error
}

// take waits for the next delivery and returns it.
func (p *scriptedClient) take(queue string) *taking {
	var t *taking
	r := p.listen(queue, 1)
	p.stage.within(100*time.Second, p.name+" gets a message of queue "+queue, func() bool {
		if t == nil {
			if t = p.got(r, queue); t == nil {
				p.a.pump()
			}
		}
		return t != nil
	})
	return t
}

// got returns a delivery that has already arrived, or nil.
func (p *scriptedClient) got(r *client.Receiver, queue string) *taking {
	d := r.Take()
	if d == nil {
		return nil
	}
	m := p.w.checker.delivered(p.name, queue, d.Payload)
	p.w.logf("%s gets %s, hand-out %d", p.name, m.id, d.Attempt())
	p.a.pump()
	return &taking{m: m, d: d}
}

// accept accepts a delivery outside a transaction, without waiting.
func (p *scriptedClient) accept(t *taking) {
	p.w.logf("%s accepts %s", p.name, t.m.id)
	h := &consumeAttempt{m: t.m}
	t.m.settles = append(t.m.settles, h)
	t.x = t.d.Settle(&amqp.Accepted{})
	p.k.then(&t.x.Op, func() {
		t.told, t.err = true, t.x.Err()
		switch {
		case t.err == nil:
			h.result = done
			p.w.logf("%s is told: %s is consumed", p.name, t.m.id)
		case errors.Is(t.err, client.ErrDeliveryLost):
			h.result = undone
			p.w.logf("%s is told: %s was lost to it", p.name, t.m.id)
		default:
			p.w.logf("%s is told: %v", p.name, t.err)
		}
	})
	p.a.pump()
}

// consumes takes a message, accepts it and waits for the answer.
func (p *scriptedClient) consumes(queue string) *message {
	t := p.take(queue)
	p.accept(t)
	p.stage.until(t.m.id+" is consumed", func() bool { return t.told })
	return t.m
}

// scriptedTx is a transaction of a scriptedClient.
type scriptedTx struct {
	p  *scriptedClient
	tx *client.Tx
	t  *txn

	gaveUp bool // the client has stopped waiting for the outcome
}

func (p *scriptedClient) begin() *scriptedTx {
	tx, err := p.s.Begin()
	if err != nil {
		p.stage.stop("%s can't begin: %v", p.name, err)
	}
	p.number++
	d := &scriptedTx{p: p, tx: tx, t: p.w.checker.newTx(fmt.Sprintf("%s/%d", p.name, p.number))}
	d.t.id, d.t.named = tx.ID(), true
	return d
}

// settle accepts a message in the transaction.
func (d *scriptedTx) settle(t *taking) {
	d.p.w.logf("%s accepts %s in transaction %s", d.p.name, t.m.id, d.t.name)
	h := &consumeAttempt{m: t.m, tx: d.t}
	t.m.settles, d.t.settles = append(t.m.settles, h), append(d.t.settles, h)
	if err := d.tx.Settle(t.d, &amqp.Accepted{}); err != nil {
		d.p.stage.stop("%s can't enlist %s: %v", d.p.name, t.m.id, err)
	}
	d.p.a.pump()
}

// send sends a message in the transaction.
func (d *scriptedTx) send(queue string) *message {
	m := d.p.w.checker.newMessage(queue)
	d.p.w.logf("%s sends %s to queue %s in transaction %s", d.p.name, m.id, queue, d.t.name)
	m.tx, d.t.sends = d.t, append(d.t.sends, m)
	if _, err := d.tx.Send(d.p.sender(queue), m.payload()); err != nil {
		d.p.stage.stop("%s can't send: %v", d.p.name, err)
	}
	d.p.a.pump()
	return m
}

// commit requests the commit without waiting.
func (d *scriptedTx) commit() {
	d.p.w.logf("%s asks for the commit of %s", d.p.name, d.t.name)
	d.t.asked = true
	for _, m := range d.t.sends {
		m.begun = true
	}
	d.tx.Commit()
	d.p.k.then(&d.tx.Op, func() {
		if !d.gaveUp {
			d.told(d.tx.Result())
		}
	})
	d.p.a.pump()
}

func (d *scriptedTx) told(outcome client.TxOutcome, reason error) {
	because := ""
	if reason != nil {
		because = fmt.Sprintf(" (%v)", reason)
	}
	switch outcome {
	case client.TxCommitted:
		d.p.w.logf("%s is told: %s is committed", d.p.name, d.t.name)
		d.t.decide(d.p.w.checker, done, d.p.name)
	case client.TxRolledBack:
		d.p.w.logf("%s is told: %s is rolled back%s", d.p.name, d.t.name, because)
		d.t.decide(d.p.w.checker, undone, d.p.name)
	case client.TxUnknown:
		d.p.w.logf("%s is told: whether %s is committed is unknown%s", d.p.name, d.t.name, because)
	}
}

// committed waits for the outcome, which must be "committed".
func (d *scriptedTx) committed() {
	d.p.stage.until("the outcome of "+d.t.name+" is known", d.tx.Done)
	outcome, reason := d.tx.Outcome()
	d.p.stage.must(outcome == client.TxCommitted, "%s is %v (%v), not committed", d.t.name, outcome, reason)
}

// rolledBack waits for the outcome, which must be "rolled back".
func (d *scriptedTx) rolledBack() {
	d.p.stage.until("the outcome of "+d.t.name+" is known", d.tx.Done)
	outcome, reason := d.tx.Outcome()
	d.p.stage.must(outcome == client.TxRolledBack, "%s is %v (%v), not rolled back", d.t.name, outcome, reason)
}

// ask queries the outcome of a transaction. If decide is set, an undecided transaction is rolled back first.
func (p *scriptedClient) ask(id client.TxID, name string, decide bool) string {
	q := &client.Query{ID: id, Decide: decide}
	p.k.c.StartQuery(q)
	p.a.pump()
	p.stage.until(p.name+" has an answer", q.Done)
	p.w.logf("%s asks the log for %s: %s", p.name, name, q.State)
	if q.Err() != nil {
		p.stage.stop("%s asks for %s: %v", p.name, name, q.Err())
	}
	return q.State
}
