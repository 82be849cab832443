package frontend

import (
	"cmp"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/gateway"
	"github.com/oncemq/oncemq/internal/protocol/openwire"
)

// maxTransactions limits those that a connection remembers. The gateway has a lower limit for those with work.
const maxTransactions = 20_000

var (
	notOpen     = refusal(command.CondUnknownTx, "the transaction is not open on this connection")
	interrupted = refusal(command.CondForced, "some of its work may have been lost in a failover")
)

// txTable holds a connection's local transactions and XA branches.
type txTable struct {
	c    *conn
	byID map[openwire.TransactionID]*transaction
}

// transaction is a local transaction or an XA branch. It implements gateway.TxPort for the former.
type transaction struct {
	c  *conn
	id openwire.TransactionID
	// gw is nil until a local transaction has work, and for a branch that could not be started.
	gw *gateway.Tx
	// session is the one that has worked in it last.
	session *session
	// failure, if not nil, says why it cannot commit. Further work is dropped.
	failure *gateway.Refusal
	// committing is set once the gateway has a local transaction's commit.
	committing bool
	// suspect means that its beginning, the command begunBy, may have been a replay.
	suspect bool
	begunBy int32
	queued  pending // its messages that wait for credit
	acked   []*held
	branch  branch
}

func (t *txTable) handle(r *request, p *openwire.TransactionInfo) {
	if p.Transaction.XA || p.Op == openwire.TxRecover {
		t.handleXA(r, p)
		return
	}
	switch p.Op {
	case openwire.TxBegin:
		_, no := t.begin(p)
		r.finish(no)
	case openwire.TxCommitOnePhase:
		t.take(p).commit(r, t.note(p))
	case openwire.TxRollback:
		t.take(p).rollback(r)
	default:
		r.finish(refusal(command.CondIllegalState, "a local transaction has no step %d", p.Op))
	}
}

// begin returns a new transaction, or the one that has the ID already.
func (t *txTable) begin(p *openwire.TransactionInfo) (*transaction, *gateway.Refusal) {
	id, replay := p.Transaction, &t.c.replay
	switch {
	case t.byID[id] != nil:
		return t.byID[id], nil
	case len(t.byID) >= maxTransactions:
		return nil, tooMany(maxTransactions, "transactions")
	case len(id.Connection)+len(id.Global)+len(id.Branch) > maxID:
		return nil, refusal(command.CondInvalid, "the transaction's ID is too long")
	}
	x := &transaction{c: t.c, id: id, suspect: replay.possible, begunBy: p.CommandID}
	if x.suspect {
		replay.suspects++
	}
	t.byID[id] = x
	return x, nil
}

// lookUp returns a transaction. In place of an unknown one, it returns one that has failed.
func (t *txTable) lookUp(id openwire.TransactionID) *transaction {
	if x := t.byID[id]; x != nil {
		return x
	}
	return &transaction{c: t.c, id: id, failure: notOpen}
}

// find returns the transaction for the work of a session. It has a gw unless it has failed, or s is nil.
func (t *txTable) find(id openwire.TransactionID, s *session) *transaction {
	x := t.lookUp(id)
	switch {
	case x.failure != nil || s == nil:
		x.session = cmp.Or(x.session, s)
		return x
	case id.XA && x.branch.associations == 0:
		x.fail(refusal(command.CondIllegalState, "it had work after its end"))
	case x.gw == nil:
		x.gw, x.failure = s.gw.Begin(x)
	}
	x.session = s
	return x
}

// take removes the local transaction that p decides.
func (t *txTable) take(p *openwire.TransactionInfo) *transaction {
	x := t.lookUp(p.Transaction)
	delete(t.byID, x.id)
	x.checkComplete(p.CommandID)
	return x
}

func (t *txTable) note(p *openwire.TransactionInfo) gateway.Note {
	if !t.c.failover.enabled {
		return gateway.Note{}
	}
	return gateway.Note{Text: noteOf(p), Keep: t.c.maxAwaited()}
}

// fail makes the transaction rollback-only, unless no is nil.
func (x *transaction) fail(no *gateway.Refusal) {
	if no == nil || x.failure != nil {
		return
	}
	x.failure = no
	if x.gw != nil {
		x.gw.Fail(no)
	}
	if x.queued.count > 0 {
		x.session.sender.wake()
	}
}

// checkComplete fails a transaction that may have lost an acknowledgement before the command that ends it.
func (x *transaction) checkComplete(endedBy int32) {
	if !x.suspect {
		return
	}
	x.suspect = false
	x.c.replay.suspects--
	if !x.c.sessions.onlySends(x.session) && !x.c.replay.complete(x.begunBy, endedBy) {
		x.fail(interrupted)
	}
}

// whenReady calls commit once nothing keeps it from being proposed. The caller must report its result to
// failover.committing.
func (x *transaction) whenReady(commit func()) {
	x.queued.whenDone(func() {
		x.fail(x.c.failover.admit(x))
		x.c.failover.committing.add()
		commit()
	})
}

func (x *transaction) commit(r *request, note gateway.Note) {
	x.whenReady(func() {
		if x.gw != nil {
			x.committing = true
			if x.gw.Finish(gateway.Decision{Receipt: r, Note: note, ByCause: true}) == nil {
				return
			}
			x.fail(notOpen) // its session has ended
			x.keepAcked()
		}
		x.c.failover.committing.done()
		if x.failure != nil {
			r.finish(rolledBack(gateway.Cause{Refusal: x.failure}))
			return
		}
		r.ok()
	})
}

func (x *transaction) rollback(r *request) {
	x.dropQueued()
	if x.gw == nil || x.gw.Finish(gateway.Decision{Receipt: r, Rollback: true}) != nil {
		x.keepAcked()
		r.ok()
	}
}

// dropQueued ends the work of a transaction that its client rolls back.
func (x *transaction) dropQueued() {
	x.failure = cmp.Or(x.failure, rolledBack(gateway.Cause{}))
	if x.queued.count > 0 {
		x.session.sender.wake()
	}
}

// Finished answers a commit or a rollback. The client takes any error for a rollback, so it gets one only if that is
// true.
func (x *transaction) Finished(receipt any, result gateway.Result) {
	r := receipt.(*request)
	if x.committing {
		x.c.failover.committing.done()
	}
	if result.Cause.Reason == command.ReasonDeliveryLost && len(x.acked) > 0 {
		x.acked[0].consumer.noteStale(x.acked[0].number)
	}
	if result.Status == gateway.Done && x.failure == nil {
		x.forgetAcked()
	} else {
		x.keepAcked()
	}
	if result.Status == gateway.Done {
		r.ok()
		return
	}
	r.finish(rolledBack(result.Cause))
}

// forgetAcked drops the messages that the transaction has consumed.
func (x *transaction) forgetAcked() {
	for _, h := range x.acked {
		h.consumer.held.remove(h)
		h.consumer.flow()
	}
	x.acked = nil
}

// keepAcked lets the client acknowledge the transaction's messages again.
func (x *transaction) keepAcked() {
	for _, h := range x.acked {
		h.tx, h.counted = nil, true
	}
	x.acked = nil
}

func (*transaction) Begun(any)     {}
func (*transaction) Broken(string) {} // its commit reports that

func (*transaction) OnRollback(gateway.Cause, gateway.RollbackStage) (command.Disposition, bool) {
	return command.Disposition{}, false
}
