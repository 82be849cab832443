package state

import (
	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/testkit/mutant"
)

// transactions checks, commits, prepares and rolls back transactions. It has no data of its own.
type transactions struct {
	entry      *entry
	cluster    *clusterState
	totals     *totals
	access     *accessControl
	clients    *clientTable
	branches   *branchTable
	addresses  *addressTable
	links      *linkTable
	store      *messageStore
	duplicates *duplicateTable
	admission  *admission
	dispatcher *dispatcher
	sessions   *sessionTable
}

// checkCommit looks first for the outcome record, then at the number of operations,
// then at the operations [2.1]. What it finds stands in the plan: the standing, and
// the reason why an undecided transaction can't commit.
func (tr *transactions) checkCommit(c *command.Commit, p *plan) verdict {
	p.standing = undecided
	if !c.Tx.IsZero() {
		if v := tr.checkTagged(c.Tx, c.Named, &c.Known, p); v != act {
			return v
		}
	}
	if p.standing == undecided {
		p.reason = tr.checkOperations(c, p)
	}
	return act
}

// checkTagged finds a tagged transaction's standing and who may decide it.
func (tr *transactions) checkTagged(tx command.TxID, named bool, known *command.Known, p *plan) verdict {
	p.standing = tr.sessions.stand(tx, p)
	s := p.session
	switch {
	case p.standing == noStanding:
		return refuse
	case p.standing == expired && s == nil:
	case named != s.token:
		return p.refuse(refusal(command.CondNotAllowed,
			"session %s: name a token's transactions through $oncemq.tx, and declare a session's", s.id))
	case !named && s.conn != p.conn && p.standing == undecided:
		return p.refuse(refusal(command.CondNotAllowed, "session %s isn't open on this connection; resume it first", s.id))
	case p.standing == undecided && !s.token && s.full(known):
		return p.refuse(refusal(command.CondLimit, "session %s has %d unacknowledged outcomes", s.id, maxOutcomes))
	}
	return act
}

// checkOperations is why the transaction can't commit, "" where it can.
func (tr *transactions) checkOperations(c *command.Commit, p *plan) string {
	if c.Operations >= 0 && c.Operations != int64(c.Counted) && !mutant.On(mutant.OperationCount) {
		return command.ReasonIncomplete
	}
	if len(c.Sends)+len(c.Settles) > command.MaxTxOperations {
		return command.ReasonTooLarge
	}
	total := 0
	for i := range c.Sends {
		total += len(c.Sends[i].Message)
	}
	if total > command.MaxTxBytes {
		return command.ReasonTooLarge
	}
	if !tr.allHeld(p.conn, c.Settles) {
		return command.ReasonDeliveryLost
	}
	for i := range c.Sends {
		s := &c.Sends[i]
		if _, no := tr.addresses.target(s.Target, s.Address, s.Routing, s.Create, len(s.Message)); no != nil &&
			!tr.addresses.drops(s.Target, s.Address, s.Create) {
			return p.rollBack(command.ReasonRefused, i, no)
		}
	}
	p.ids = tr.duplicates.checkIDs(c, &p.conn.identity)
	stores := false
	for i := range p.ids {
		if !p.ids[i].known {
			stores = true
		} else if p.ids[i].refused {
			return p.rollBack(command.ReasonDuplicate, i, refusal(command.CondPrecondition, "its duplicate ID was already used"))
		}
	}
	if !stores {
		return ""
	}
	no := tr.totals.noRoom()
	if no == nil {
		no = tr.admission.commitOverflow(c, p)
	}
	if no == nil && p.conn.account.limited() {
		no = tr.admission.commitOverQuota(c, p)
	}
	if no != nil {
		return p.rollBack(command.ReasonLimit, -1, no)
	}
	return ""
}

// allHeld says that each settlement names another delivery that its link holds.
func (tr *transactions) allHeld(c *conn, settles []command.TxSettle) bool {
	n := 0
	for ; n < len(settles); n++ {
		di := tr.store.held(tr.clients.linkOf(c, &settles[n]), settles[n].Ref)
		if di == 0 || tr.store.deliveries.at(di).flags&deliveryMarked != 0 {
			break
		}
		tr.store.deliveries.at(di).flags |= deliveryMarked
	}
	for i := range n {
		di := tr.store.held(tr.clients.linkOf(c, &settles[i]), settles[i].Ref)
		tr.store.deliveries.at(di).flags &^= deliveryMarked
	}
	return n == len(settles)
}

// changeCommit decides: all or nothing. With an xid it prepares what could commit.
func (tr *transactions) changeCommit(c *command.Commit, xid string, p *plan) {
	outcome, reason := p.verdictOf(c.Named)
	s := p.session
	if p.standing == undecided {
		outcome, reason = command.TxCommitted, p.reason
		if reason != "" {
			outcome = command.TxRolledBack
		} else if xid != "" {
			outcome = command.TxPrepared
		}
		tr.totals.count(outcome)
		if s != nil {
			tr.sessions.decide(s, c.Tx.Number(), outcome, reason)
		}
		if p.conn.account.quotas.SendRate != 0 && len(c.Sends) > 0 {
			tr.access.meterSends(p.conn.account, p.conn, len(c.Sends))
		}
	}
	if s != nil {
		tr.noteUse(s, c.Named, c.Tx.Number(), &c.Known)
	}
	switch {
	case outcome == command.TxPrepared && p.standing == undecided:
		tr.prepare(c, xid, p)
	case outcome != command.TxCommitted:
		tr.giveSettled(p.conn, c.Settles, reason, p.cause, p.firstTime(c.Named))
	case p.standing == undecided:
		tr.carryOut(c, p)
	}
	tr.tellDecided(p.conn, c.Request, c.Tx, outcome, reason)
	if p.cause != nil {
		tr.entry.effects[len(tr.entry.effects)-1].Detail = p.cause
	}
}

