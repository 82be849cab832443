package client

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/protocol/amqp"
	"github.com/oncemq/oncemq/internal/protocol/amqp/engine"
)

// SessionID identifies a session. The broker derives it from the log entry that opens the session, so it is
// never reused (rule C1 in internal/rules.md).
type SessionID [16]byte

// maxRefusals limits the retries in a row after the broker refuses a session, a coordinator link or a query.
const maxRefusals = 3

// Session groups senders, receivers and transactions. The broker keeps a replicated record of it, so the client
// can resume it on any node by presenting its ID. If the broker has dropped that record, the session has
// expired, and the client reopens it with a new ID.
//
// A transaction starts with a declare and ends with a discharge, both sent on the coordinator link. A plain
// send is one outside any transaction.
type Session struct {
	// Opening ends when the session is first open. Closing ends when it is closed.
	Opening, Closing Op
	// RollbackOnFailover makes a failover roll back open transactions and return unsettled deliveries to their
	// queues, instead of resuming them (S1).
	RollbackOnFailover bool

	client      *Client
	plain       bool      // see OpenPlainSession
	id          SessionID // zero until the session is open, and again while it is being reopened
	nonce       [16]byte
	amqpSession *engine.Session // its AMQP session on the current connection, or nil
	up          bool            // the broker has answered the Begin, so links may be attached
	dirty       bool            // an event has arrived, so pump may have something new to send

	refusals int
	err      error // set once the session has failed or is closing
	closing  bool
	endSent  bool // End has been sent on the current connection
	closed   bool

	senders     []*Sender
	receivers   []*Receiver
	coordinator *coordinator
	linkCount   int // how many link names have been generated
	reopening   *Op
	// abandoned names the receivers that have ended here, but whose links the broker may still reserve. The next Begin
	// lists them.
	abandoned []string

	// txs are the undecided transactions, in ascending order of number. lastNumber is the highest number
	// assigned.
	txs        []*Tx
	lastNumber uint64
	acks       outcomeAcks
	settling   int // settlements that await the broker's reply
}

// OpenSession creates a session and starts to open it. rollback sets RollbackOnFailover.
func (c *Client) OpenSession(rollback bool) *Session {
	return c.openSession(&Session{client: c, RollbackOnFailover: rollback, nonce: c.uuid()})
}

func (c *Client) openSession(s *Session) *Session {
	if c.phase == phaseClosed || c.closing {
		s.err = c.closedErr()
		c.finish(&s.Opening, s.err)
		return s
	}
	c.sessions = append(c.sessions, s)
	if c.isOpen() {
		s.begin()
	}
	return s
}

func (c *Client) closedErr() error {
	if c.closeErr != nil {
		return fmt.Errorf("%w: %w", ErrClosed, c.closeErr)
	}
	return ErrClosed
}

// ID returns the session's ID, which is zero while the session is being opened.
func (s *Session) ID() SessionID { return s.id }

// Err returns why the session takes no more work, or nil.
func (s *Session) Err() error { return s.err }

// begin sends the Begin frame that opens or resumes the session on the current connection.
func (s *Session) begin() {
	b := *amqp.NewBegin()
	b.HandleMax = 0
	b.DesiredCapabilities = []message.Symbol{amqp.CapOncemqSession}
	var id any
	if s.id != (SessionID{}) {
		id = s.id[:]
	}
	b.Properties = message.Map{
		{Key: amqp.PropSession, Value: id},
		{Key: amqp.PropNonce, Value: message.UUID(s.nonce)},
		{Key: amqp.PropRollback, Value: s.RollbackOnFailover},
	}
	if len(s.abandoned) > 0 {
		b.Properties = append(b.Properties, message.Pair{Key: amqp.PropClosedLinks, Value: closedLinks(s.abandoned)})
	}
	if s.plain {
		b.DesiredCapabilities = []message.Symbol{amqp.CapOncemqBridge}
		b.Properties = nil
		b.IncomingWindow = amqp.BridgeWindow
	}
	es, err := s.client.conn.Begin(b)
	if isEndedError(err) {
		return
	}
	if err != nil {
		s.fail(err)
		return
	}
	es.Data = s
	s.amqpSession = es
}

// isEndedError reports whether an engine call failed because the connection or session has just ended. That
// happens when, for example, a Begin and a Close arrive in one read. The caller can ignore the error: a pending
// event reports the end, and the work is repeated on the next connection.
func isEndedError(err error) bool {
	return errors.Is(err, engine.ErrEnded) || errors.Is(err, engine.ErrClosed)
}

// onBegin handles the broker's Begin, which carries the session's ID, and attaches the session's links. An ID
// other than the one that the client asked to resume means that the old session has expired.
func (s *Session) onBegin(b *amqp.Begin) {
	if b == nil || s.closed {
		return
	}
	if s.plain {
		s.onUp()
		return
	}
	v, _ := b.Properties.Lookup(string(amqp.PropSession))
	raw, _ := v.([]byte)
	if len(raw) != len(s.id) {
		if open := s.client.conn.Remote(); open == nil || !slices.Contains(open.OfferedCapabilities, amqp.CapOncemqClient) {
			s.fail(ErrNotOncemq)
		}
		return // the session is refused, and an End with the reason follows
	}
	id := SessionID(raw)
	if s.id != (SessionID{}) && s.id != id {
		s.expire()
	}
	fresh := s.id == (SessionID{})
	s.id = id
	if fresh {
		v, _ := b.Properties.Lookup(string(amqp.PropLastNumber))
		last, _ := v.(uint64)
		s.lastNumber = max(s.lastNumber, last)
		s.acks.through = s.lastNumber
	}
	s.onUp()
}

