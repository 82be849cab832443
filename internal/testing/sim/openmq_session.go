package sim

import (
	"time"

	"github.com/oncemq/oncemq/internal/message/jms"
	"github.com/oncemq/oncemq/internal/protocol/openmq"
)

// openmqSession is a session of Open MQ's client, transacted or with automatic acknowledgement. It implements
// jmsSession.
type openmqSession struct {
	c   *openmqConn
	app *jmsApp
	// The IDs are those of the last connection on which they were assigned.
	id, consumer, producer, tx int64
	// stale is set if the connection was lost after the transaction started.
	stale bool

	prefetch  int32
	buffer    []openmqDelivery
	exhausted bool   // a delivery has used up the credit
	consumed  []byte // the deliveries that the transaction has acknowledged
	last      openmq.SystemID
	started   bool // the application runs
	closed    bool
}

type openmqDelivery struct {
	ack    openmq.Ack
	stored []byte
}

func newOpenMQClient(w *workload, name, in, out string, transactions int) job {
	c := &openmqConn{dialer: w.newDialer(name), sleep: openmqSleep}
	if w.chance(70) { // most runs would end during the real client's first reconnect
		c.sleep = w.between(time.Millisecond, 400*time.Millisecond)
	}
	s := &openmqSession{c: c, app: newJMSApp(&c.dialer, in, out, transactions)}
	s.prefetch = []int32{1, 4, 1000}[w.rng.IntN(3)]
	c.session, c.a.m, c.a.protocol = s, c, c.adapter
	c.ended = func() bool { return c.a.dead || s.closed && !c.open }
	return s.app
}

// packet returns a request that names the session.
func (s *openmqSession) packet(t openmq.Type) *openmq.Packet {
	p := s.c.packet(t)
	p.Properties.AddLong("JMQSessionID", s.id)
	return p
}

func (s *openmqSession) withQueue(t openmq.Type, queue string) *openmq.Packet {
	p := s.packet(t)
	p.Properties.AddString("JMQDestination", queue).AddInt("JMQDestType", 1)
	return p
}

func (s *openmqSession) addConsumer() *openmq.Packet {
	p := s.withQueue(openmq.AddConsumer, s.app.in)
	p.Properties.AddInt("JMQSize", s.prefetch)
	if s.consumer != 0 {
		p.Properties.AddLong("JMQOldConsumerID", s.consumer)
	}
	return p
}

// recreate creates the session, its consumer and its producer on a new connection.
func (s *openmqSession) recreate(then func()) {
	c := s.c
	create := c.packet(openmq.CreateSession)
	if !s.app.transacted {
		create.Properties.AddInt("JMQAckMode", 1)
	}
	link := func(queue string, add func() *openmq.Packet, name string, id *int64, then func()) {
		c.setUp(s.withQueue(openmq.CreateDestination, queue), func(*openmq.Packet) {
			c.setUp(add(), func(reply *openmq.Packet) {
				*id, _ = reply.Properties.Long(name)
				then()
			})
		})
	}
	addProducer := func() *openmq.Packet { return s.withQueue(openmq.AddProducer, s.app.out) }
	c.setUp(create, func(reply *openmq.Packet) {
		s.id, _ = reply.Properties.Long("JMQSessionID")
		link(s.app.in, s.addConsumer, "JMQConsumerID", &s.consumer, func() {
			link(s.app.out, addProducer, "JMQProducerID", &s.producer, func() {
				c.tell(c.packet(openmq.Start))
				then()
				s.startApp()
			})
		})
	})
}

func (s *openmqSession) startApp() {
	if s.started {
		return
	}
	s.started = true
	if s.app.transacted {
		s.begin(func() { s.app.start(s) })
	} else {
		s.app.start(s)
	}
}

// forget drops what belonged to a lost connection.
func (s *openmqSession) forget() {
	s.buffer = nil
	s.consumed = nil
	s.exhausted = false
	s.stale = s.app.transacted
}

// knowsOfFailover reports whether the client refuses to go on with the transaction. While it is still reconnecting, a
// call passes that check.
func (s *openmqSession) knowsOfFailover() bool { return s.stale && s.c.recovered }

func (s *openmqSession) delivered(p *openmq.Packet) {
	var m jms.Message
	if err := p.ReadMessage(&m, socketBytes); err != nil || p.Request != s.consumer || s.exhausted {
		s.c.w.fail("K14", "%s got a message for consumer %d that it cannot take: %v", s.c.a.name, p.Request, err)
		return
	}
	s.buffer = append(s.buffer, openmqDelivery{openmq.Ack{Consumer: p.Request, ID: p.ID}, m.Append(nil)})
	s.exhausted = p.Flags&openmq.FlagFlow != 0
	s.replenish()
}

// replenish grants new credit once the old is used up and half of the buffer is free.
func (s *openmqSession) replenish() {
	if held := int32(len(s.buffer)); s.exhausted && held <= s.prefetch/2 {
		s.exhausted = false
		p := s.c.packet(openmq.ResumeFlow)
		p.Properties.AddLong("JMQConsumerID", s.consumer).AddInt("JMQSize", s.prefetch-held)
		s.c.tell(p)
	}
}

// resultOf returns the result that a reply reports for its operation.
func resultOf(reply *openmq.Packet) opResult {
	switch statusOf(reply) {
	case 0:
		return pending
	case openmq.StatusOK:
		return done
	}
	return undone
}

func (s *openmqSession) receive(then func(opResult)) []byte {
	if s.knowsOfFailover() {
		then(undone)
		return nil
	} else if len(s.buffer) == 0 {
		then(done)
		return nil
	}
	d := shift(&s.buffer)
	s.replenish()
	p := s.c.packet(openmq.Acknowledge)
	p.Items.Transaction = s.tx
	p.Body = openmq.AppendAck(nil, d.ack)
	s.last = d.ack.ID
	if s.app.transacted {
		s.consumed = append(s.consumed, p.Body...)
	}
	s.c.call(p, func(reply *openmq.Packet) { then(resultOf(reply)) })
	return d.stored
}

func (s *openmqSession) send(m *jms.Message, then func(opResult)) {
	if s.knowsOfFailover() {
		then(undone)
		return
	}
	request := s.c.packet(openmq.BytesMessage).Request
	packet, _ := openmq.AppendMessage(nil, m, &openmq.Envelope{ // the name of the queue is short
		ID:    openmq.NewSystemID(m.Timestamp, [16]byte{}, uint32(s.c.store), uint32(request)),
		Flags: openmq.FlagReplyWanted, Request: request, Transaction: s.tx, Producer: s.producer,
	})
	s.c.submit(openmqCall{request, packet, func(reply *openmq.Packet) { then(resultOf(reply)) }})
}

func (s *openmqSession) prefetched() (int, bool) { return len(s.buffer), s.c.recovered }

func (s *openmqSession) close() {
	s.closed = true
	if !s.c.recovered {
		s.c.hangUp()
		return
	}
	s.c.call(s.c.packet(openmq.Goodbye), func(reply *openmq.Packet) {
		if reply != nil {
			s.c.hangUp()
		}
	})
}
