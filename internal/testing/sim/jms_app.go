package sim

import (
	"fmt"

	"github.com/oncemq/oncemq/internal/message/jms"
)

// jmsSession is a vendor's JMS session, with one consumer and one producer. One call is in progress at a time.
// Each ends by calling then with the result that the application sees: done for success, undone for an error
// that guarantees that the call had no effect, and pending for any other error.
type jmsSession interface {
	// receive returns a message in its stored form, or nil if none is prefetched. It acknowledges the message.
	receive(then func(opResult)) []byte
	send(m *jms.Message, then func(opResult))
	// finish commits or rolls back, and starts the next transaction. The result is that of the transaction.
	finish(commit bool, then func(opResult))
	// prefetched returns the number of messages that wait for receive, and false while the session is reconnecting.
	prefetched() (int, bool)
	close()
}

// jmsApp is an application on a jmsSession. It moves messages from one queue to another, and tells the checkers what
// the session has told it.
type jmsApp struct {
	d          *dialer
	session    jmsSession
	in, out    string
	transacted bool
	left       int  // transactions still to run, or operations if it is not transacted
	t          *txn // nil until the transaction's first operation
	sent       int
	busy       bool // a call is in progress
	closed     bool
	// unfenced is set if a new connection does not end the previous one. An unanswered send can then be stored after
	// later ones.
	unfenced bool
}

// newJMSApp returns an application that begins once start is called.
func newJMSApp(d *dialer, in, out string, transactions int) *jmsApp {
	app := &jmsApp{d: d, in: in, out: out, transacted: d.w.chance(70), left: transactions, busy: true}
	if !app.transacted {
		app.left *= 3
	}
	return app
}

// start is called when the session has been created.
func (x *jmsApp) start(s jmsSession) {
	x.session = s
	x.think()
}

func (x *jmsApp) think() {
	x.busy = false
	x.d.a.soon(0, x.d.pace, x.next)
}

func (x *jmsApp) next() {
	w := x.d.w
	switch {
	case x.closed, x.t == nil && w.windingDown: // it keeps what it has prefetched, until it is told to leave
		return
	case x.t == nil && x.left == 0:
		x.leave()
		return
	}
	x.busy = true
	if x.t == nil {
		x.left--
	}
	if x.t == nil && x.transacted {
		x.t = w.checker.newTx(fmt.Sprintf("%s/%d", x.d.a.name, x.left))
	}
	switch {
	case x.t != nil && (w.windingDown || len(x.t.sends)+len(x.t.settles) > 0 && w.chance(40)):
		x.finish(w.chance(80))
	case w.chance(55):
		x.receive()
	default:
		x.send()
	}
}

// after continues after a send or receive. An application rolls back if one of them fails.
func (x *jmsApp) after(v opResult) {
	if x.t != nil && v != done {
		x.finish(false)
		return
	}
	x.think()
}

func (x *jmsApp) receive() {
	w, h := x.d.w, &consumeAttempt{tx: x.t, by: x.d.a.name, call: x.d.w.nextMoment()}
	stored := x.session.receive(func(v opResult) {
		if h.tx == nil {
			h.result = v
		}
		x.after(v)
	})
	if stored == nil {
		return
	}
	if h.m = w.checker.delivered(x.d.a.name, x.in, stored); h.m == nil {
		return
	}
	w.ops++
	h.m.settles = append(h.m.settles, h)
	if h.tx != nil {
		h.tx.settles = append(h.tx.settles, h)
	}
}

func (x *jmsApp) send() {
	w := x.d.w
	w.ops++
	m := w.checker.newMessage(x.out)
	m.delay = 0 // JMS sends a delivery time by the client's clock, which the checkers cannot relate to the log's
	if m.tx = x.t; m.tx != nil {
		x.t.sends = append(x.t.sends, m)
	} else {
		x.sent++
		m.begun = true
		m.producer = x.d.a.name
		m.n = x.sent
	}
	view := &jms.Message{
		Type: jms.BodyBytes, Body: []byte(m.id), Durable: true, Priority: m.priority,
		Timestamp: x.d.now().UnixMilli(), To: jms.Destination{Name: []byte(x.out), Kind: jms.Queue},
	}
	if m.ttl > 0 {
		view.Expiration = view.Timestamp + m.ttl.Milliseconds()
	}
	if m.color != "" {
		view.Properties.Add([]byte("color"), jms.String([]byte(m.color)))
	}
	x.session.send(view, func(v opResult) {
		if m.tx == nil {
			m.sent = v
			if v == pending && x.unfenced {
				m.producer = ""
			}
			w.checker.known(m)
		}
		x.after(v)
	})
}

func (x *jmsApp) finish(commit bool) {
	t := x.t
	x.d.w.ops++
	t.asked = commit
	for _, m := range t.sends {
		m.begun = commit
	}
	x.session.finish(commit, func(v opResult) {
		t.decide(x.d.w.checker, v, x.d.a.name)
		x.t = nil
		x.think()
	})
}

func (x *jmsApp) leave() {
	if !x.closed && x.session != nil {
		x.closed = true
		x.session.close()
		x.d.a.pump()
	}
}

func (x *jmsApp) over() bool {
	if x.d.a.dead || x.closed {
		return true
	}
	if x.busy || x.t != nil {
		return false
	}
	_, connected := x.session.prefetched()
	return connected
}

func (x *jmsApp) holds(queue string) uint64 {
	if queue != x.in || x.d.a.dead || x.session == nil {
		return 0
	}
	n, _ := x.session.prefetched()
	return uint64(n)
}

func (x *jmsApp) about() string { return x.d.a.name + " (JMS) waits for a call or a connection" }
