package gateway

import (
	"cmp"

	"github.com/oncemq/oncemq/internal/broker/command"
)

// proposeRollback proposes the rollback that answers Finish.
func (t *Tx) proposeRollback() {
	if b, xa := t.port.(*branchPort); xa && b.associations > 0 {
		t.noteRollback() // another session is still working in it
	} else {
		t.endLate()
	}
	rest := t.returnAsAsked(AtFinish)
	for _, d := range t.deliveries {
		d.k.WithdrawUnwanted()
	}
	r := t.rollbackCommand(cmp.Or(t.cause.Reason, command.ReasonClient))
	r.Settles, r.Request = rest, t.expectDecision()
	t.c.records.add(r)
	*r = command.Rollback{}
	t.closeAcquired(false) // now, so that they are back before the client's next request
}

// chosenOutcome asks the port what becomes of the settled deliveries. A rollback must not consume them.
func (t *Tx) chosenOutcome(stage RollbackStage) (command.Disposition, bool) {
	outcome, ok := t.port.OnRollback(t.cause, stage)
	ok = ok && outcome.Outcome != command.Accepted && CheckDisposition(&outcome) == nil
	return outcome, ok
}

// returnAsAsked returns the settled deliveries in the way that the port chooses. It returns the settlements that are
// left for the rollback.
func (t *Tx) returnAsAsked(stage RollbackStage) (rest []command.TxSettle) {
	outcome, ok := t.chosenOutcome(stage)
	if !ok {
		return forRollback(t.settles)
	}
	for _, s := range t.settles {
		if !s.Settled {
			rest = append(rest, s)
			continue
		}
		t.c.records.add(&command.Settle{
			Conn: t.c.id, Link: s.Link, Refs: []command.DeliveryRef{s.Ref}, Disposition: outcome,
		})
	}
	return forRollback(rest)
}

// rollbackCommand returns the connection's scratch Rollback, filled in for the transaction.
func (t *Tx) rollbackCommand(reason string) *command.Rollback {
	r := &t.c.records.scratch.rollback
	*r = command.Rollback{
		Conn: t.c.id, Tx: t.recordID(), Named: t.named, Reason: reason, Known: t.known, Settles: t.settles,
	}
	return r
}

// kill rolls the transaction back before Finish. Its deliveries return at once, unless it has reached a limit.
// Finish will report why.
func (t *Tx) kill(reason string, why *Refusal) {
	if t.phase == txDead || t.phase == txDeciding {
		return
	}
	t.cause = Cause{Reason: reason, Refusal: why}
	if reason == command.ReasonTooLarge || reason == command.ReasonLimit {
		t.holdSettled()
	}
	t.noteRollback()
	rest := t.returnAsAsked(BeforeFinish)
	records, r := &t.c.records, t.rollbackCommand(reason)
	r.Settles = rest
	if t.named {
		// The deliveries get a command of their own. They must return even if the state rejects the name, and no answer
		// would report that.
		r.Settles = nil
		records.add(r)
		*r = command.Rollback{Conn: t.c.id, Reason: reason, Settles: rest}
	}
	if len(r.Settles) > 0 || !r.Tx.IsZero() {
		records.add(r)
	}
	*r = command.Rollback{}
	t.closeOut(false)
	t.phase = txDead
}

// Abandon rolls back and forgets the matching transactions, because the client can no longer finish them (T7). It
// leaves those that are being decided.
func (c *Conn) Abandon(match func(*Tx) bool) { c.abandon(c.txs.matching(match)) }

func (c *Conn) abandon(txs []*Tx) {
	for _, t := range txs {
		if t.phase == txDeciding {
			continue
		}
		reason := command.ReasonClient
		if t.numbered {
			reason = command.ReasonSessionEnded
		}
		t.kill(reason, nil)
		t.endLate()
		c.txs.remove(t.id)
	}
}