// verdictOf is the answer for a transaction that isn't undecided. A named one is
// never given the first result: it is other work (amqp-extensions.md).
func (p *plan) verdictOf(named bool) (command.TxOutcome, string) {
	switch p.standing {
	case decided:
		if named {
			return command.TxRolledBack, command.ReasonReused
		}
		return p.outcome.outcome, p.session.reasonOf(p.outcome)
	case expired:
		if named && p.session != nil {
			return command.TxRolledBack, command.ReasonReused
		}
		return command.TxExpired, ""
	case overEnded:
		return command.TxRolledBack, command.ReasonSessionEnded
	case undecided, noStanding:
	}
	return 0, ""
}

// carryOut applies the operations of a transaction that commits.
func (tr *transactions) carryOut(c *command.Commit, p *plan) {
	for i := range c.Settles {
		s := &c.Settles[i]
		l := tr.clients.linkOf(p.conn, s)
		tr.dispatcher.settle(l, tr.store.held(l, s.Ref), &s.Disposition)
		tr.entry.steps++
	}
	for i := range c.Sends {
		if mutant.On(mutant.HalfCommit) && i > 0 && i == len(c.Sends)-1 {
			break
		}
		if p.ids[i].known {
			p.ids[i].countSkipped(&tr.totals.counters)
			tr.entry.steps++
			continue
		}
		s, sender := &c.Sends[i], p.conn.account
		a := tr.addresses.relayed(s.Target, s.Address, s.Routing, sender)
		if tr.admission.storeSend(a, s.Message, &p.conn.identity, sender.payer()) {
			tr.duplicates.rememberID(a, p.ids[i])
		}
	}
}

// giveSettled returns what a rolled-back transaction had settled: where the receiver
// has settled it or its link has ended, to its place; else it stays with the link, its
// attempt counted (AMQP 4.4.2, C8), unless this is a repeat. A rollback for want of room isn't the message's failure:
// on full disks consumers try again and again, and what they try is no poison (C13, [8.5]).
func (tr *transactions) giveSettled(
	c *conn, settles []command.TxSettle, reason string, cause *command.CommitRefusal, first bool,
) {
	for i := range settles {
		s, g := &settles[i], giveFailed
		if s.ByCause {
			g = giveByCause(reason, cause)
		} else if reason == command.ReasonLimit {
			g = giveCounted
		}
		l := tr.clients.linkOf(c, s)
		di := tr.store.held(l, s.Ref)
		tr.entry.steps++
		switch {
		case di == 0, mutant.On(mutant.RollbackKeeps):
		case s.Settled || l.ended:
			tr.dispatcher.giveBack(l, di, g)
		case first:
			tr.dispatcher.charge(tr.store.deliveries.at(di), g)
			tr.store.markDelivery(di)
		}
	}
}

// firstTime says that the decision doesn't repeat one that was made before (C2). What
// comes under a token's number that was used is other work.
func (p *plan) firstTime(named bool) bool { return p.standing == undecided || named }

// noteUse takes the client's acknowledgements, or a token's by use.
func (tr *transactions) noteUse(s *session, named bool, number uint64, known *command.Known) {
	switch {
	case s.ended:
	case named:
		tr.sessions.useToken(s, number)
	default:
		tr.sessions.acknowledge(s, known)
	}
}

func (tr *transactions) tellDecided(
	c *conn, request uint64, tx command.TxID, outcome command.TxOutcome, reason string,
) {
	e := tr.entry.tell(c, command.EffectDecided)
	e.Request, e.Tx, e.Outcome, e.Reason, e.Civil = request, tx, outcome, reason, tr.cluster.civil.now
}

func (tr *transactions) checkRollback(c *command.Rollback, p *plan) verdict {
	p.standing = undecided
	if c.Tx.IsZero() {
		return act
	}
	return tr.checkTagged(c.Tx, c.Named, &c.Known, p)
}

// changeRollback records the rollback, unless there is a record: then that is the
// answer (C10).
func (tr *transactions) changeRollback(c *command.Rollback, p *plan) {
	outcome, reason := p.verdictOf(c.Named)
	s := p.session
	if p.standing == undecided {
		outcome, reason = command.TxRolledBack, c.Reason
		if reason == "" {
			reason = command.ReasonClient
		}
		tr.totals.count(outcome)
		if s != nil {
			tr.sessions.decide(s, c.Tx.Number(), outcome, reason)
		}
	}
	if s != nil {
		tr.noteUse(s, c.Named, c.Tx.Number(), &c.Known)
	}
	if outcome != command.TxCommitted {
		tr.giveSettled(p.conn, c.Settles, reason, p.cause, p.firstTime(c.Named))
	}
	if c.Request != 0 {
		tr.tellDecided(p.conn, c.Request, c.Tx, outcome, cut(reason, 1024))
	}
}
