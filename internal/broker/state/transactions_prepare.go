package state

import (
	"bytes"
	"slices"
	"strings"

	"github.com/oncemq/oncemq/internal/broker/command"
	msgcodec "github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/testkit/mutant"
)

// Two phases (C15). Prepare makes all the checks of a commit and promises that the commit will succeed: so nothing that
// a prepared transaction needs may hang on its client, its session, or on what becomes of an address meanwhile. Its
// deliveries move to their subscription's keeper, a link that belongs to nobody, and its messages wait in the branch,
// under the names of their addresses.

// keeperBit marks the id of a keeper, which is its subscription's otherwise. No entry's index comes up to it.
const keeperBit = 1 << 63

func (tr *transactions) checkPrepare(c *command.Prepare, p *plan) verdict {
	if v := tr.checkCommit(&c.Commit, p); v != act || p.standing != undecided || p.reason != "" {
		return v
	}
	if p.reason = tr.checkJoined(c, p); p.reason != "" {
		return act
	}
	of := tr.branches.of[p.conn.client.key.principal]
	if of != nil {
		p.branch = of.byXID[c.XID]
	}
	switch {
	case c.XID == "" || len(c.XID) > command.MaxXID:
		p.reason = command.ReasonRefused
	case p.branch != nil && (c.Mode == 0 || p.branch.retainUntil == 0):
		p.reason = command.ReasonXIDInUse
	case tr.entry.place > lastPlace, of != nil && len(of.waiting) >= maxPrepared && !c.Mode.Commits():
		p.reason = command.ReasonLimit
	}
	return act
}

// checkJoined returns why the users of the other connections may no longer make their sends, or "" if they may.
func (tr *transactions) checkJoined(c *command.Prepare, p *plan) string {
	end := len(c.Sends)
	for _, joined := range slices.Backward(c.Joined) {
		first, permit := end-int(joined.Count), tr.access.permit(joined.User)
		var allowed string // the previous send's address
		for i := first; i < end && joined.User != command.Anonymous; i++ {
			name, rights := c.Sends[i].Address, command.RightSend|command.RightCreate
			if a := tr.addresses.targetOf(&c.Sends[i]); a != nil {
				name, rights = a.name, command.RightSend
			}
			if name != allowed && !permit.Allows(rights, name) {
				return p.rollBack(command.ReasonRefused, i, refusal(command.CondUnauthorized,
					"user %s has lost a permission on %q since it sent the message", joined.User, name))
			}
			allowed = name
		}
		end = first
	}
	return ""
}

// changePrepare prepares a transaction, or commits it in one phase and records that under its xid.
func (tr *transactions) changePrepare(c *command.Prepare, p *plan) {
	succeeds := p.standing == undecided && p.reason == ""
	if succeeds && p.branch != nil {
		tr.branches.forgetBranch(p.branch)
	}
	if !c.Mode.Commits() {
		tr.changeCommit(&c.Commit, c.XID, p)
		return
	}
	if tr.changeCommit(&c.Commit, "", p); !succeeds {
		return
	}
	now := tr.cluster.civil.now
	b := &branch{
		id: command.IndexPlace(tr.entry.index, tr.entry.place), owner: p.conn.client.key, xid: c.XID,
		outcome: command.TxCommitted, prepared: now, decided: now,
	}
	tr.branches.addBranch(b)
	if tr.branches.toldOwner(b); c.Mode == command.PrepareUnconfirmed {
		tr.branches.retain(b, 2*retention)
	}
}

// prepare keeps the operations of a transaction that could commit now.
func (tr *transactions) prepare(c *command.Commit, xid string, p *plan) {
	b := &branch{
		id: command.IndexPlace(tr.entry.index, tr.entry.place), owner: p.conn.identity, xid: xid, tx: c.Tx,
		outcome: command.TxPrepared, prepared: tr.cluster.civil.now,
	}
	for i := range c.Settles {
		s := &c.Settles[i]
		l := tr.clients.linkOf(p.conn, s)
		keeper := tr.links.keeperOf(l.sub)
		tr.dispatcher.handOver(l, keeper, tr.store.held(l, s.Ref))
		tr.links.emptied(l)
		kept := keptSettle{keeper.id, s.Ref, s.Disposition}
		kept.Annotations = bytes.Clone(s.Annotations)
		b.settles = append(b.settles, kept)
	}
	for i, s := range c.Sends {
		if tr.entry.steps++; p.ids[i].known {
			p.ids[i].countSkipped(&tr.totals.counters)
			continue
		}
		if a := tr.addresses.targetOf(&s); a != nil {
			s.Address, s.Routing = a.name, a.routing()
		}
		b.sends = append(b.sends, command.TxSend{Address: s.Address, Routing: s.Routing, Message: bytes.Clone(s.Message)})
	}
	tr.branches.addBranch(b)
	tr.branches.markBranch(b)
	for i := range b.sends {
		if a := tr.addresses.byName[b.sends[i].Address]; a != nil {
			tr.addresses.holdSenders(a)
		}
	}
}

func (tr *transactions) checkBranch(c *command.Branch, p *plan) verdict {
	principal := c.Principal
	if p.conn != nil {
		principal = p.conn.client.key.principal
	}
	if p.branches = tr.branches.of[principal]; p.branches != nil {
		p.branch = p.branches.byXID[c.XID]
	}
	if c.Action == command.BranchForget && p.branch != nil && p.branch.outcome == command.TxPrepared {
		return p.refuse(refusal(command.CondPrecondition, "the transaction is undecided: commit it, or roll it back"))
	}
	return act
}

