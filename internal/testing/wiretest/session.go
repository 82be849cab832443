package wiretest

import (
	"github.com/oncemq/oncemq/internal/message/jms"
	"github.com/oncemq/oncemq/internal/protocol/openwire"
)

// Queue returns the destination of a queue.
func Queue(name string) openwire.Destination {
	return openwire.Destination{Kind: jms.Queue, Name: name}
}

// Bytes returns a persistent bytes message that aliases body.
func Bytes(to openwire.Destination, body []byte) *openwire.Message {
	return &openwire.Message{Kind: openwire.BodyBytes, Destination: to, Content: body, Persistent: true, Priority: 4}
}

// Session builds the commands of a session that has one producer without a destination. The caller sends them.
type Session struct {
	// Transaction is the one that sends and acknowledgements belong to, or zero.
	Transaction openwire.TransactionID

	client   *Client
	producer openwire.ProducerID
	sent     int64
}

// NewSession opens a session, without waiting for the broker.
func (c *Client) NewSession() *Session {
	id := openwire.SessionID{Connection: c.Login.ID, Value: c.nextObject()}
	s := &Session{client: c, producer: openwire.ProducerID{Connection: id.Connection, Session: id.Value, Value: 1}}
	c.Post(&openwire.SessionInfo{ID: id})
	return s
}

func (c *Client) nextObject() int64 {
	c.lastObject++
	return c.lastObject
}

// Consumer returns the command that opens a new consumer.
func (s *Session) Consumer(from openwire.Destination, prefetch int) *openwire.ConsumerInfo {
	id := openwire.ConsumerID{Connection: s.producer.Connection, Session: s.producer.Session, Value: s.client.nextObject()}
	return &openwire.ConsumerInfo{ID: id, Destination: from, Prefetch: int32(prefetch)}
}

// Stamp makes m the producer's next message, and returns it. It keeps m.ID.Text. The first call opens the
// producer.
func (s *Session) Stamp(m *openwire.Message) *openwire.Message {
	if s.sent == 0 {
		s.client.Post(&openwire.ProducerInfo{ID: s.producer})
	}
	s.sent++
	m.ID = openwire.MessageID{Text: m.ID.Text, Producer: s.producer, Sequence: s.sent}
	m.Producer = s.producer
	m.Transaction = s.Transaction
	return m
}

// Ack returns the acknowledgement for one or more deliveries of one consumer.
func (s *Session) Ack(kind openwire.AckKind, deliveries ...*openwire.MessageDispatch) *openwire.MessageAck {
	first, last := deliveries[0], deliveries[len(deliveries)-1]
	return &openwire.MessageAck{
		Kind: kind, Consumer: last.Consumer, Destination: last.Destination, Transaction: s.Transaction,
		First: first.Message.ID, Last: last.Message.ID, Count: int32(len(deliveries)),
	}
}

// Begin sets Transaction to a new local one, and returns the command that starts it.
func (s *Session) Begin() *openwire.TransactionInfo {
	return s.Enter(openwire.TransactionID{Connection: s.producer.Connection, Value: s.client.nextObject()})
}

// Enter sets Transaction, and returns the command that starts or joins it.
func (s *Session) Enter(id openwire.TransactionID) *openwire.TransactionInfo {
	s.Transaction = id
	return s.client.Step(openwire.TxBegin, id)
}

// Leave returns a step for Transaction, and clears that.
func (s *Session) Leave(op openwire.TransactionOp) *openwire.TransactionInfo {
	step := s.client.Step(op, s.Transaction)
	s.Transaction = openwire.TransactionID{}
	return step
}

// Step returns the command for a step of any transaction.
func (c *Client) Step(op openwire.TransactionOp, id openwire.TransactionID) *openwire.TransactionInfo {
	return &openwire.TransactionInfo{Connection: c.Login.ID, Transaction: id, Op: op}
}
