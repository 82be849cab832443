package gateway

import (
	"slices"
	"strings"

	"github.com/oncemq/oncemq/internal/broker/command"
)

// Decision is how a client ends a transaction. The zero value commits it.
type Decision struct {
	Rollback bool
	// XID, if set, prepares the transaction under this name. Conn.AskBranch decides it later (C15).
	XID string
	// ByCause means that a failed commit counts against a message only if the message can be the cause. It needs
	// feature level 3, and is ignored before.
	ByCause bool
	// Receipt comes back with the answer.
	Receipt any
	// Note is for the commit of a transaction that has neither a number nor a name.
	Note Note

	// These are for an XA branch.
	mode   command.PrepareMode
	joined []command.JoinedSends
}

// Status classifies a Result.
type Status uint8

const (
	// Done means that the transaction was committed, prepared or rolled back as the client asked.
	Done Status = iota
	// RolledBack means that the commit or prepare failed, and nothing of the transaction took effect.
	RolledBack
	// AlreadyDecided means that the transaction has another outcome from before, or that its record has expired (C10).
	AlreadyDecided
	// Refused means that the state rejected the transaction's identity, and decided nothing under it.
	Refused
)

// Result is the answer to Tx.Finish.
type Result struct {
	Status Status
	// Outcome is the recorded outcome if the status is AlreadyDecided.
	Outcome command.TxOutcome
	// Cause explains any status but Done. For Refused, only its Refusal is set.
	Cause Cause
}

// Finish proposes the transaction's decision. Unless it returns a refusal, the port's Finished answers once this node
// has applied the decision (C3). If the connection ends first, the outcome is unknown until the client asks.
func (t *Tx) Finish(d Decision) *Refusal {
	if t.phase == txDeciding || !t.listed() {
		return refuse(command.CondUnknownTx, "there is no such transaction, or it was discharged before")
	}
	if d.XID != "" {
		if r := CheckXID(d.XID); r != nil {
			return r
		}
	}
	if t.reopened && t.operations < 0 {
		t.doom(Cause{Reason: command.ReasonIncomplete})
	}
	t.decision = d
	if t.phase == txChecking {
		t.postponed = true
		return nil
	}
	t.decide()
	return nil
}

func (t *Tx) decide() {
	c, d := t.c, &t.decision
	if !d.Rollback && t.hasPartialSend() {
		t.doom(Cause{Reason: command.ReasonRefused})
		t.port.Broken("a delivery of the transaction was not complete at its discharge")
		if t.numbered {
			t.kill(command.ReasonRefused, nil)
		}
		return
	}
	if !t.numbered && !t.named && d.XID == "" && t.count() == 0 && t.cause.Reason == "" {
		t.closeOut(!d.Rollback) // there is nothing to decide, and the outcome cannot be queried
		c.txs.remove(t.id)
		t.port.Finished(d.Receipt, Result{})
		return
	}
	t.stopAcquiring()
	t.checkCommandSize()
	doomed := t.phase == txDead || t.cause.Reason != ""
	t.phase, t.used = txDeciding, c.now
	c.txs.deciding++
	t.s.deciding++
	t.paced.onProposed()
	if d.Rollback || doomed {
		t.proposeRollback()
		return
	}
	t.pauseIfGrowing()
	t.proposeCommit()
}

func (t *Tx) proposeCommit() {
	c, d := t.c, &t.decision
	if d.ByCause && c.has(command.FailuresByCause) {
		for i := range t.settles {
			t.settles[i].ByCause = true
		}
	}
	commit := &c.records.scratch.commit
	*commit = command.Commit{
		Conn: c.id, Tx: t.recordID(), Named: t.named, Operations: t.operations, Counted: uint32(t.count()),
		Known: t.known, Sends: t.sends, Settles: t.settles, Request: t.expectDecision(),
	}
	c.ledger.enter(commit, d.Note)
	c.records.reserve(t.bytes, t.count())
	if d.XID != "" {
		c.records.add(&command.Prepare{Commit: *commit, XID: d.XID, Mode: d.mode, Joined: d.joined})
	} else {
		c.records.add(commit)
	}
	*commit = command.Commit{}
	t.dropMessages()
}

