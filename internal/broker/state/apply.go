package state

import (
	"fmt"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/testkit/mutant"
)

// lastPlace is the highest place in an entry whose command may open something that
// gets its identity from it; those above are for queues that no command asked for.
const lastPlace = command.MaxPlace - 1024

// verdict is a check's result.
type verdict uint8

const (
	ignore verdict = iota // nothing happens: an ended connection, nothing to do
	refuse                // plan.refusal is the answer; nothing changes
	act                   // the change comes, and can't fail
)

// plan carries what a check has found to the change.
type plan struct {
	conn   *conn
	link   *link
	filter *filter // of a link that opens
	// subscription is what it reads, replace one that goes for it.
	subscription, replace *subscription
	sender                *sender
	address               *address
	session               *session
	clash                 *conn // whose container-id a newcomer wants
	branch                *branch
	branches              *ownBranches
	standing              standing
	outcome               outcomeRecord
	reason                string      // why a transaction can't commit
	anybodys              bool        // the transaction may be another user's (C3)
	repeat                bool        // a send's number has an outcome
	resent                bool        // a send's id is one that was stored
	sum                   idSum       // of that id, where there is an attachment
	attachment            *attachment // of a link with a resend window
	id                    checkedID   // the duplicate id of a send
	ids                   []checkedID // those of a transaction's sends
	refusal               *command.Refusal
	cause                 *command.CommitRefusal // explains reason
}

// rollBack notes the refusal of a transaction's send, or with -1 of its sends together, and returns reason.
func (p *plan) rollBack(reason string, send int, no *command.Refusal) string {
	p.cause = &command.CommitRefusal{Send: send, Refusal: no}
	return reason
}

func (p *plan) refuse(r *command.Refusal) verdict {
	p.refusal = r
	return refuse
}

// Apply applies the entry at index: changes go to out, effects are appended to
// effects and returned. The entry's bytes may be kept in effects' payloads until the
// effects are dropped. Indexes rise. An error means that the node must stop; the
// machine is unusable then. A panic means the same (a broken invariant).
func (m *Machine) Apply(
	index uint64, entry []byte, out Changes, effects []command.Effect,
) (_ []command.Effect, err error) {
	if err = m.store.pager.failed; err != nil {
		return effects, err
	}
	defer catchPageFault(&err)
	h, records, err := command.DecodeEntry(entry)
	if err != nil {
		return effects, fmt.Errorf("entry %d: %w", index, err)
	}
	m.beginEntry(index, out, effects)
	m.cluster.advance(h)
	m.runTimers(m.share(m.entry.leastSteps/2, len(entry)/entryBytesPerStep))
	for len(records) > 0 {
		if m.entry.record, records, err = command.DecodeRecord(records); err != nil {
			return m.entry.effects, fmt.Errorf("entry %d: %w", index, err)
		}
		if err = m.applyRecord(); err != nil {
			return m.entry.effects, fmt.Errorf("entry %d, node %d, record %d: %w", index, m.entry.record.Node,
				m.entry.record.Number, err)
		}
	}
	return m.endEntry(), nil
}

// beginEntry readies the machine for an entry.
func (m *Machine) beginEntry(index uint64, out Changes, effects []command.Effect) {
	m.entry.index, m.entry.place, m.entry.steps, m.entry.ticked, m.entry.looks = index, -1, 0, false, m.entry.leastSteps
	m.entry.effects, m.entry.applied, m.writer.out = effects, m.entry.applied[:0], out
	m.entry.branchSteps, m.entry.made, m.entry.busy = 0, 0, m.Jobs() > 0
}

// From level 3 on, an entry's share of jobs and timers follows its own size. A step of a sweep or an expiry takes
// microseconds, so with a fixed share a few hundred small entries a second would saturate the apply goroutine.
const (
	leastShare        = 64
	tickShare         = 2_000
	entryBytesPerStep = 64
)

// share returns how many steps of background work the entry does: wanted, within limits.
func (m *Machine) share(most, wanted int) int {
	if !m.cluster.since(command.Level3) {
		return most
	}
	return min(most, max(wanted, leastShare))
}

