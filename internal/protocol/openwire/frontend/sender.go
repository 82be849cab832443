package frontend

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/gateway"
	"github.com/oncemq/oncemq/internal/protocol/openwire"
)

const (
	// partBits is the low end of a send's number, which counts the copies of a composite send.
	partBits = 8
	// maxBehind is how many commands old a repeated send can be. Command IDs have 32 bits, and wrap around.
	maxBehind = 1 << 30
	// senderPrefix begins the name under which the ledger keeps a session's numbers. The session's ID follows.
	senderPrefix = "session-"
)

// sender stores a session's messages through one anonymous producer. It implements gateway.ProducerPort.
//
// A session sends in the order of its command IDs, and keeps a message's ID if it repeats it after a failover. Those
// IDs therefore number the sends, and the state stores each number once (C9).
type sender struct {
	c       *conn
	session *session
	// gw is added with the first message.
	gw     *gateway.Producer
	credit uint32
	// queue has the messages that wait for credit, because OpenWire has none.
	queue []messageCopy
	// unfinished counts the copies that wait here, or whose result the client awaits.
	unfinished pending
	resuming   bool // it is in producerTable.credited, or continuing

	// last is the highest number of any connection's sends.
	last uint64
	// gap is set if the client may have sent messages after last that have not reached the state.
	gap bool
}

// messageCopy is a send's message for one destination, or the refusal that takes its place.
type messageCopy struct {
	gateway.Message
	of      *send
	part    int
	refusal *gateway.Refusal
}

// submit passes a message to the gateway as soon as there is credit for it.
func (s *sender) submit(m messageCopy) {
	all := &s.c.producers
	s.unfinished.add()
	if no := s.open(); no != nil {
		s.drop(m.of, no)
		return
	}
	if len(s.queue) == 0 && (s.hasCredit(&m) || (all.next.credited && all.opening != s)) {
		s.pass(m)
		return
	}
	if !m.Owned {
		m.Payload, m.Owned = slices.Clone(m.Payload), true
	}
	if len(s.queue) == 0 {
		all.waiting = append(all.waiting, s)
	}
	s.queue = append(s.queue, m)
	all.queued.add()
	all.queuedBytes += len(m.Payload) + queuedCost
	if m.of.tx != nil {
		m.of.tx.queued.add()
	}
}

func (s *sender) open() (no *gateway.Refusal) {
	if s.gw != nil {
		return nil
	}
	o := gateway.ProducerOptions{Name: senderName(s.session.id), Numbered: s.c.failover.enabled}
	if s.gw, no = s.session.gw.AddProducer(o, s); no == nil {
		s.c.producers.opening = s
	}
	return no
}

func senderName(session int64) string { return fmt.Sprint(senderPrefix, session) }

func (s *sender) hasCredit(m *messageCopy) bool {
	if m.refusal != nil {
		return s.c.producers.opening != s
	}
	s.gw.Aim(m.To.Name())
	return s.credit > 0
}

// wake schedules resume.
func (s *sender) wake() {
	if len(s.queue) > 0 && !s.resuming {
		s.resuming = true
		s.c.producers.credited = append(s.c.producers.credited, s)
		s.c.gw.WakeBy(s.c.gw.Now())
	}
}

// resume passes on the waiting messages that have credit, and drops those of a failed transaction.
func (s *sender) resume() {
	for len(s.queue) > 0 {
		m := s.queue[0]
		if tx := m.of.tx; tx != nil && tx.failure != nil {
			s.drop(m.of, tx.failure)
		} else if s.hasCredit(&m) {
			s.pass(m)
		} else {
			break
		}
		s.dequeue()
	}
	s.resuming = false
}

func (s *sender) dequeue() {
	m := s.queue[0]
	s.queue[0] = messageCopy{}
	s.queue = s.queue[1:]
	if all := &s.c.producers; len(s.queue) == 0 {
		all.waiting = slices.DeleteFunc(all.waiting, func(other *sender) bool { return other == s })
	}
	s.c.producers.queuedBytes -= len(m.Payload) + queuedCost
	if m.of.tx != nil {
		m.of.tx.queued.done()
	}
	s.c.producers.queued.done()
	s.endStarving()
}

