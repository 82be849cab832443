package state

import (
	"cmp"

	"github.com/oncemq/oncemq/internal/broker/command"
)

// A command runs in two steps. Its check method only reads, and leaves its findings in the plan p. Its change
// method then cannot fail. To settle a delivery is to accept, release, reject or modify it, and di is a delivery's
// slab index.

// transactions checks, commits, prepares and rolls back transactions. It has no data of its own.
//
// A single command carries all of a transaction's sends and settlements, so one log entry decides it. A transaction
// that has an ID also gets an outcome record in its session, written by that same entry. Repeating the command
// returns the recorded outcome and changes nothing (rules C1 and C2 in internal/rules.md).
//
// An ID is a session's ID and a number. The session is either that of a client that can resume, or a
// transaction token, which any AMQP client can obtain. A token's transactions are called "named", and cannot be
// repeated (see existingOutcome). Other transactions have a zero ID, and their outcomes are not recorded.
type transactions struct {
	entry      *entry
	cluster    *clusterState
	totals     *totals
	access     *accessControl
	clients    *clientTable
	branches   *branchTable
	addresses  *addressTable
	links      *linkTable
	deliveries *deliveryTable
	history    *historian
	duplicates *duplicateTable
	admission  *admission
	dispatcher *dispatcher
	sessions   *sessionTable
}

// checkCommit looks for an earlier outcome and, if there is none, checks the operations. It records the
// transaction's status in p, and any reason why it cannot commit. Such a reason does not refuse the command,
// because changeCommit still has to record the rollback.
func (tr *transactions) checkCommit(c *command.Commit, p *plan) checkResult {
	p.status = txUndecided
	if !c.Tx.IsZero() {
		if v := tr.checkIdentified(c.Tx, c.Named, &c.Known, p); v != proceed {
			return v
		}
	}
	if p.status == txUndecided {
		p.reason = tr.checkOperations(c, p)
	}
	return proceed
}

// checkIdentified looks up the status of a transaction that has an ID, and checks that the connection may
// decide it. known lists the outcomes that the command acknowledges, which may free space for a new record.
func (tr *transactions) checkIdentified(tx command.TxID, named bool, known *command.Known, p *plan) checkResult {
	p.status = tr.sessions.statusOf(tx, p)
	s := p.session
	switch {
	case p.status == txRefused:
		return refuse
	// The session is unknown. The command proceeds, and is answered with TxExpired.
	case p.status == txExpired && s == nil:
	case named != s.token:
		return p.refuse(refusal(command.CondNotAllowed,
			"session %s: name a token's transactions through $oncemq.tx, and declare a session's", s.id))
	case !named && s.conn != p.conn && p.status == txUndecided:
		return p.refuse(refusal(command.CondNotAllowed, "session %s isn't open on this connection; resume it first", s.id))
	case p.status == txUndecided && !s.token && s.full(known):
		return p.refuse(refusal(command.CondLimit, "session %s has %d unacknowledged outcomes", s.id, maxOutcomes))
	}
	return proceed
}

// checkOperations returns the reason why the transaction cannot commit, or "" if it can. It covers everything
// that could go wrong, because applyOperations cannot fail halfway.
func (tr *transactions) checkOperations(c *command.Commit, p *plan) string {
	// Operations is the client's count, or -1 if it gave none. Counted is what its node received. They differ if
	// operations were lost, as when a commit is repeated on a node that never saw them.
	if c.Operations >= 0 && c.Operations != int64(c.Counted) {
		return command.ReasonIncomplete
	}
	if len(c.Sends)+len(c.Settles) > command.TxOperationLimit(tr.cluster.level.number) {
		return command.ReasonTooLarge
	}
	if reason := tr.admission.checkUnroutedSends(c, p); reason != "" {
		return reason
	}
	total := 0
	for i := range c.Sends {
		total += len(c.Sends[i].Message)
	}
	if total > command.MaxTxBytes || tr.admission.tooLargeWhenRouted(c, p) {
		return command.ReasonTooLarge
	}
	if !tr.allHeld(p.conn, c.Settles) {
		return command.ReasonDeliveryLost
	}
	for i := range c.Sends {
		s := &c.Sends[i]
		_, refused := tr.addresses.resolveTarget(s.Target, s.Address, s.Routing, s.Create, len(s.Message))
		if refused == nil {
			refused = tr.addresses.checkHintedSend(s.Address, p.conn)
		}
		if refused != nil && !tr.addresses.dropsSend(s.Target, s.Address, s.Create) {
			return p.rollBack(command.ReasonRefused, i, refused)
		}
	}
	p.ids = tr.duplicates.checkIDs(c, p)
	stores := false
	for i := range p.ids {
		if !p.ids[i].known {
			stores = true
			s := &c.Sends[i]
			refused := tr.admission.checkReachable(tr.addresses.targetOf(s), s.Address, s.Routing, s.Message)
			if refused != nil {
				return p.rollBack(command.ReasonRefused, i, refused)
			}
		} else if p.ids[i].refused {
			return p.rollBack(command.ReasonDuplicate, i, refusal(command.CondPrecondition, "its duplicate ID was already used"))
		}
	}
	if refused := tr.admission.checkCommitMemory(c, p); refused != nil {
		return p.rollBack(command.ReasonTooLarge, -1, refused)
	}
	if refused := tr.totals.checkDeadLetters(p.footprint.deadLetterWrites); refused != nil {
		return p.rollBack(command.ReasonLimit, -1, refused)
	}
	// A transaction that stores nothing needs no capacity, so consumers can drain a full cluster.
	if !stores {
		return ""
	}
	refused := tr.admission.checkCommitRoom(c, p)
	if refused == nil {
		refused = tr.totals.checkCopies(p.footprint.writes)
	}
	if refused == nil {
		refused = tr.admission.checkCommitLimits(c, p)
	}
	if refused == nil && p.conn.account.limited() {
		refused = tr.admission.commitOverQuota(c, p)
	}
	if refused != nil {
		return p.rollBack(command.ReasonLimit, -1, refused)
	}
	return ""
}