func (t *Tx) expectDecision() uint64 {
	return t.c.expect(request{effect: command.EffectDecided, answer: onDecided, tx: t, receipt: t.decision.Receipt})
}

// hasPartialSend reports whether one of the transaction's messages has arrived in part (T10).
func (t *Tx) hasPartialSend() bool {
	return t.c.in.hasPartial(func(id command.TxID) bool { return id == t.id })
}

// hasPartial reports whether a message has arrived in part, and match is true for the ID of its transaction.
func (in *inflow) hasPartial(match func(command.TxID) bool) bool {
	if in.c.codec.Memory().Incomplete == 0 {
		return false
	}
	for _, p := range in.producers {
		if id, ok := p.port.Partial(); ok && match(id) {
			return true
		}
	}
	return false
}

// onDecided answers Finish.
func onDecided(r request, e *command.Effect) {
	t, c := r.tx, r.tx.c
	c.txs.deciding--
	t.s.deciding--
	t.paced.onApplied(e)
	if tell := c.node.cfg.Decided; tell != nil {
		tell(c.now.Sub(t.began), c.now.Sub(t.used))
	}
	c.txs.remove(t.id)
	if t.numbered {
		t.s.lastDecided = max(t.s.lastDecided, t.id.Number())
	}
	if e.Refusal != nil && len(t.settles) > 0 {
		// Nothing was decided under the rejected identity, so the settled deliveries return as after any rollback.
		c.records.add(&command.Rollback{Conn: c.id, Reason: command.ReasonRefused, Settles: t.settles})
	}
	result := t.resultOf(e)
	t.noteRefusal(result.Cause)
	// A prepared transaction's deliveries have left their consumers too.
	committed := e.Refusal == nil && (e.Outcome == command.TxCommitted || e.Outcome == command.TxPrepared)
	t.answerUnanswered(committed)
	if committed && c.log.Holds(0) && slices.ContainsFunc(t.sends, c.mayHaveFilled) {
		c.in.takeBack()
	}
	c.mobility.usesTxs = true
	if committed && e.Outcome == command.TxPrepared {
		c.windDown.notePrepared(t)
	}
	t.closeOut(committed)
	t.port.Finished(r.receipt, result)
	if c.stopping != "" && c.txs.deciding == 0 {
		c.leave(c.stopping)
	}
}

// mayHaveFilled reports whether the address of a committed send now holds its senders back. Only the state knows which
// queue a qualified name stands for.
func (c *Conn) mayHaveFilled(s command.TxSend) bool {
	if s.Target != 0 {
		return c.log.Holds(s.Target)
	}
	return c.log.HoldsAt(s.Address) || strings.Contains(s.Address, "::")
}

func (t *Tx) resultOf(e *command.Effect) Result {
	switch rollback := t.decision.Rollback; {
	case e.Refusal != nil && rollback && !t.numbered:
		return Result{} // nothing of it can commit (T6)
	case e.Refusal != nil:
		return Result{Status: Refused, Cause: Cause{Refusal: e.Refusal}}
	case rollback && e.Outcome == command.TxRolledBack, !rollback && e.Outcome == command.TxCommitted,
		t.decision.XID != "" && e.Outcome == command.TxPrepared:
		return Result{}
	case e.Outcome == command.TxRolledBack:
		return Result{Status: RolledBack, Cause: t.causeOf(e)}
	}
	return Result{Status: AlreadyDecided, Outcome: e.Outcome, Cause: Cause{Reason: e.Reason}}
}

// closeOut resolves the deliveries that the client had not settled. After a commit they are settled (T17). After a
// rollback they stay with the client (T16), unless it has settled them since.
func (t *Tx) closeOut(committed bool) {
	t.dropReenlisted()
	t.closeAcquired(committed)
	for _, d := range t.deliveries {
		switch {
		case t.settles[d.place].Settled:
		case committed:
			d.proposed = true
			d.k.port.Resolved(d, Committed)
		case d.k.port.IsSettled(d):
			d.returnAs(released) // the rollback has counted the failure
		}
	}
	t.release()
}
