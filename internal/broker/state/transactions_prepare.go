package state

import (
	"bytes"
	"slices"
	"strings"

	"github.com/oncemq/oncemq/internal/broker/command"
	msgcodec "github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/message/forward"
)

// Two-phase commit. Prepare runs all the checks of a commit and then promises that the commit will succeed (rule
// C15 in internal/rules.md). A prepared transaction therefore must not depend on its client, its session or
// the fate of any address. Its deliveries move to a holding link, which is an internal link without a client. Its
// messages wait in a record that refers to their addresses by name.
//
// That record is called a branch, as in XA, and its xid is the name that its owner gave it. A decision is
// heuristic if an operator made it in place of the owner. A command's check step only reads, and leaves its
// findings in the plan p for the change step, which cannot fail.

// holdingLinkBit turns a subscription's ID into the ID of its holding link. Other link IDs are derived from log
// indexes, which never reach this bit.
const holdingLinkBit = 1 << 63

// checkPrepare runs the checks of a commit, and then those of the xid. It sets p.reason if the transaction must
// be rolled back, and p.branch if the user already has a branch with that xid.
func (tr *transactions) checkPrepare(c *command.Prepare, p *plan) checkResult {
	if tr.cluster.has(command.PrepareKeepsSenders) {
		p.senders = senderRunsOf(c)
	}
	if v := tr.checkCommit(&c.Commit, p); v != proceed || p.status != txUndecided || p.reason != "" {
		return v
	}
	if p.reason = tr.checkJoined(c, p); p.reason != "" {
		return proceed
	}
	user := tr.branches.byUser[p.conn.client.key.principal]
	if user != nil {
		p.branch = user.byXID[c.XID]
	}
	switch {
	case p.skipsRoutes: // its messages take the routes that exist at the commit
		p.reason = p.rollBack(command.ReasonRefused, -1,
			refusal(command.CondNotAllowed, "a prepared transaction cannot skip routes"))
	case c.XID == "" || len(c.XID) > command.MaxXID:
		p.reason = command.ReasonRefused
	// Only XA, which sets a Mode, may reuse an xid, and only once the owner has been told the earlier decision.
	case p.branch != nil && (c.Mode == 0 || p.branch.retainUntil == 0):
		p.reason = command.ReasonXIDInUse
	case tr.entry.position > maxIDPosition, user != nil && len(user.waiting) >= maxPrepared && !c.Mode.Commits():
		p.reason = command.ReasonLimit
	}
	return proceed
}

// checkJoined checks the sends that other connections contributed to an XA transaction. They are the last of
// c.Sends, in the order of c.Joined. It returns a rollback reason if one of their users has lost the permission
// to send, and "" otherwise.
func (tr *transactions) checkJoined(c *command.Prepare, p *plan) string {
	end := len(c.Sends)
	for _, joined := range slices.Backward(c.Joined) {
		first, permit := end-int(joined.Count), tr.access.permit(joined.User, joined.Roles)
		var allowed string // the previous send's address, which need not be checked again
		for i := first; i < end && joined.User != command.Anonymous; i++ {
			name, perms := c.Sends[i].Address, command.PermSend|command.PermCreate
			if a := tr.addresses.targetOf(&c.Sends[i]); a != nil {
				name, perms = a.name, command.PermSend
			}
			if name != allowed && !permit.Allows(perms, name) {
				return p.rollBack(command.ReasonRefused, i, refusal(command.CondUnauthorized,
					"user %s has lost a permission on %q since it sent the message", joined.User, name))
			}
			allowed = name
		}
		end = first
	}
	return ""
}

// changePrepare prepares a transaction. If c.Mode asks for a one-phase commit, it commits the transaction
// instead and records that under its xid. An earlier branch with the same xid is replaced.
func (tr *transactions) changePrepare(c *command.Prepare, p *plan) {
	succeeds := p.status == txUndecided && p.reason == ""
	if succeeds && p.branch != nil {
		tr.branches.forgetBranch(p.branch)
	}
	if !c.Mode.Commits() {
		tr.changeCommit(&c.Commit, c.XID, p)
		return
	}
	p.xid = c.XID
	tr.changeCommit(&c.Commit, "", p)
	if !succeeds {
		return
	}
	now := tr.cluster.wall.now
	b := &branch{
		id: command.IndexPosition(tr.entry.index, tr.entry.position), owner: p.conn.client.key, xid: c.XID,
		outcome: command.TxCommitted, prepared: now, decided: now,
	}
	tr.branches.addBranch(b)
	tr.branches.startRetention(b)
	if c.Mode == command.PrepareUnconfirmed {
		tr.branches.retain(b, 2*retention)
	}
}

