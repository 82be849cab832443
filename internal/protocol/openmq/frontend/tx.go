package frontend

import (
	"slices"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/gateway"
	"github.com/oncemq/oncemq/internal/protocol/openmq"
)

// maxSlots limits the transacted sessions of a connection.
const maxSlots = 1000

// txTable holds a connection's local transactions.
type txTable struct {
	c         *conn
	slots     []*slot // by index
	bySession map[int64]*slot
}

// slot is a session in the state, which numbers transactions and records their outcomes. It serves one JMS session at a
// time, so a new number shows that the client knows the earlier outcomes. Slots are reused, because JMS templates
// create a session for each transaction. It implements gateway.SessionPort.
type slot struct {
	c     *conn
	index int
	// gw is nil unless the slot is open or opening. starting is the START_TRANSACTION that waits for it.
	gw       *gateway.Session
	starting *request
	// owner is the ID of its JMS session, if inUse is set.
	owner   int64
	inUse   bool
	last    uint64 // the latest number
	current *transaction
}

// transaction is a local transaction. It implements gateway.TxPort.
type transaction struct {
	slot *slot
	id   int64
	// gw is nil until the first operation, so an empty transaction costs no log entry.
	gw *gateway.Tx
	// broken, if not nil, says why an operation could not be added.
	broken *gateway.Refusal
	// consumer is one whose messages it has acknowledged.
	consumer *consumer
}

// handle acts on any request about transactions.
func (t *txTable) handle(r *request, p *openmq.Packet) {
	t.c.recovering = false
	id, _ := p.Properties.Long("JMQTransactionID")
	switch {
	case len(p.Body) > 0, isXA(id), p.Type == openmq.RecoverTransaction:
		t.c.xa.handle(r, p)
	case p.Type == openmq.StartTransaction:
		t.onStart(r, p)
	case p.Type == openmq.EndTransaction: // for an unknown transaction, PREPARE has the fitting answer
		r.ok()
	case p.Type == openmq.PrepareTransaction:
		t.onPrepare(r, id)
	case p.Type == openmq.CommitTransaction:
		t.onCommit(r, id)
	case p.Type == openmq.VerifyTransaction:
		t.onVerify(r, id)
	default:
		t.open(id).rollback()
		r.ok()
	}
	if p.Type == openmq.RollbackTransaction {
		t.c.sessions.rolledBack(id)
	}
}

// onStart starts a session's next transaction. The session may be one of an earlier connection, if the request has
// waited out a reconnect.
func (t *txTable) onStart(r *request, p *openmq.Packet) {
	owner, _ := p.Properties.Long("JMQSessionID")
	s := t.slotFor(owner)
	switch {
	case s == nil:
		r.refuse(tooMany(maxSlots, "transacted sessions"))
	case s.starting != nil:
		r.fail(openmq.StatusError, "the session is already starting a transaction")
	case s.last == maxNumber:
		t.c.gw.Force("the connection has used up its transaction numbers")
	case s.gw == nil: // no ID may go out before every node can find its slot
		s.gw, s.starting = t.c.gw.NewSession(s), r
		s.gw.Open(gateway.SessionOptions{Nonce: t.c.nonceOf(t.c.txID(s.index, 0)), Rollback: true})
	default:
		s.start(r)
	}
}

// slotFor returns a JMS session's slot, or nil if it has none and none is left.
func (t *txTable) slotFor(owner int64) *slot {
	if s := t.bySession[owner]; s != nil {
		return s
	}
	free := slices.IndexFunc(t.slots, func(s *slot) bool { return !s.inUse && s.starting == nil })
	if free < 0 {
		if free = len(t.slots); free == maxSlots {
			return nil
		}
		t.slots = append(t.slots, &slot{c: t.c, index: free})
	}
	s := t.slots[free]
	s.owner = owner
	s.inUse = true
	t.bySession[owner] = s
	return s
}

// releaseSlot rolls back the transaction of a JMS session that ends.
func (t *txTable) releaseSlot(owner int64) {
	if s := t.bySession[owner]; s != nil {
		s.current.rollback()
		s.inUse = false
		delete(t.bySession, owner)
	}
}

// endAll lets the state forget the outcomes of a client that closes its connection.
func (t *txTable) endAll() {
	for _, s := range t.slots {
		if s.gw != nil {
			s.gw.End(gateway.SessionEnding{})
		}
	}
}

func (s *slot) Channel() uint16 { return uint16(s.owner) }

func (s *slot) Opened(detail *command.SessionOpened) {
	r := s.starting
	s.starting, s.last = nil, max(s.last, detail.LastNumber)
	s.start(r)
}

func (s *slot) Refused(no *gateway.Refusal) {
	s.starting.refuse(no)
	s.gw, s.starting = nil, nil
}

func (s *slot) start(r *request) {
	s.current.rollback()
	s.last++
	s.current = &transaction{slot: s, id: s.c.txID(s.index, s.last)}
	r.okWith("JMQTransactionID", s.current.id)
}

// open returns the local transaction with an ID if it takes operations, or else nil.
func (t *txTable) open(id int64) *transaction {
	if i := slotOf(id); i < len(t.slots) && t.slots[i].current != nil && t.slots[i].current.id == id {
		return t.slots[i].current
	}
	return nil
}

// find returns the local or XA transaction for an operation.
func (t *txTable) find(id int64) (*gateway.Tx, *gateway.Refusal) {
	if isXA(id) {
		if tx := t.c.xa.find(id); tx != nil {
			return tx, nil
		}
	} else if x := t.open(id); x != nil {
		if x.gw == nil && x.broken == nil {
			n := numberOf(id)
			x.gw, x.broken = x.slot.gw.BeginNumbered(n, command.Known{Through: n - 1}, x, nil)
		}
		return x.gw, x.broken
	}
	return nil, refusal(command.CondUnknownTx, "the transaction has ended, for example in a failover: roll it back")
}

// keepAlive restarts the idle time-out of a JMS session's transaction.
func (t *txTable) keepAlive(owner int64) {
	if s := t.bySession[owner]; s != nil && s.current != nil && s.current.gw != nil {
		s.current.gw.KeepAlive()
	}
}

// rollback rolls back an open transaction. It does nothing for nil.
func (x *transaction) rollback() {
	if x == nil {
		return
	}
	x.slot.current = nil
	if x.gw != nil {
		_ = x.gw.Finish(gateway.Decision{Rollback: true}) // it is open, so this is not refused
	}
}

func (*transaction) Begun(any)     {}
func (*transaction) Broken(string) {} // its commit reports that

func (*transaction) OnRollback(gateway.Cause, gateway.RollbackStage) (command.Disposition, bool) {
	return command.Disposition{}, false
}
