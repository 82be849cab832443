package sim

import (
	"encoding/binary"

	"github.com/oncemq/oncemq/internal/message/jms"
	wire "github.com/oncemq/oncemq/internal/protocol/core"
)

// artemisSession is a session of Artemis's or HornetQ's client, transacted or with automatic acknowledgement. It
// implements jmsSession.
type artemisSession struct {
	c         *artemisConn
	app       *jmsApp
	converter wire.Converter
	// window is the consumer's credit in bytes.
	window int
	// With individual, an acknowledgement covers one message. With blockingAcks, it is answered.
	individual, blockingAcks bool

	correlation int64 // of the latest blocking call
	sent        uint64
	buffer      []artemisDelivery
	// spent counts the bytes of deliveries for which no credit has been returned.
	spent int
	// heldAck is the latest delivery that a transaction has consumed and not acknowledged, or 0.
	heldAck                       int64
	stopped, worked, rollbackOnly bool
	closed                        bool
}

type artemisDelivery struct {
	id     int64
	size   int
	stored []byte
}

func newArtemisClient(w *workload, name, in, out string, transactions int) job {
	version := []wire.Version{wire.VersionHornetQ, wire.VersionClientID, wire.Newest, wire.Newest}[w.rng.IntN(4)]
	c := &artemisConn{dialer: w.newDialer(name), codec: wire.Codec{Version: version}, cutPercent: 15 * w.rng.IntN(3)}
	s := &artemisSession{
		c: c, app: newJMSApp(&c.dialer, in, out, transactions), converter: wire.Converter{Version: version},
		window: []int{200, 2000, 1 << 20}[w.rng.IntN(3)], individual: w.chance(30), blockingAcks: w.chance(50),
		correlation: wire.NoCorrelation,
	}
	c.session, c.a.m, c.a.protocol = s, c, c.adapter
	c.ended = func() bool { return c.a.dead || s.closed && !c.open }
	return s.app
}

func queueNamed(name string) wire.Destination {
	return wire.Destination{Name: name, Routing: wire.Anycast}
}

// restore creates the consumer on a new connection, without waiting for replies.
func (s *artemisSession) restore() {
	c := s.c
	queue := queueNamed(s.app.in).Address(c.codec.Version)
	s.buffer = nil
	s.spent = 0
	s.heldAck = 0
	s.rollbackOnly = s.rollbackOnly || s.app.transacted && s.worked
	if !c.codec.Version.HornetQ() {
		c.write(artemisChannel, &wire.CreateQueue{
			Address: queue, Queue: queue, Durable: true, AutoCreated: true, Routing: wire.Anycast,
			MaxConsumers: wire.NoLimit,
		})
	}
	c.write(artemisChannel, &wire.CreateConsumer{Queue: queue})
	c.write(artemisChannel, &wire.ConsumerCredit{Credits: int32(s.window)})
	if !s.stopped {
		c.write(artemisChannel, &wire.Start{})
	}
}

// nextCorrelation returns the ID of a blocking call, if the client's version gives it one from first on.
func (s *artemisSession) nextCorrelation(first wire.Version) int64 {
	s.correlation -= 1 + int64(s.c.w.rng.IntN(2))
	if s.c.codec.Version < first {
		return wire.NoCorrelation
	}
	return s.correlation
}

func (s *artemisSession) delivered(p *wire.Receive, size int) {
	stored, err := s.converter.ToStored(nil, &p.Message, queueNamed(s.app.in), socketBytes)
	if err != nil || !s.c.recovered {
		s.c.w.fail("K14", "%s got a message that it cannot take: %v", s.c.a.name, err)
		return
	}
	s.buffer = append(s.buffer, artemisDelivery{p.Message.ID, size, stored})
}

// spend returns credit once half of the window has left the buffer.
func (s *artemisSession) spend(size int) {
	if s.spent += size; s.spent >= s.window/2 && s.c.recovered {
		s.c.write(artemisChannel, &wire.ConsumerCredit{Credits: int32(s.spent)})
		s.spent = 0
	}
}