// prepare moves the operations of a transaction that passed its checks into a new branch.
func (tr *transactions) prepare(c *command.Commit, xid string, p *plan) {
	b := &branch{
		id: command.IndexPosition(tr.entry.index, tr.entry.position), owner: p.conn.identity, xid: xid, tx: c.Tx,
		outcome: command.TxPrepared, prepared: tr.cluster.wall.now,
	}
	for i := range c.Settles {
		s := &c.Settles[i]
		l := tr.clients.linkOf(p.conn, s)
		holder := tr.links.holdingLink(l.sub)
		tr.dispatcher.transfer(l, holder, tr.deliveries.held(l, s.Ref))
		tr.links.dropIfDrained(l)
		settle := preparedSettle{holder.id, s.Ref, s.Disposition}
		settle.Annotations = bytes.Clone(s.Annotations)
		b.settles = append(b.settles, settle)
	}
	for i, s := range c.Sends {
		tr.entry.steps++
		if p.ids[i].known {
			tr.addresses.countSkipped(p.ids[i], s.Address)
			continue
		}
		if a := tr.addresses.targetOf(&s); a != nil {
			s.Address, s.Routing = a.name, a.routing()
		}
		user := p.senders.userOf(i, b.owner.principal)
		b.senders = b.senders.with(len(b.sends), user, b.owner.principal)
		b.sends = append(b.sends, command.TxSend{Address: s.Address, Routing: s.Routing, Message: bytes.Clone(s.Message)})
	}
	tr.branches.addBranch(b)
	tr.branches.markBranch(b)
	for arrivals := range tr.branches.arrivalsOf(b) {
		for _, s := range arrivals {
			if a := tr.addresses.byName[s.Address]; a != nil {
				tr.addresses.throttleIfFull(a)
			}
		}
	}
}

func (tr *transactions) checkBranch(c *command.Branch, p *plan) checkResult {
	principal := c.Principal
	if p.conn != nil {
		principal = p.conn.client.key.principal
	}
	if p.branches = tr.branches.byUser[principal]; p.branches != nil {
		p.branch = p.branches.byXID[c.XID]
	}
	if c.Action == command.BranchForget && p.branch != nil && p.branch.outcome == command.TxPrepared {
		return p.refuse(refusal(command.CondPrecondition, "the transaction is undecided: commit it, or roll it back"))
	}
	if c.Action == command.BranchCommit && p.branch != nil {
		if refused := tr.admission.checkBranchMemory(p.branch, p); refused != nil {
			return p.refuse(refused)
		}
		if refused := tr.totals.checkCopies(p.footprint.writes); refused != nil {
			return p.refuse(refusal(command.CondLimit, "the transaction stays prepared: %s", refused.Description))
		}
		for i := range p.branch.settles {
			if s := &p.branch.settles[i]; s.Outcome == command.Rejected {
				tr.admission.addDeadLetter(&p.footprint, tr.links.byID[s.link], s.ref, s.Reason)
			}
		}
	}
	return proceed
}

// changeBranch lists, queries, decides or forgets prepared transactions. p.conn is nil if an operator asks. The
// first decision is final, and a repeat gets the same answer. An unknown xid is answered with TxExpired and not
// with a rollback, because the branch may have been decided and forgotten (C5). Pending in the reply means that
// the log entry had no work budget left, and the requester must ask again.
func (tr *transactions) changeBranch(c *command.Branch, p *plan) {
	b := p.branch
	e := command.Effect{Outcome: command.TxExpired}
	switch {
	case c.Action == command.BranchList:
		if p.branches != nil {
			if e.Pending = !tr.branches.reserveSteps(len(p.branches.waiting)); !e.Pending {
				e.Detail = p.branches.list(c.XA)
			}
		}
	case b == nil, c.Action == command.BranchAsk:
	case c.Action == command.BranchForget && p.conn == nil && b.heuristic && strings.HasPrefix(b.xid, command.XAPrefix) &&
		tr.cluster.has(command.ForgetKeepsHeuristic):
		// Take the branch off the operator's lists, but keep its record, because its owner may still come to
		// ask. The doubled retention makes it one of the last to be evicted.
		tr.branches.startRetention(b)
		tr.branches.retain(b, 2*retention)
	case c.Action == command.BranchForget:
		tr.branches.forgetBranch(b)
	case b.outcome == command.TxPrepared && !tr.branches.reserveSteps(b.steps()):
		e.Pending = true
	default:
		if b.outcome == command.TxPrepared {
			tr.admission.charge(&p.footprint)
			tr.decideBranch(b, c.Action, p.conn == nil)
		}
		// The owner learns the decision now. Under XA, a heuristic decision stays listed until the owner forgets
		// it.
		if p.conn != nil && (!c.XA || !b.heuristic) {
			tr.branches.startRetention(b)
		}
		if c.XA && c.Action == command.BranchCommit {
			tr.branches.confirm(b)
		}
	}
	if b != nil && c.Action != command.BranchList {
		b.describe(&e)
	}
	tr.entry.reply(p.conn, command.EffectBranch, c.Request, &e)
}