func (s *sender) pass(m messageCopy) {
	x := m.of
	if x.tx == nil && s.c.failover.enabled {
		m.Number = s.numberOf(x.CommandID, m.part)
		s.advance(m.Number)
	}
	s.credit -= min(s.credit, 1)
	if !m.NoAnswer {
		m.Receipt = x
	}
	switch {
	case x.tx != nil && m.refusal != nil:
		x.tx.gw.Refuse(s.gw, m.Message, "", m.refusal)
	case x.tx != nil:
		x.tx.gw.Send(s.gw, m.Message)
	case m.refusal != nil:
		s.gw.Refuse(m.Message, m.refusal)
	default:
		s.gw.Send(m.Message)
	}
	if m.NoAnswer {
		s.finishCopy(x, nil)
	}
}

// numberOf extends a command ID to a number that never wraps around.
func (s *sender) numberOf(commandID int32, part int) uint64 {
	id := s.last >> partBits
	ahead := uint32(commandID) - uint32(id)
	if behind := uint64(-ahead); s.c.reconnected && behind <= min(id, maxBehind) {
		id -= behind
	} else {
		id += uint64(ahead)
	}
	return id<<partBits + uint64(part) + 1
}

// advance takes note of a send's number. The client can still repeat a message that is missing below it, and the state
// would confirm that without having it.
func (s *sender) advance(number uint64) {
	if number <= s.last {
		return
	}
	if s.gap {
		s.gw.Skip(number - 1)
	}
	s.last = number
	s.gap = false
}

// drop fails a copy that has not reached the gateway.
func (s *sender) drop(x *send, no *gateway.Refusal) {
	if x.tx != nil {
		x.tx.fail(no)
	} else {
		s.gap = true
	}
	s.finishCopy(x, no)
}

func (s *sender) finishCopy(x *send, no *gateway.Refusal) {
	x.refusal = cmp.Or(x.refusal, no)
	if no == nil {
		x.accepted++
	}
	x.left--
	if x.left == 0 {
		s.c.producers.finish(x)
	}
	s.unfinished.done()
}

func (s *sender) Opened(detail *command.SenderOpened) {
	s.last = detail.LastNumber
	s.c.producers.opening = nil
	s.wake()
}

func (s *sender) Refused(no *gateway.Refusal) {
	s.gw, s.c.producers.opening = nil, nil
	if x := &s.c.producers.next; x.starved == s {
		x.starved, x.credited = nil, true // the message must be read to be refused
	}
	s.dropQueue(no)
}

func (s *sender) dropQueue(no *gateway.Refusal) {
	for len(s.queue) > 0 {
		s.drop(s.queue[0].of, no)
		s.dequeue()
	}
}

func (s *sender) SetCredit(n uint32) {
	s.credit = n
	if n > 0 {
		s.endStarving()
		s.wake()
	}
}

func (s *sender) Ended(no *gateway.Refusal)   { s.c.gw.Force(no.Description) } // its sends get no answers any more
func (s *sender) Credit() uint32              { return s.credit }
func (*sender) Unsettled() int                { return 0 } // wire.MaxUnanswered limits them
func (*sender) Partial() (command.TxID, bool) { return command.TxID{}, false }

func (s *sender) Accepted(receipt any, _ *gateway.Tx) { s.finishCopy(receipt.(*send), nil) }

func (s *sender) Rejected(receipt any, _ *gateway.Tx, no *gateway.Refusal) {
	if x, ok := receipt.(*send); ok {
		s.finishCopy(x, no)
		return
	}
	s.c.gw.LogRefusal("an asynchronous send was dropped: " + no.Description)
	s.c.write(&openwire.ConnectionError{Exception: exceptionOf(no)})
}