// onUp attaches the links of a session that the broker has accepted.
func (s *Session) onUp() {
	s.up, s.refusals = true, 0
	s.abandoned = nil
	s.client.gotReply = true
	s.client.finish(&s.Opening, nil)
	if s.reopening != nil {
		s.client.finish(s.reopening, nil)
	}
	for _, r := range s.receivers {
		if r.link == nil { // a callback of Opening may have attached it already
			r.attach()
		}
	}
	for _, snd := range s.senders {
		if snd.link == nil && !snd.dormant {
			snd.attach()
		}
	}
	if s.coordinator != nil && s.coordinator.link == nil {
		s.coordinator.attach()
	}
}

// onEnd handles the broker's End. If the client asked for it, the session is closed. If the session was up, the
// node has a problem and the client fails over. Otherwise the End is a refusal to open or resume the session,
// and its condition decides whether the client retries, fails over or gives up.
func (s *Session) onEnd(e *engine.Error, now time.Time) {
	_ = s.amqpSession.End(nil)
	wasUp := s.up
	s.onDisconnect()
	if s.closing {
		s.fail(ErrClosed)
		return
	}
	err := &amqp.Error{Condition: amqp.ErrCondInternalError, Description: "the node ended the session"}
	if e != nil {
		err = &e.AMQP
	}
	if wasUp {
		s.client.gotReply = false // back off, because the next node may end the session too
		s.client.dropConnection(fmt.Errorf("session ended: %w", err), now)
		return
	}
	s.refusals++
	switch {
	case s.refusals > maxRefusals, isPermanent(err.Condition):
		s.fail(refusalError(err))
	case err.Condition == amqp.ErrCondNotFound: // only this condition means that the session has expired
		s.expire()
		s.begin()
	case err.Condition == amqp.ErrCondResourceLimitExceeded:
		// Another node would refuse too, and failing over would disturb the other sessions.
		if s.refusals == maxRefusals {
			s.fail(refusalError(err))
			return
		}
		s.begin()
	default:
		s.refusals = 0
		s.client.dropConnection(fmt.Errorf("session refused: %w", err), now)
	}
}

// onDisconnect handles the loss of the connection. Unfinished work waits for the next one.
func (s *Session) onDisconnect() {
	s.amqpSession = nil
	s.up = false
	s.endSent = false
	for _, snd := range s.senders {
		snd.onDisconnect()
	}
	if s.coordinator != nil {
		s.coordinator.onDisconnect()
	}
	// Receivers go before transactions, so that a transaction that ends below does not try to return its
	// deliveries on the lost connection.
	for _, r := range s.receivers {
		r.onDisconnect()
	}
	for _, tx := range append([]*Tx(nil), s.txs...) {
		tx.onDisconnect()
	}
}

// expire handles the news that the broker no longer knows the session, and prepares to reopen it with a new ID.
// Commits that may have been applied are resolved by queries, and plain sends that may have been stored end as
// unknown. Open transactions are rolled back. The remaining sends continue in the new session.
func (s *Session) expire() {
	for _, snd := range s.senders {
		snd.expire(ErrExpired)
	}
	for _, tx := range append([]*Tx(nil), s.txs...) {
		tx.expire(ErrExpired)
	}
	for _, r := range s.receivers {
		r.expire(ErrExpired)
	}
	s.id, s.nonce = SessionID{}, s.client.uuid()
	s.lastNumber, s.acks = 0, outcomeAcks{}
}

// hasUnanswered reports whether a declare, discharge, plain send or settlement awaits the broker's reply.
func (s *Session) hasUnanswered() bool {
	for _, tx := range s.txs {
		if tx.declare != nil || tx.discharge != nil {
			return true
		}
	}
	for _, snd := range s.senders {
		if snd.inFlight > 0 {
			return true
		}
	}
	return s.settling > 0
}

// awaitsReply reports whether the node owes this session a reply, in which case a silent node is abandoned. A
// send that is waiting for credit does not count, because a healthy node may withhold credit and send nothing.
func (s *Session) awaitsReply() bool {
	if s.amqpSession == nil || s.foreign() {
		return false
	}
	if !s.up || s.endSent || s.hasUnanswered() || s.coordinator.awaitsReply() {
		return true
	}
	for _, snd := range s.senders {
		if snd.awaitsReply() {
			return true
		}
	}
	for _, r := range s.receivers {
		if r.awaitsReply() {
			return true
		}
	}
	return false
}

// pump passes whatever can be sent now to the AMQP engine: declares, settlements, sends and discharges, in that
// order. Other methods only change state and then call pump, so a first attempt and a replay after a failover
// take the same path.
func (s *Session) pump() {
	s.dirty = false
	if !s.up {
		return
	}
	for i := 0; i < len(s.txs); i++ {
		s.txs[i].pumpDeclare()
	}
	for _, r := range s.receivers {
		r.pump()
	}
	for _, snd := range s.senders {
		snd.pump()
	}
	for i := 0; i < len(s.txs); {
		tx := s.txs[i]
		tx.pumpDischarge()
		if i < len(s.txs) && s.txs[i] == tx {
			i++
		}
	}
	s.endIfIdle()
}

// linkName generates a link name that is unique within the client. kind is "s" for a sender, "r" for a receiver
// and "c" for the coordinator. The link keeps its name across failovers.
func (s *Session) linkName(kind, address string) string {
	s.linkCount++
	return fmt.Sprintf("%s:%x:%d:%s", kind, s.nonce[:8], s.linkCount, address)
}

// Reopened returns an Op that ends when the session has an ID again, or has failed.
func (s *Session) Reopened() *Op {
	if s.reopening == nil || s.reopening.done {
		s.reopening = &Op{}
		if s.closed || s.id != (SessionID{}) {
			s.client.finish(s.reopening, s.err)
		}
	}
	return s.reopening
}