// decideBranch commits or rolls back a prepared transaction. It cannot fail, and applies no limits, because the
// prepare has checked them.
func (tr *transactions) decideBranch(b *branch, action command.BranchAction, heuristic bool) {
	commit := action == command.BranchCommit
	tr.releaseSends(b)
	accepted := tr.duplicates.newItineraries(b.sends, len(b.settles))
	if commit {
		tr.history.beginCommit(b.owner, "", b.tx, b.xid, len(b.sends))
	}
	for i := range b.settles {
		s := &b.settles[i]
		l := tr.links.byID[s.link]
		tr.entry.steps++
		switch di := tr.deliveries.held(l, s.ref); {
		case di == 0: // its queue was deleted
		case commit:
			tr.duplicates.noteSettlement(accepted, l, s.ref, s.Outcome)
			tr.dispatcher.settle(l, di, &s.Disposition)
		case action == command.BranchRelease:
			tr.dispatcher.returnDelivery(l, di, returnSeen)
		default:
			tr.dispatcher.returnDelivery(l, di, returnFailed)
		}
	}
	sentBy := tr.history.endSettlement()
	b.outcome = command.TxRolledBack
	if commit {
		b.outcome = command.TxCommitted
		for i := range b.sends {
			send := sent{message: b.sends[i].Message, user: b.senders.userOf(i, b.owner.principal), commit: sentBy}
			send.part = uint32(i)
			tr.storePrepared(&b.sends[i], send, &b.owner, accepted)
		}
	}
	tr.totals.recordBytes -= b.bytes()
	b.senders = nil
	b.sends = nil
	b.settles = nil
	b.heuristic = heuristic
	b.decided = tr.cluster.wall.now
	tr.totals.recordBytes += b.bytes()
	tr.totals.countOutcome(b.outcome)
	tr.branches.markBranch(b)
	tr.sessions.updateFromBranch(b)
}

// releaseSends frees the capacity that a branch reserved. That may allow an auto-delete address to be deleted.
func (tr *transactions) releaseSends(b *branch) {
	tr.branches.release(b)
	for i := range b.sends {
		a := tr.addresses.byName[b.sends[i].Address]
		if a != nil && tr.cluster.has(command.PreparedSendsReserve) && a.autoDeletes() {
			tr.addresses.considerDeletion(a)
		}
	}
}

// storePrepared stores one message of a prepared transaction that commits. If the address was deleted after the
// prepare, it is created again so that the message is not lost (C13). The exception is a temporary address,
// whose messages disappear with it. The message is skipped if another one with its duplicate ID was stored in
// the meantime, and dead-lettered if its queue has become a topic. A dead letter also takes the place of a suspended
// route for which a send would be refused.
func (tr *transactions) storePrepared(s *command.TxSend, send sent, from *clientKey, accepted itineraries) {
	sender := tr.access.accounts.of(from.principal)
	if tr.addresses.byName[s.Address] == nil && command.IsTemporary(s.Address) {
		return
	}
	if a := tr.addresses.byName[s.Address]; a != nil && a.topic && s.Routing == command.Anycast &&
		tr.cluster.has(command.StrandedSendsDie) {
		tr.storeStranded(a, send, send.user, "", sender.payer())
		return
	}
	id := tr.duplicates.checkAccepted(tr.addresses.byName[s.Address], s.Address, s.Message, accepted)
	if id.known {
		tr.addresses.countSkipped(id, s.Address)
		return
	}
	a := tr.addresses.findOrCreate(0, s.Address, s.Routing, sender)
	if r := tr.admission.missedRoute(a, send); r != nil && id.body != conflictBody {
		tr.storeStranded(tr.addresses.byName[r.From], send, "", "route "+r.Name+" is suspended", sender.payer())
	}
	tr.admission.storeChecked(a, send, id, from, sender.payer())
}

// storeStranded dead-letters a prepared message that a topic might drop, or deliver to the wrong consumers. user is
// its stamp, which is empty if the message may have passed another user's route.
func (tr *transactions) storeStranded(topic *address, s sent, user, description string, payer *account) {
	to := tr.addresses.queueNamed(topic.defaultDeadLetters())
	in := incoming{payer: payer, sentBy: s.commit, part: s.part}
	tr.admission.readSent(&in, to, s.message, user)
	in.pass(forward.DeadLetter)
	var overlay msgcodec.MapBuilder
	death := tr.deliveries.death(topic.queue, &delivery{}, reasonChanged, description, 0)
	overlay.List(forward.DeathAnnotation, death.Bytes(), 1)
	in.overlay = overlay.Bytes()
	tr.totals.countDeadLetter(topic)
	tr.admission.admit(to, &in)
}
