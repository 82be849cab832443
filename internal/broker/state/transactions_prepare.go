package state

import (
	"bytes"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/testkit/mutant"
)

// Two phases (C15). Prepare makes all the checks of a commit and promises that the commit will succeed: so nothing that a prepared transaction needs may hang on
// its client, its session, or on what becomes of an address meanwhile. Its deliveries move to their subscription's keeper, a link that belongs to nobody, and its
// messages wait in the branch, under the names of their addresses.

// keeperBit marks the id of a keeper, which is its subscription's otherwise. No entry's index comes up to it.
const keeperBit = 1 << 63

func (m *Machine) checkPrepare(c *command.Prepare, p *plan) verdict {
	if v := m.checkCommit(&c.Commit, p); v != act || p.standing != undecided || p.reason != "" {
		return v
	}
	switch of := m.branches.of[p.conn.client.key.principal]; {
	case c.XID == "" || len(c.XID) > command.MaxXID:
		p.reason = command.ReasonRefused
	case of != nil && of.byXID[c.XID] != nil:
		p.reason = command.ReasonXIDInUse
	case m.place > lastPlace, of != nil && len(of.waiting) >= maxPrepared:
		p.reason = command.ReasonLimit
	}
	return act
}

// prepare keeps the operations of a transaction that could commit now.
func (m *Machine) prepare(c *command.Commit, xid string, p *plan) {
	b := &branch{
		id: command.IndexPlace(m.index, m.place), owner: p.conn.client.key, xid: xid, tx: c.Tx,
		outcome: command.TxPrepared, prepared: m.civil.now,
	}
	for i := range c.Settles {
		s := &c.Settles[i]
		l := p.conn.links[s.Link]
		keeper := m.keeperOf(l.sub)
		m.handOver(l, keeper, m.held(l, s.Ref))
		m.emptied(l)
		kept := keptSettle{keeper.id, s.Ref, s.Disposition}
		kept.Annotations = bytes.Clone(s.Annotations)
		b.settles = append(b.settles, kept)
	}
	for i, s := range c.Sends {
		if m.steps++; p.ids[i].known {
			m.counters.Duplicates++
			continue
		}
		if a := m.targetOf(&s); a != nil {
			s.Address, s.Routing = a.name, a.routing()
		}
		b.sends = append(b.sends, command.TxSend{Address: s.Address, Routing: s.Routing, Message: bytes.Clone(s.Message)})
	}
	m.addBranch(b)
	m.markBranch(b)
	for i := range b.sends {
		if a := m.byName[b.sends[i].Address]; a != nil {
			m.holdSenders(a)
		}
	}
}

// keeperOf finds or makes the link that holds what prepared transactions have of s. It goes with the last of that.
func (m *Machine) keeperOf(s *subscription) *link {
	l := m.linkByID[s.id|keeperBit]
	if l == nil {
		l = &link{id: s.id | keeperBit, sub: s, ended: true}
		m.addLink(l)
		m.markLink(l)
	}
	return l
}

func (m *Machine) checkBranch(c *command.Branch, p *plan) verdict {
	principal := c.Principal
	if p.conn != nil {
		principal = p.conn.client.key.principal
	}
	if p.branches = m.branches.of[principal]; p.branches != nil {
		p.branch = p.branches.byXID[c.XID]
	}
	if c.Action == command.BranchForget && p.branch != nil && p.branch.outcome == command.TxPrepared {
		return p.refuse(refusal(condPrecondition, "the transaction is undecided: commit it, or roll it back"))
	}
	return act
}

// changeBranch answers with what the transaction has become, which is its first decision; of an xid that isn't known nobody can say (C5).
func (m *Machine) changeBranch(c *command.Branch, p *plan) {
	b := p.branch
	e := command.Effect{Outcome: command.TxExpired}
	switch {
	case c.Action == command.BranchList:
		if p.branches != nil {
			if e.Owed = !m.affords(len(p.branches.waiting)); !e.Owed {
				e.Detail = p.branches.undecided()
			}
		}
	case b == nil:
	case c.Action == command.BranchForget:
		m.forgetBranch(b)
	case b.outcome == command.TxPrepared && !m.affords(b.work()):
		e.Owed = true
	default:
		if b.outcome == command.TxPrepared || mutant.On(mutant.SecondDecision) {
			m.decideBranch(b, c.Action, p.conn == nil)
		}
		if p.conn != nil {
			m.toldOwner(b)
		}
	}
	if b != nil && c.Action != command.BranchList {
		b.describe(&e)
	}
	m.answer(p.conn, command.EffectBranch, c.Request, &e)
}

