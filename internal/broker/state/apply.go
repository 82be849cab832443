package state

import (
	"fmt"

	"github.com/oncemq/oncemq/internal/broker/command"
)

// A log entry holds records, and a record holds commands. Each node numbers the records that it proposes. An epoch
// is one period in which a node takes part in the cluster; its connections end with it.
//
// A step is the unit in which the work of a log entry is limited, roughly the cost of touching one message. Larger
// work, such as a purge, is a job that continues in later entries. While there is such work, the leader proposes
// entries with a Tick command. An effect is a notification for a connection or a node.

// maxIDPosition is the last position in an entry at which a command may create an object, whose ID is derived
// from that position. Higher positions are reserved for the IDs of auto-created addresses.
const maxIDPosition = command.MaxPosition - 1024

// checkResult is the result of checking a command.
type checkResult uint8

const (
	ignore  checkResult = iota // nothing to do, for example because the connection has ended
	refuse                     // answer with plan.refusal and change nothing
	proceed                    // run the change step, which cannot fail
)

// plan carries the findings of a command's check step to its change step.
type plan struct {
	changing command.Kind // the command's kind while its change step runs, and otherwise 0

	conn   *conn
	link   *link
	filter *filter // selector of the link or subscription that is being opened
	// subscription is the subscription that the command acts on. replace is an existing subscription with the
	// same name, which must be deleted first.
	subscription, replace *subscription
	sender                *sender
	address               *address
	session               *session
	conflict              *conn         // the connection that already has the requested container ID or client ID
	branch                *branch       // the prepared transaction that the command refers to
	branches              *userBranches // all prepared transactions of its user
	status                txStatus
	outcome               outcomeRecord // the recorded outcome, if status is txDecided
	reason                string        // why a transaction cannot commit
	xid                   string        // of an XA transaction that commits in one phase
	anyUser               bool          // the requester may ask about other users' transactions
	repeat                bool          // the client has repeated a numbered send
	resent                bool          // the client has resent a message that its link's resend window remembers
	idHash                idHash        // hash of the send's message-id, if attachment is set
	attachment            *attachment   // set if the link has a resend window
	id                    checkedID     // duplicate ID of a single send
	ids                   []checkedID   // duplicate IDs of a transaction's sends
	senders               senderRuns    // users of a transaction's sends
	single                sent          // the message of a single send
	skipsRoutes           bool          // a send of the transaction asks to skip routes, and may
	refusal               *command.Refusal
	cause                 *command.CommitRefusal // the refusal that caused reason, if any
	overfills             []command.Overfill     // the full addresses to which routes take the sends

	evicted *user // the external user that makes room for a new one

	footprint footprint // the memory that the change step needs
}

// rollBack records which of a transaction's sends was refused and why, and returns reason. send is -1 if the
// sends were refused as a whole.
func (p *plan) rollBack(reason string, send int, refused *command.Refusal) string {
	p.cause = &command.CommitRefusal{Send: send, Refusal: refused}
	return reason
}

func (p *plan) refuse(r *command.Refusal) checkResult {
	p.refusal = r
	return refuse
}

