package sim

import (
	"errors"
	"time"

	"github.com/oncemq/oncemq/internal/message/jms"
	"github.com/oncemq/oncemq/internal/protocol/openwire"
	"github.com/oncemq/oncemq/internal/testing/wiretest"
)

// openwireSession is a session of ActiveMQ's client, transacted or with automatic acknowledgement. It implements
// jmsSession. Its redelivery policy has no limit.
type openwireSession struct {
	*wiretest.Session
	c        *openwireConn
	app      *jmsApp
	prefetch int
	// blockingAcks is the option sendAcksAsync=false.
	blockingAcks bool

	// buffer has the deliveries that wait for receive, and consumed those of the open transaction.
	buffer, consumed []*openwire.MessageDispatch
	// stale counts the deliveries at the start of consumed that came over an earlier socket.
	stale  int
	closed bool
}

func newOpenWireClient(w *workload, name, in, out string, transactions int) job {
	c := &openwireConn{
		dialer: w.newDialer(name), client: wiretest.NewClient(name),
		cutPercent: 15 * w.rng.IntN(3), tokenPercent: []int{0, 50, 100, 100}[w.rng.IntN(4)],
	}
	c.client.Greeting.Version = openwire.MinVersion + openwire.Version(w.rng.IntN(4))
	c.client.Greeting.MaxInactivity = openwireInactivity.Milliseconds()
	c.client.PullOnly = w.chance(50)
	s := &openwireSession{
		c: c, app: newJMSApp(&c.dialer, in, out, transactions),
		prefetch: []int{1, 10, 1000}[w.rng.IntN(3)], blockingAcks: w.chance(50),
	}
	c.session = s
	c.a.m, c.a.protocol = c, newOpenWireHost
	c.ended = func() bool { return c.a.dead || s.closed && !c.open }
	s.require(&c.client.Login, func() {
		s.Session = c.client.NewSession()
		s.require(s.Consumer(wiretest.Queue(in), s.prefetch), func() { s.app.start(s) })
	})
	return s.app
}

// require makes a call that no fault may turn into an exception.
func (s *openwireSession) require(p openwire.Command, then func()) {
	s.c.ask(p, func(err error) {
		if err != nil {
			s.c.w.fail("K14", "%s's %T is refused: %v", s.c.a.name, p, err)
			return
		}
		then()
	})
}

// interrupted drops the deliveries of a lost socket.
func (s *openwireSession) interrupted() {
	s.buffer = nil
	s.stale = len(s.consumed)
}

func (s *openwireSession) begin() {
	if s.app.transacted && s.Transaction.IsZero() {
		s.c.client.Post(s.Begin())
	}
}

func (s *openwireSession) receive(then func(opResult)) []byte {
	if len(s.buffer) == 0 {
		then(done)
		return nil
	}
	c, d := s.c, shift(&s.buffer)
	switch serial := c.serial; {
	case s.app.transacted:
		s.begin()
		s.consumed = append(s.consumed, d)
		if 2*len(s.consumed) >= s.prefetch {
			c.client.Post(s.Ack(openwire.AckDelivered, d))
		}
		then(done)
	case s.blockingAcks:
		c.ask(s.Ack(openwire.AckConsumed, d), func(err error) {
			if err == nil && serial == c.serial {
				then(done)
			} else {
				then(pending) // across a failover, the message may come again
			}
		})
	default:
		c.client.Post(s.Ack(openwire.AckConsumed, d))
		then(pending)
	}
	stored, err := new(openwire.Converter).ToStored(nil, d.Message, d.Destination, d.Message.ReplyTo, socketBytes)
	if err != nil {
		c.w.fail("K14", "%s got a message that it cannot take: %v", c.a.name, err)
	}
	return stored
}

func (s *openwireSession) send(m *jms.Message, then func(opResult)) {
	c, p := s.c, &openwire.Message{}
	new(openwire.Converter).FromStored(p, &openwire.Delivery{Stored: m.Append(nil), From: wiretest.Queue(s.app.out)})
	s.begin()
	s.Stamp(p)
	if s.app.transacted {
		c.client.Post(p)
		c.client.WhenConnected(func() { then(done) })
		return
	}
	written, serial := c.client.Connected(), c.serial
	c.mayCut(10 * time.Millisecond)
	c.ask(p, func(err error) {
		if written && serial != c.serial {
			c.w.count("OpenWire: a send is repeated")
		}
		if err != nil {
			then(undone)
		} else {
			then(done)
		}
	})
}

// finish checks for a failover before it writes, so one can still come in between. The real client misses one in
// further races, so this one sometimes leaves the check to the broker.
func (s *openwireSession) finish(commit bool, then func(opResult)) {
	c := s.c
	s.begin()
	commit = commit && (s.stale == 0 || c.w.chance(30))
	c.mayCut(time.Millisecond)
	c.a.soon(0, time.Millisecond, func() {
		if len(s.consumed) > 0 && (commit || s.stale == 0) {
			c.client.Post(s.Ack(openwire.AckConsumed, s.consumed...))
			if commit && !c.client.Connected() {
				c.w.count("OpenWire: an acknowledgement is dropped before its commit")
			}
		}
		c.mayCut(10 * time.Millisecond)
		if !commit {
			s.require(s.Leave(openwire.TxRollback), func() { s.finished(undone, then) })
			return
		}
		c.client.Ask(s.Leave(openwire.TxCommitOnePhase), func(_ openwire.Command, err error) {
			c.w.logf("%s's commit ends with %v", c.a.name, err)
			v := s.outcome(err)
			c.a.soon(0, 100*time.Microsecond, func() { s.finished(v, then) })
		})
	})
}

// outcome returns what an application may conclude from the answer to a commit that has just arrived.
func (s *openwireSession) outcome(err error) opResult {
	w, client := s.c.w, s.c.client
	switch {
	case err == nil && client.Connected():
		w.count("OpenWire: commit")
		return done
	case err == nil:
		w.count("OpenWire: an early answer")
		return done
	case !errors.Is(err, wiretest.ErrInDoubt):
		return undone
	case client.Greeting.Host == wiretest.PlainHost:
		w.count("OpenWire: an unknown outcome")
		return pending
	}
	w.count("OpenWire: a rollback that the token makes true")
	return undone
}

// finished delivers the messages of a failed transaction again, from the client's own memory.
func (s *openwireSession) finished(v opResult, then func(opResult)) {
	if again := s.consumed[s.stale:]; v != done && len(again) > 0 {
		s.c.client.Post(s.Ack(openwire.AckRedelivered, again...))
		s.buffer = append(again, s.buffer...)
	}
	s.consumed, s.stale = nil, 0
	then(v)
}

func (s *openwireSession) prefetched() (int, bool) {
	if s.closed {
		return 0, false
	}
	return len(s.buffer), s.c.client.Connected()
}

func (s *openwireSession) close() {
	c := s.c
	s.closed = true
	if !c.client.Connected() {
		c.hangUp()
		return
	}
	c.ask(&openwire.RemoveInfo{Object: c.client.Login.ID, LastDelivered: openwire.LastDeliveredUnset}, func(error) {
		c.client.Post(&openwire.ShutdownInfo{})
	})
}