// changeBranch answers with what the transaction has become, which is its first decision; of an xid that isn't known
// nobody can say (C5).
func (tr *transactions) changeBranch(c *command.Branch, p *plan) {
	b := p.branch
	e := command.Effect{Outcome: command.TxExpired}
	switch {
	case c.Action == command.BranchList:
		if p.branches != nil {
			if e.Owed = !tr.branches.affords(len(p.branches.waiting)); !e.Owed {
				e.Detail = p.branches.list(c.XA)
			}
		}
	case b == nil, c.Action == command.BranchAsk:
	case c.Action == command.BranchForget && p.conn == nil && b.heuristic && strings.HasPrefix(b.xid, command.XAPrefix) &&
		tr.cluster.since(command.Level4):
		// It leaves the lists. The record stays for an owner that is only late, and is among the last to be evicted.
		tr.branches.toldOwner(b)
		tr.branches.retain(b, 2*retention)
	case c.Action == command.BranchForget:
		tr.branches.forgetBranch(b)
	case b.outcome == command.TxPrepared && !tr.branches.affords(b.work()):
		e.Owed = true
	default:
		if b.outcome == command.TxPrepared || mutant.On(mutant.SecondDecision) {
			tr.decideBranch(b, c.Action, p.conn == nil)
		}
		if p.conn != nil && (!c.XA || !b.heuristic) {
			tr.branches.toldOwner(b)
		}
		if c.XA && c.Action == command.BranchCommit {
			tr.branches.confirm(b)
		}
	}
	if b != nil && c.Action != command.BranchList {
		b.describe(&e)
	}
	tr.entry.answer(p.conn, command.EffectBranch, c.Request, &e)
}

// decideBranch carries a prepared transaction out, or undoes it. Nothing is refused any more.
func (tr *transactions) decideBranch(b *branch, action command.BranchAction, heuristic bool) {
	commit := action == command.BranchCommit
	tr.releaseSends(b)
	for i := range b.settles {
		s := &b.settles[i]
		l := tr.links.byID[s.keeper]
		tr.entry.steps++
		switch di := tr.store.held(l, s.ref); {
		case di == 0: // it went with its queue
		case commit:
			tr.dispatcher.settle(l, di, &s.Disposition)
		case action == command.BranchRelease:
			tr.dispatcher.giveBack(l, di, giveSeen)
		default:
			tr.dispatcher.giveBack(l, di, giveFailed)
		}
	}
	b.outcome = command.TxRolledBack
	if commit {
		b.outcome = command.TxCommitted
		for i := range b.sends {
			tr.storePrepared(&b.sends[i], &b.owner)
		}
	}
	tr.totals.kept -= b.bytes()
	b.sends, b.settles, b.heuristic, b.decided = nil, nil, heuristic, tr.cluster.civil.now
	tr.totals.kept += b.bytes()
	tr.totals.count(b.outcome)
	tr.branches.markBranch(b)
	tr.sessions.decideAnew(b)
}

// releaseSends gives up the room that a branch has reserved. An auto-delete address may go now.
func (tr *transactions) releaseSends(b *branch) {
	tr.branches.reserved.remove(b.sends)
	tr.access.accounts.of(b.owner.principal).release(b.sends)
	for i := range b.sends {
		if a := tr.addresses.byName[b.sends[i].Address]; a != nil && tr.cluster.uniformAdmission() && a.autoDeletes() {
			tr.addresses.lapse(a)
		}
	}
}

// storePrepared stores a message of a transaction that commits. An address that has gone since is made again, for
// nothing is dropped (C13); but for a temporary one, which takes along all that was meant for it. Who has stored the
// same duplicate id meanwhile was first.
func (tr *transactions) storePrepared(s *command.TxSend, from *clientKey) {
	sender := tr.access.accounts.of(from.principal)
	if tr.addresses.byName[s.Address] == nil && command.IsTemporary(s.Address) {
		return
	}
	if a := tr.addresses.byName[s.Address]; a != nil && a.topic && s.Routing == command.Anycast &&
		tr.cluster.uniformAdmission() {
		tr.storeStranded(a, s.Message, sender.payer())
		return
	}
	id := tr.duplicates.checkID(tr.addresses.byName[s.Address], s.Address, s.Message)
	if id.known {
		tr.totals.counters.Duplicates++
	} else if a := tr.addresses.relayed(0, s.Address, s.Routing, sender); tr.admission.storeSend(a, s.Message, from,
		sender.payer()) {
		tr.duplicates.rememberID(a, id)
	}
}

// storeStranded makes a dead letter of a prepared message whose queue has been replaced by a topic, which might drop it
// or give it to the wrong readers.
func (tr *transactions) storeStranded(topic *address, message []byte, payer *account) {
	in := arrival{payer: payer}
	in.read(message, &tr.cluster.civil)
	in.expires = 0
	var history msgcodec.MapBuilder
	history.List(annotationDeath, tr.store.death(topic.queue, &delivery{}, reasonChanged, "", 0), 1)
	in.history = history.Bytes()
	tr.totals.counters.DeadLettered++
	tr.admission.admit(tr.addresses.queueNamed(topic.defaultDeadLetters()), &in)
}