// Apply applies the log entry at index, which must be higher than all earlier ones. It writes the changed keys
// to out, and returns effects with the entry's effects appended. Their payloads may alias entry.
//
// After an error the machine is unusable and the node must stop. The same applies to a panic, which means that
// an invariant is broken.
func (m *Machine) Apply(
	index uint64, entry []byte, out Changes, effects []command.Effect,
) (_ []command.Effect, err error) {
	if err = m.store.disk.failed; err != nil {
		return effects, err
	}
	defer catchPageFault(&err)
	h, records, err := command.DecodeEntry(entry)
	if err != nil {
		return effects, fmt.Errorf("entry %d: %w", index, err)
	}
	m.beginEntry(index, out, effects)
	m.entry.size = len(entry)
	m.cluster.advance(h)
	m.runTimers(m.share(m.entry.minSteps/2, len(entry)/entryBytesPerStep))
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

// beginEntry resets the per-entry scratch state.
func (m *Machine) beginEntry(index uint64, out Changes, effects []command.Effect) {
	m.entry.index = index
	m.entry.position = -1
	m.entry.steps = 0
	m.entry.size = 0
	m.entry.ticked = false
	m.entry.scanBudget = m.entry.minSteps
	m.entry.effects = effects
	m.entry.nodeEffects = m.entry.nodeEffects[:0]
	m.writer.out = out
	m.entry.branchSteps = 0
	m.entry.autoIDs = 0
	clear(m.entry.subscriptionIDs)
	m.entry.jobsPending = m.Jobs() > 0
	m.totals.renewOverdraft()
	m.entry.memory = unlimitedMemory
	if m.cluster.has(command.EntriesFitMemory) {
		m.entry.memory = newEntryMemory(m.totals.capacity.budget, m.meter.memoryUsed())
	}
}

// From feature level 3 on, the background work that an entry does is proportional to its own size. One step of
// a job or an expiry takes microseconds. If every entry did a fixed amount, a few hundred small entries a
// second would saturate the apply goroutine.
//
// Every entry may do minShare steps, and a tick runs jobs for up to tickShare. Timers get one step for each
// entryBytesPerStep bytes of the entry.
const (
	minShare          = 64
	tickShare         = 2_000
	entryBytesPerStep = 64
)

// share returns how many steps of background work the entry does: wanted, clamped between minShare and limit.
// Below feature level 3 it is always limit.
func (m *Machine) share(limit, wanted int) int {
	if !m.cluster.has(command.ProportionalJobs) {
		return limit
	}
	return min(limit, max(wanted, minShare))
}

// endEntry runs jobs, dispatches messages and writes the changed keys. It returns the entry's effects.
func (m *Machine) endEntry() []command.Effect {
	budget := max(m.entry.maxSteps-m.entry.steps, m.entry.minSteps)
	jobs, wanted := budget, tickShare
	if !m.entry.ticked {
		// Many client entries are in flight at once, and each would wait for the background work of all those
		// before it. Client entries therefore do little of that work. Ticks do most of it, because only one
		// tick is in flight at a time.
		jobs, wanted = m.entry.minSteps, m.entry.steps
	}
	if m.entry.jobsPending {
		// a new job keeps the larger budget, so that a small one finishes in the entry that starts it
		jobs = m.share(jobs, wanted)
	}
	// Jobs get four fifths at most, so that some steps are left for dispatch.
	budget -= m.runJobs(jobs * 4 / 5)
	m.dispatcher.dispatchAll(budget)
	m.operator.countDisplaced()
	m.jobs.deleteUnused()
	m.jobs.trimHistories(m.share(jobs, wanted))
	m.clients.notifyWatchers(m.temporaries.takeChanges())
	m.flush()
	memory := m.totals.capacity.budget
	m.members.updateCapacity()
	// Whether paces fill their memory depends on other subscriptions too.
	mayResume := len(m.dispatcher.stopped) > 0 && m.cluster.has(command.RatesAreLimited)
	if mayResume || (m.totals.capacity.budget != memory && m.cluster.has(command.SerialGroups)) {
		m.dispatcher.followBudget()
	}
	m.addresses.unthrottle()
	effects := append(m.entry.effects, m.entry.nodeEffects...)
	m.entry.effects = nil
	m.writer.out = nil
	m.entry.record = command.Record{}
	return effects
}

// applyRecord applies the commands of the current record, unless it is stale or out of sequence. Records with
// node 0 come from the leader itself and are not numbered.
func (m *Machine) applyRecord() error {
	if m.entry.record.Node != 0 && !m.inSequence() {
		return nil
	}
	m.decoder.Reset(m.entry.record.Body)
	executed := m.members.resumeRecord()
	for range executed {
		m.decoder.Next()
	}
	for c := m.decoder.Next(); c != nil; c = m.decoder.Next() {
		if m.members.postponeRecord(executed) {
			return nil
		}
		executed++
		if part, ok := c.(*command.Part); ok {
			if err := m.applyPart(part); err != nil {
				return err
			}
			continue
		}
		m.execute(c)
		if m.entry.fatal != nil {
			return m.entry.fatal
		}
	}
	return m.decoder.Err()
}

// inSequence reports whether the current record is the next one in its node's current epoch, and if so counts
// it as applied. This applies each record exactly once and in order, however often it is proposed (see [1.1,
// 1.2] in internal/rules.md). inSequence also emits the effect that confirms the record, or that asks the
// node for a missing one.
func (m *Machine) inSequence() bool {
	n := m.members.nodes[m.entry.record.Node]
	if n == nil || n.epoch == 0 || n.epoch != m.entry.record.Epoch {
		return false
	}
	switch {
	case m.entry.record.Number > n.last+1:
		m.entry.emitToNode(n, command.EffectExpected, n.last+1)
		return false
	case m.entry.record.Number <= n.last:
		return false
	}
	n.last++
	m.members.markNode(n)
	m.entry.emitToNode(n, command.EffectApplied, n.last)
	return true
}

// execute runs the check step of a command, and then refuses it or runs its change step.
func (m *Machine) execute(c command.Command) {
	m.entry.position++
	m.entry.steps++
	if m.entry.fatal = m.cluster.checkLevel(c); m.entry.fatal != nil {
		return
	}
	m.plan = plan{}
	p := &m.plan
	header := c.Header()
	if !m.findProposer(&header, p) {
		return
	}
	h := &m.handlers[header.Kind]
	switch m.guardedCheck(h, c, p) {
	case refuse:
		m.refuse(c, p)
	case proceed:
		p.changing = header.Kind
		h.change(c, p)
		p.changing = 0
	case ignore:
	}
}

// runJobs continues the work that spans several entries for about budget steps, and returns the steps taken. In
// this order, it removes the sessions from before a restore, returns the deliveries of ended links, deletes and
// purges, and applies changed policies to stored messages.
func (m *Machine) runJobs(budget int) int {
	before := m.entry.steps
	m.sessions.forgetRetired(before + budget)
	m.jobs.runUntil(before + budget)
	return m.entry.steps - before
}

// applyPart appends one part of a large command to the earlier ones, and executes the command after the last
// part. A part that is out of order is discarded together with the earlier ones. That does not happen with a
// correct node, which sends one large command at a time and its parts in order.
func (m *Machine) applyPart(c *command.Part) error {
	body, complete := m.members.joinPart(c, m.store.disk.Source)
	if !complete {
		return nil
	}
	var inner command.Decoder // not reused, because its commands would keep the body in memory
	inner.Reset(body)
	for c := inner.Next(); c != nil; c = inner.Next() {
		if _, nested := c.(*command.Part); !nested {
			m.execute(c)
			if m.entry.fatal != nil {
				return m.entry.fatal
			}
		}
	}
	return inner.Err()
}

// changeTick gives selector scans and timers more steps, because a tick exists for background work.
func (m *Machine) changeTick(*command.Tick, *plan) {
	m.entry.ticked = true
	m.entry.scanBudget = m.entry.maxSteps / 2
	m.runTimers(m.entry.minSteps)
}

// runTimers handles the timers that are due, for about the given number of steps. Every entry handles a few and
// a Tick handles more, so a million messages that expire at once do not stall clients.
func (m *Machine) runTimers(steps int) {
	m.dispatcher.runPacers(m.entry.steps + steps) // with steps of its own, because a late slot is lost
	limit := m.entry.steps + steps
	m.sessions.expireSessions(limit)
	m.endpoints.endHung(limit)
	m.dispatcher.endBypasses(limit)
	m.jobs.endAbandoned(limit)
	m.jobs.runDisposals(limit)
	m.senders.forgetLost(limit)
	m.branches.forgetBranches(limit)
	m.duplicates.forgetDuplicates(limit)
	m.dispatcher.runExpiries(limit)
}

func refusal(condition, format string, args ...any) *command.Refusal {
	return &command.Refusal{Condition: condition, Description: fmt.Sprintf(format, args...)}
}