// affords says whether this entry can do so many steps more for a command of a few bytes, of which it may have thousands [4.2]. The first always can.
func (m *Machine) affords(steps int) bool {
	if m.branchSteps > 0 && m.branchSteps+steps > m.maxSteps {
		return false
	}
	m.branchSteps += steps
	return true
}

// decideBranch carries a prepared transaction out, or undoes it. Nothing is refused any more.
func (m *Machine) decideBranch(b *branch, action command.BranchAction, heuristic bool) {
	commit := action == command.BranchCommit
	m.releaseSends(b)
	for i := range b.settles {
		s := &b.settles[i]
		l := m.linkByID[s.keeper]
		m.steps++
		switch di := m.held(l, s.ref); {
		case di == 0: // it went with its queue
		case commit:
			m.settle(l, di, &s.Disposition)
		case action == command.BranchRelease:
			m.giveBack(l, di, giveSeen)
		default:
			m.giveBack(l, di, giveFailed)
		}
	}
	b.outcome = command.TxRolledBack
	if commit {
		b.outcome = command.TxCommitted
		for i := range b.sends {
			m.storePrepared(&b.sends[i], &b.owner)
		}
	}
	m.kept -= b.bytes()
	b.sends, b.settles, b.heuristic, b.decided = nil, nil, heuristic, m.civil.now
	m.kept += b.bytes()
	m.count(b.outcome)
	m.markBranch(b)
	m.decideAnew(b)
}

// releaseSends gives up the room that a branch has reserved. An auto-delete address may go now.
func (m *Machine) releaseSends(b *branch) {
	m.branches.reserved.remove(b.sends)
	m.accounts.of(b.owner.principal).release(b.sends)
	for i := range b.sends {
		if a := m.byName[b.sends[i].Address]; a != nil && m.uniformAdmission() && a.autoDeletes() {
			m.lapse(a)
		}
	}
}

// storePrepared stores a message of a transaction that commits. An address that has gone since is made again, for nothing is dropped (C13); but for a temporary
// one, which takes along all that was meant for it. Who has stored the same duplicate id meanwhile was first.
func (m *Machine) storePrepared(s *command.TxSend, from *clientKey) {
	sender := m.accounts.of(from.principal)
	if m.byName[s.Address] == nil && command.IsTemporary(s.Address) {
		return
	}
	if a := m.byName[s.Address]; a != nil && a.topic && s.Routing == command.Anycast && m.uniformAdmission() {
		m.storeStranded(a, s.Message, sender.payer())
		return
	}
	id := m.checkID(m.byName[s.Address], s.Address, s.Message)
	if id.known {
		m.counters.Duplicates++
	} else if a := m.relayed(0, s.Address, s.Routing, sender); m.storeSend(a, s.Message, from, sender.payer()) {
		m.rememberID(a, id)
	}
}

// storeStranded makes a dead letter of a prepared message whose queue has been replaced by a topic, which might drop it
// or give it to the wrong readers.
func (m *Machine) storeStranded(topic *address, message []byte, payer *account) {
	in := arrival{payer: payer}
	in.read(message, &m.civil)
	in.expires = 0
	in.history = wrapMap(appendDeaths(nil, m.death(topic.queue, &delivery{}, reasonChanged, "", 0), 1), 2)
	m.counters.DeadLettered++
	m.admit(m.queueNamed(topic.defaultDeadLetters()), &in)
}

// decideAnew replaces "prepared" in the session's record, which may outlive the branch.
func (m *Machine) decideAnew(b *branch) {
	s := m.sessions[b.tx.Session()]
	if s == nil {
		return
	}
	if at, found := s.findOutcome(b.tx.Number()); found {
		r := &s.outcomes[at]
		r.outcome, r.reason, r.civil = b.outcome, reasonCode(b.reason()), b.decided
		m.dirty.outcomes = append(m.dirty.outcomes, outcomeAt{s, r.number})
	}
}