// endEntry does what ends an entry: jobs, hand-outs, and the keys and values.
func (m *Machine) endEntry() []command.Effect {
	budget := max(m.entry.maxSteps-m.entry.steps, m.entry.leastSteps)
	jobs, wanted := budget, tickShare
	if !m.entry.ticked {
		// Entries that bring something are many at once, and each would wait for a share of the job done behind each of
		// the others. Of ticks there is one at a time, and another as soon as that is applied.
		jobs, wanted = m.entry.leastSteps, m.entry.steps
	}
	if m.entry.busy { // otherwise a small job ends in the entry that starts it
		jobs = m.share(jobs, wanted)
	}
	budget -= m.runJobs(jobs * 4 / 5)
	m.dispatcher.handOutAll(budget)
	m.operator.countDisplaced()
	m.jobs.endLapsed()
	m.flush()
	m.members.reckonRoom()
	m.addresses.freeSenders()
	effects := append(m.entry.effects, m.entry.applied...)
	m.entry.effects, m.writer.out, m.entry.record = nil, nil, command.Record{}
	return effects
}

// applyRecord checks a record's epoch and number [1.1, 1.2] and applies its commands.
func (m *Machine) applyRecord() error {
	if m.entry.record.Node != 0 && !m.inSequence() {
		return nil
	}
	m.decoder.Reset(m.entry.record.Body)
	for c := m.decoder.Next(); c != nil; c = m.decoder.Next() {
		if part, ok := c.(*command.Part); ok {
			if err := m.applyPart(part); err != nil {
				return err
			}
			continue
		}
		if m.execute(c); m.entry.fault != nil {
			return m.entry.fault
		}
	}
	return m.decoder.Err()
}

// inSequence says whether the record is its node's next one, and notes what the node
// is to be told.
func (m *Machine) inSequence() bool {
	n := m.members.nodes[m.entry.record.Node]
	former := n != nil && n.epoch != m.entry.record.Epoch
	if n == nil || n.epoch == 0 || former && !mutant.On(mutant.AnyEpoch) {
		return false
	}
	if mutant.On(mutant.LastNumber) || former {
		n.last = max(n.last, m.entry.record.Number-1)
	}
	switch {
	case m.entry.record.Number > n.last+1:
		m.entry.tellNode(n, command.EffectExpected, n.last+1)
		return false
	case m.entry.record.Number <= n.last:
		return false
	}
	n.last++
	m.members.markNode(n)
	m.entry.tellNode(n, command.EffectApplied, n.last)
	return true
}

// execute checks a command and carries it out.
func (m *Machine) execute(c command.Command) {
	m.entry.place++
	m.entry.steps++
	if m.entry.fault = m.cluster.checkLevel(c); m.entry.fault != nil {
		return
	}
	m.plan = plan{}
	p := &m.plan
	switch m.guardedCheck(c, p) {
	case refuse:
		m.refuse(c, p)
	case act:
		m.change(c, p)
	case ignore:
	}
}

// guardedCheck makes a panic of a check a refusal, equal on all nodes [4.4].
func (m *Machine) guardedCheck(c command.Command, p *plan) (v verdict) {
	defer func() {
		if r := recover(); r != nil {
			if _, local := r.(pageFault); local { // the other nodes do not refuse
				panic(r)
			}
			v = p.refuse(&command.Refusal{
				Condition:   command.CondInternal,
				Description: "the broker hit a bug while checking this request; nothing was changed; please report it",
			})
		}
	}()
	return m.check(c, p)
}

// runJobs goes on with what is larger than an entry [4.2] for at most budget steps:
// sessions of an earlier history, links that have ended, deletions and purges, then sweeps. It returns the steps taken.
func (m *Machine) runJobs(budget int) int {
	before := m.entry.steps
	m.sessions.forgetFormer(before + budget)
	m.jobs.runUntil(before + budget)
	return m.entry.steps - before
}

// applyPart joins a part to those before it; the last makes them a run of commands.
// What doesn't fit is dropped: the home sends parts in order, one large command at a
// time.
func (m *Machine) applyPart(c *command.Part) error {
	body, complete := m.members.joinPart(c)
	if !complete {
		return nil
	}
	m.inner.Reset(body)
	for c := m.inner.Next(); c != nil; c = m.inner.Next() {
		if _, nested := c.(*command.Part); !nested {
			if m.execute(c); m.entry.fault != nil {
				return m.entry.fault
			}
		}
	}
	return m.inner.Err()
}

// runTimers does what is due, earliest first, for as many steps [4.2, 4.5]. Every entry does a little; a Tick, of which
// there is one at a time, does the most, so that a million messages that expire at one moment hold nobody up.
func (m *Machine) runTimers(steps int) {
	limit := m.entry.steps + steps
	m.sessions.expireSessions(limit)
	m.endpoints.endHung(limit)
	m.jobs.endAbandoned(limit)
	m.senders.forgetLost(limit)
	m.branches.forgetBranches(limit)
	m.duplicates.forgetDuplicates(limit)
	m.dispatcher.runExpiries(limit)
}