// receive also works during a failover, from the buffer of the lost connection.
func (s *artemisSession) receive(then func(opResult)) []byte {
	if len(s.buffer) == 0 {
		then(done)
		return nil
	}
	d := shift(&s.buffer)
	s.spend(d.size)
	s.worked = true
	ack := &wire.Ack{Individual: s.individual, Message: d.id}
	switch {
	case s.app.transacted && !s.individual && s.c.w.chance(80):
		s.heldAck = d.id
		then(done)
	case s.app.transacted:
		s.heldAck = 0
		s.c.tell(ack, func() { then(done) })
	case s.blockingAcks:
		ack.WantsReply = true
		s.c.ask(ack, wire.NoCorrelation, then)
	default:
		s.c.tell(ack, func() { then(pending) })
	}
	return d.stored
}

func (s *artemisSession) flushAck(then func()) {
	if id := s.heldAck; id != 0 {
		s.heldAck = 0
		s.c.tell(&wire.Ack{Message: id}, then)
		return
	}
	then()
}

func (s *artemisSession) send(m *jms.Message, then func(opResult)) {
	p := &wire.Send{}
	// The packet may wait out a failover, so it cannot share the session's converter.
	converter := wire.Converter{Version: s.c.codec.Version}
	converter.FromStored(&p.Message,
		&wire.Delivery{Stored: m.Append(nil), Expires: m.Expiration, From: queueNamed(s.app.out)})
	s.sent++
	binary.BigEndian.PutUint64(p.Message.UserID[:], s.sent)
	p.Message.HasUserID, s.worked = true, true
	if s.app.transacted {
		s.c.tell(p, func() { then(done) })
		return
	}
	p.WantsReply, p.Correlation = true, s.nextCorrelation(wire.VersionCorrelation)
	s.c.ask(p, p.Correlation, then)
}

// finish checks for a failover where the real client does: before and after the acknowledgements, and after the reply.
func (s *artemisSession) finish(commit bool, then func(opResult)) {
	if !commit || s.rollbackOnly {
		s.rollBack(func() { then(undone) })
		return
	}
	s.flushAck(func() {
		if s.rollbackOnly {
			s.rollBack(func() { then(undone) })
			return
		}
		correlation := s.nextCorrelation(wire.VersionCommitCorrelation)
		s.c.ask(&wire.Commit{Correlation: correlation}, correlation, func(v opResult) {
			if v == pending || v == done && s.rollbackOnly {
				s.c.w.count("core: an unknown outcome")
				s.rollBack(func() { then(pending) })
				return
			}
			if v == done {
				s.c.w.count("core: commit")
				s.worked = false
			}
			then(v)
		})
	})
}

// rollBack starts again if a failover interrupts it, as an application would.
func (s *artemisSession) rollBack(then func()) {
	step := func(p wire.Packet, next func()) {
		s.c.ask(p, wire.NoCorrelation, func(v opResult) {
			if v == done {
				next()
			} else {
				s.rollBack(then)
			}
		})
	}
	step(&wire.Stop{}, func() {
		s.stopped = true
		for len(s.buffer) > 0 {
			s.spend(shift(&s.buffer).size)
		}
		s.flushAck(func() {
			step(&wire.Rollback{}, func() {
				s.c.tell(&wire.Start{}, func() {
					s.stopped = false
					s.worked = false
					s.rollbackOnly = false
					then()
				})
			})
		})
	})
}

func (s *artemisSession) prefetched() (int, bool) {
	if s.closed {
		return 0, false
	}
	return len(s.buffer), s.c.recovered
}

func (s *artemisSession) close() {
	s.closed = true
	if !s.c.recovered {
		s.c.hangUp()
		return
	}
	s.c.ask(&wire.Close{}, wire.NoCorrelation, func(opResult) { s.c.hangUp() })
}