// allHeld reports whether each settlement refers to a distinct delivery that its link still holds. It flags
// deliveries to find repeats. It clears the flags before it returns, so the check step still leaves the state
// unchanged.
func (tr *transactions) allHeld(c *conn, settles []command.TxSettle) bool {
	n := 0
	for ; n < len(settles); n++ {
		di := tr.deliveries.held(tr.clients.linkOf(c, &settles[n]), settles[n].Ref)
		if di == 0 || tr.deliveries.records.At(di).flags&deliveryMarked != 0 {
			break
		}
		tr.deliveries.records.At(di).flags |= deliveryMarked
	}
	for i := range n {
		di := tr.deliveries.held(tr.clients.linkOf(c, &settles[i]), settles[i].Ref)
		tr.deliveries.records.At(di).flags &^= deliveryMarked
	}
	return n == len(settles)
}

func (tr *transactions) changeOnePhase(c *command.Commit, p *plan) { tr.changeCommit(c, "", p) }

// changeCommit decides a transaction atomically: it applies all operations or none, and records the outcome. If
// xid is not empty, a transaction that could commit is instead prepared under that name.
func (tr *transactions) changeCommit(c *command.Commit, xid string, p *plan) {
	outcome, reason := p.existingOutcome(c.Named)
	s := p.session
	if p.status == txUndecided {
		outcome, reason = command.TxCommitted, p.reason
		if reason != "" {
			outcome = command.TxRolledBack
		} else if xid != "" {
			outcome = command.TxPrepared
		}
		tr.totals.countOutcome(outcome)
		if s != nil {
			tr.sessions.decide(s, c.Tx.Number(), outcome, cmp.Or(reason, c.Note))
		}
		if p.conn.account.quotas.SendRate != 0 && len(c.Sends) > 0 {
			tr.access.meterSends(p.conn.account, p.conn, len(c.Sends))
		}
	}
	if s != nil {
		tr.acknowledgeOutcomes(s, c.Named, c.Tx.Number(), &c.Known)
	}
	switch {
	case outcome == command.TxPrepared && p.status == txUndecided:
		tr.prepare(c, xid, p)
	case outcome != command.TxCommitted:
		tr.rollBackSettles(p.conn, c.Settles, reason, p.cause, p.firstTime(c.Named))
	case p.status == txUndecided:
		tr.applyOperations(c, p)
	}
	tr.emitDecided(p.conn, c.Request, c.Tx, outcome, reason)
	if p.cause != nil {
		tr.entry.effects[len(tr.entry.effects)-1].Detail = p.cause
	} else if p.reason == "" && p.overfills != nil {
		tr.entry.effects[len(tr.entry.effects)-1].Detail = p.overfills
	}
}

// existingOutcome returns the answer for a transaction whose status is not txUndecided. A named transaction never
// gets the earlier outcome. A second commit under the same number carries different work, so it is rolled back
// (docs/reference/amqp-extensions.md).
func (p *plan) existingOutcome(named bool) (command.TxOutcome, string) {
	switch p.status {
	case txDecided:
		if named {
			return command.TxRolledBack, command.ReasonReused
		}
		return p.outcome.outcome, p.session.reasonOf(p.outcome)
	case txExpired:
		if named && p.session != nil {
			return command.TxRolledBack, command.ReasonReused
		}
		return command.TxExpired, ""
	case txSessionEnded:
		return command.TxRolledBack, command.ReasonSessionEnded
	case txUndecided, txRefused:
	}
	return 0, ""
}

