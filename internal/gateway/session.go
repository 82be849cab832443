package gateway

import (
	"cmp"
	"math"
	"slices"

	"github.com/oncemq/oncemq/internal/broker/command"
)

// Session groups producers, consumers and transactions. A new session exists on this node only. Open gives it an
// identity in the state, with which it outlives its connection and can number its transactions and sends.
type Session struct {
	c    *Conn
	port SessionPort
	id   command.SessionID
	// lastDecided is the highest transaction number that is known to be decided.
	lastDecided   uint64
	deciding      int // its part of txTable.deciding
	opening, over bool
	rollsBack     bool // see SessionOptions.Rollback
	worker        worker
	number        uint64 // orders Conn.sessions
	// These are its parts of the connection's maps.
	consumers map[uint32]*Consumer
	producers map[uint32]*Producer
	txs       []*Tx // in no particular order
}

// NewSession starts a session, which can be used at once.
func (c *Conn) NewSession(port SessionPort) *Session {
	s := &Session{c: c, port: port, consumers: make(map[uint32]*Consumer), producers: make(map[uint32]*Producer)}
	if n := len(c.sessions); n > 0 {
		s.number = c.sessions[n-1].number + 1
	}
	c.sessions = append(c.sessions, s)
	return s
}

// SessionOptions identify a session in the state.
type SessionOptions struct {
	// Nonce is the client's choice. Opening with the same nonce again finds the same session.
	Nonce [16]byte
	// ID, if not zero, is the session to resume.
	ID command.SessionID
	// Rollback returns the deliveries of a lost connection at once, instead of reserving them for the client.
	Rollback bool
	// Closed names the consumers of the session to resume that the client has closed since it lost its connection.
	Closed []string
}

// Open creates or resumes the session in the state. The port's Opened or Refused answers, and the session cannot be
// used until then.
func (s *Session) Open(o SessionOptions) {
	if r := s.checkUsable(); r != nil {
		s.port.Refused(r)
		return
	}
	s.opening = true
	s.rollsBack = o.Rollback
	if s.c.has(command.AbandonedLinks) {
		for _, name := range o.Closed {
			s.c.records.add(&command.LinkAbandon{Conn: s.c.id, Session: o.ID, Name: name})
		}
	}
	s.c.records.add(&command.SessionOpen{
		Conn: s.c.id, Nonce: o.Nonce, Session: o.ID, Rollback: o.Rollback,
		Request: s.c.expectFunc(command.EffectSessionOpened, s.onOpened),
	})
}

func (s *Session) onOpened(e *command.Effect) {
	s.opening = false
	detail, ok := e.Detail.(*command.SessionOpened)
	switch {
	case s.over && ok:
		end := command.SessionEnd{Conn: s.c.id, Session: detail.Session}
		if !detail.Resumed { // it has had no transaction, so nothing can be in doubt
			end.Known.Through = math.MaxUint64
		}
		s.c.records.add(&end)
	case s.over:
	case e.Refusal != nil || !ok:
		s.over = true
		s.forget()
		s.c.NoteRefusal("", e.Refusal)
		s.port.Refused(refusalOr(e, command.CondInternal, "the session can't be opened"))
	default:
		s.id, s.lastDecided = detail.Session, detail.LastNumber
		s.port.Opened(detail)
	}
}

// ID returns the session's identity in the state, or the zero ID if it has none.
func (s *Session) ID() command.SessionID { return s.id }

// Resumable reports whether the session has an identity in the state.
func (s *Session) Resumable() bool { return !s.id.IsZero() }

// Consumers returns the session's consumers, oldest first.
func (s *Session) Consumers() []*Consumer { return inOrder(s.consumers) }

// WindowOpened reports that ConsumerPort.Window has grown for the session's consumers.
func (s *Session) WindowOpened() {
	for _, k := range s.Consumers() {
		k.wake()
	}
}

// SessionEnding describes how a session ends. The zero value is a clean close by the client.
type SessionEnding struct {
	// Aborted means that the broker ended the session, so the client may not know and may attach its producers again.
	Aborted bool
	// KeepOutcomes means that the client does not know all of its outcomes yet. Otherwise it acknowledges them (C2).
	KeepOutcomes bool
}

// End ends the session. Its undecided transactions are rolled back (T7), and its consumers' deliveries return with
// their counts unchanged. No port is called for its producers and consumers.
func (s *Session) End(how SessionEnding) {
	c := s.c
	s.over = true
	c.abandon(slices.SortedFunc(slices.Values(s.txs), compareTxs))
	for _, k := range s.Consumers() {
		k.end(true)
	}
	for _, p := range inOrder(s.producers) {
		p.aborted = how.Aborted
		p.end(true)
	}
	if s.Resumable() {
		end := command.SessionEnd{Conn: c.id, Session: s.id}
		if !how.KeepOutcomes {
			end.Known.Through = math.MaxUint64
		}
		c.records.add(&end)
	}
	s.forget()
}

func (s *Session) forget() {
	all := s.c.sessions
	at, found := slices.BinarySearchFunc(all, s, func(a, b *Session) int { return cmp.Compare(a.number, b.number) })
	if found && all[at] == s {
		s.c.sessions = slices.Delete(all, at, at+1)
	}
}

func (s *Session) checkUsable() *Refusal {
	if s.opening || s.over {
		return refuse(command.CondIllegalState, "the session is not open")
	}
	return s.c.checkOpen()
}

// checkNewLink refuses a producer or consumer that the session cannot take.
func (s *Session) checkNewLink() *Refusal {
	if r := s.checkUsable(); r != nil {
		return r
	}
	return s.c.checkNewLink()
}

// temporaryKind returns what the state is asked to create. For a user with a quota of queues, the first temporary queue
// after a producer of questions is for the replies, and does not count. Such users exist only from feature level 3. The
// producer may be in another session: Qpid JMS creates all temporary queues in a session of its own.
func (s *Session) temporaryKind(t Temporary) command.Dynamic {
	if t.Kind != command.DynamicQueue || s.c.access.limits().Queues == 0 {
		return t.Kind
	}
	askers := s.c.in.matching(func(p *Producer) bool { return TakesQuestions(p.address) && !p.hasReplyQueue })
	if len(askers) == 0 {
		return t.Kind
	}
	askers[0].hasReplyQueue = true
	return command.DynamicReplies
}