// applyOperations applies the settlements and sends of a transaction that commits.
func (tr *transactions) applyOperations(c *command.Commit, p *plan) {
	tr.admission.charge(&p.footprint)
	stored := 0
	for i := range p.ids {
		if !p.ids[i].known {
			stored++
		}
	}
	tr.history.beginCommit(p.conn.identity, p.conn.name, c.Tx, p.xid, stored)
	for i := range c.Settles {
		s := &c.Settles[i]
		l := tr.clients.linkOf(p.conn, s)
		tr.dispatcher.settle(l, tr.deliveries.held(l, s.Ref), &s.Disposition)
		tr.entry.steps++
	}
	commit := tr.history.endSettlement()
	for i := range c.Sends {
		if p.ids[i].known {
			tr.addresses.countSkipped(p.ids[i], c.Sends[i].Address)
			tr.entry.steps++
			continue
		}
		s, sender := &c.Sends[i], p.conn.account
		a := tr.addresses.findOrCreate(s.Target, s.Address, s.Routing, sender)
		send := p.sent(c, i)
		send.commit, send.part = commit, uint32(i)
		tr.admission.storeChecked(a, send, p.ids[i], &p.conn.identity, sender.payer())
	}
}

// rollBackSettles undoes the settlements of a rolled-back transaction. A delivery returns to its queue if the
// receiver has already settled it or its link has ended. Otherwise it stays with the link, and the failed
// attempt is counted only if first is true, which it is not for a repeated command (AMQP 1.0 section 4.4.2).
//
// A rollback for lack of capacity does not count towards the redelivery limit. Consumers retry constantly while
// the disks are full, and that must not turn good messages into dead letters (C13).
func (tr *transactions) rollBackSettles(
	c *conn, settles []command.TxSettle, reason string, cause *command.CommitRefusal, first bool,
) {
	tr.entry.memory.used += int64(len(settles)) * settlementPeak
	for i := range settles {
		s, mode := &settles[i], returnFailed
		if s.ByCause {
			mode = returnModeFor(reason, cause)
		} else if reason == command.ReasonLimit {
			mode = returnCounted
		}
		l := tr.clients.linkOf(c, s)
		di := tr.deliveries.held(l, s.Ref)
		tr.entry.steps++
		switch {
		case di == 0:
		case s.Settled || l.ended:
			tr.dispatcher.returnDelivery(l, di, mode)
		case first:
			tr.dispatcher.countAttempt(tr.deliveries.records.At(di), mode)
			tr.deliveries.mark(di)
		}
	}
}

// firstTime reports whether the command is a new decision and not the repeat of an earlier one. Reusing a
// token's number counts as new, because the command carries different work.
func (p *plan) firstTime(named bool) bool { return p.status == txUndecided || named }

// acknowledgeOutcomes drops the outcome records that the client no longer needs. A session's client lists them
// in known. A token's client cannot, so using a number acknowledges those that are 1,000 or more below it.
func (tr *transactions) acknowledgeOutcomes(s *session, named bool, number uint64, known *command.Known) {
	switch {
	case s.ended:
	case named:
		tr.sessions.useToken(s, number)
	default:
		tr.sessions.acknowledge(s, known)
	}
}

func (tr *transactions) emitDecided(
	c *conn, request uint64, tx command.TxID, outcome command.TxOutcome, reason string,
) {
	e := tr.entry.emit(c, command.EffectDecided)
	e.Request = request
	e.Tx = tx
	e.Outcome = outcome
	e.Reason = reason
	e.Wall = tr.cluster.wall.now
}

func (tr *transactions) checkRollback(c *command.Rollback, p *plan) checkResult {
	p.status = txUndecided
	if c.Tx.IsZero() {
		return proceed
	}
	return tr.checkIdentified(c.Tx, c.Named, &c.Known, p)
}

// changeRollback rolls an undecided transaction back and records that. If the transaction already has an
// outcome, that outcome is the answer, so a committed transaction is never reported as rolled back (C10).
func (tr *transactions) changeRollback(c *command.Rollback, p *plan) {
	outcome, reason := p.existingOutcome(c.Named)
	s := p.session
	if p.status == txUndecided {
		outcome, reason = command.TxRolledBack, c.Reason
		if reason == "" {
			reason = command.ReasonClient
		}
		tr.totals.countOutcome(outcome)
		if s != nil {
			tr.sessions.decide(s, c.Tx.Number(), outcome, reason)
		}
	}
	if s != nil {
		tr.acknowledgeOutcomes(s, c.Named, c.Tx.Number(), &c.Known)
	}
	if outcome != command.TxCommitted {
		tr.rollBackSettles(p.conn, c.Settles, reason, p.cause, p.firstTime(c.Named))
	}
	if c.Request != 0 {
		tr.emitDecided(p.conn, c.Request, c.Tx, outcome, truncate(reason, 1024))
	}
}
