package reference

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// This file models the operations of clients and operators, following the manual's section "Operations and
// limits by state".

// The results of an operation. An operation is skipped if its object does not exist, as happens in a shortened
// history.
const (
	done    = "done"
	refused = "refused"
	skipped = "skipped"
)

// apply carries out an operation and returns its result. The broker's own steps follow it.
func (m *model) apply(o *op) string {
	defer m.watchConsumers()
	if alone := *o; o.first != nil {
		alone.first = nil
		m.apply(o.first)
		m.apply(&alone)
		m.note("two commands in one entry")
		return done
	}
	switch o.kind {
	case opSend:
		return m.commit(&transaction{sends: []send{{message: o.message, to: o.name, relayed: true}}}, -1)
	case opAttach:
		return m.attach(o)
	case opCredit, opDetach, opAccept, opRelease, opFail, opReject, opEnlist:
		return m.applyToConsumer(o, &m.consumers[o.slot])
	case opTxSend, opCommit, opRollback, opPrepare:
		return m.applyToTransaction(o, &m.open[o.tx])
	case opCommitPrepared, opRollbackPrepared:
		return m.decide(o)
	case opMove, opCopy, opRemove:
		return m.move(o)
	case opReplay:
		return m.replay(o)
	case opPurge, opPause, opResume, opDelete, opCreate, opClearIDs:
		return m.operate(o)
	case opPolicy:
		return m.setPolicy(o)
	case opRoute:
		return m.rebind(o, m.setRoute)
	case opRemoveRoute:
		return m.rebind(o, m.removeRoute)
	case opWait:
		m.now++
		m.forgetDuplicates()
	case opReload, opFinalize:
	}
	return done
}

func (m *model) attach(o *op) string {
	switch {
	case m.consumers[o.slot].id != 0:
		return skipped
	case m.queue(o.name) == nil && !isTopic(o.name) && m.rule(o.name, "auto-create") == false:
		m.note("refused: no auto-create")
		return refused
	}
	c := consumer{id: m.next(), queue: m.boundQueue(o.name), credit: o.n}
	if q := m.ensure(c.queue, true); q.subscription() {
		q.color = o.color
	} else {
		c.color = o.color
	}
	m.consumers[o.slot] = c
	return done
}

// boundQueue returns the queue that the consumers of an address read.
func (m *model) boundQueue(address string) string {
	for _, name := range slices.Sorted(slices.Values(m.possibleArrivals(address))) {
		if name != address && !isTopic(name) && m.rule(name, "queue-of") == address {
			m.note("bound queue")
			return name
		}
	}
	return address
}

// rebind changes a route, and then calls detachOutdated.
func (m *model) rebind(o *op, change func(*op) string) string {
	before := m.clone()
	result := change(o)
	m.detachOutdated(before)
	return result
}

// detachOutdated detaches the consumers of each queue to which its address no longer leads.
func (m *model) detachOutdated(before *model) {
	for _, name := range slices.Sorted(maps.Keys(before.addresses)) {
		for slot := range m.consumers {
			if c := &m.consumers[slot]; c.queue == before.boundQueue(name) && c.queue != m.boundQueue(name) {
				m.forceDetach(c)
			}
		}
	}
}

func (m *model) forceDetach(c *consumer) {
	q, held := m.heldBy(c)
	*c = consumer{}
	for _, e := range held {
		if e.tx != 0 {
			m.open[e.tx-1].doomed = true
		}
		m.giveBack(q, e, false)
	}
}

// possibleArrivals returns the addresses in which a message could end up, whatever the selectors.
func (m *model) possibleArrivals(address string) (all []string) {
	for _, owner := range []string{"", routeOwner} {
		for _, copies := range []bool{false, true} {
			routes := m.routesFrom(address, owner, copies)
			for _, r := range routes {
				all = append(all, m.possibleArrivals(r.to)...)
			}
			if !copies && slices.ContainsFunc(routes, route.takesAll) {
				return all
			}
		}
	}
	return append(all, address)
}

func (m *model) applyToConsumer(o *op, c *consumer) string {
	if c.id == 0 {
		return skipped
	}
	q, held := m.heldBy(c)
	held = slices.DeleteFunc(held, func(e *entry) bool { return e.tx != 0 })
	switch {
	case o.kind == opCredit:
		c.credit += o.n
		return done
	case o.kind == opDetach:
		*c = consumer{}
		for _, e := range held {
			m.giveBack(q, e, false)
		}
		return done
	case len(held) == 0:
		return skipped
	}
	switch e := held[o.n%len(held)]; {
	case o.kind == opAccept:
		m.consume(q, e)
	case o.kind == opEnlist:
		e.tx = o.tx + 1
		m.open[o.tx].accepts = append(m.open[o.tx].accepts, e.delivery)
	case o.kind == opReject && !m.keepsDead(q):
		m.deadLetter(q, e, "rejected")
	case o.kind == opReject:
		e.rejectedBy = append(slices.Clip(e.rejectedBy), c.id)
		m.giveBack(q, e, true)
	default:
		m.giveBack(q, e, o.kind == opFail)
	}
	return done
}

// eachAccepted calls fn for the messages that a transaction has accepted and still holds, in that order.
func (m *model) eachAccepted(tx *transaction, fn func(*queue, *entry)) {
	for _, delivery := range tx.accepts {
		for _, q := range slices.Clone(m.queues) {
			for _, e := range q.where(func(e *entry) bool { return e.delivery == delivery }) {
				fn(q, e)
			}
		}
	}
}

func (m *model) rollBack(tx *transaction, failed bool) {
	m.eachAccepted(tx, func(q *queue, e *entry) { m.giveBackCounted(q, e, failed) })
}

func (m *model) applyToTransaction(o *op, tx *transaction) string {
	switch {
	case o.kind == opTxSend && !o.relayed && m.addresses[o.name] == nil && m.rule(o.name, "auto-create") == false:
		return refused
	case o.kind == opTxSend:
		if !o.relayed && !isTopic(o.name) {
			m.ensure(o.name, true)
		}
		tx.sends = append(tx.sends, send{message: o.message, to: o.name, relayed: o.relayed})
		return done
	case o.kind == opPrepare && m.prepared[o.tx] != nil:
		return skipped
	}
	ending := *tx
	*tx = transaction{}
	switch o.kind {
	case opRollback:
		m.rollBack(&ending, true)
		return done
	case opPrepare:
		return m.commit(&ending, o.tx)
	default:
		return m.commit(&ending, -1)
	}
}

// commit commits a transaction, or prepares it in a slot other than -1.
func (m *model) commit(tx *transaction, prepare int) string {
	consume := func(m *model) { m.eachAccepted(tx, m.consume) }
	why := "a queue or delivery is gone"
	if !tx.doomed {
		m.noteOrigins(tx)
		tx.sends, why = m.check(tx.sends, func(after *model) {
			after.eachAccepted(tx, func(q *queue, e *entry) {
				if !q.subscription() {
					q.remove(e)
				}
			})
		})
	}
	switch {
	case why != "":
		m.note("refused: " + why)
		m.rollBack(tx, why != "full" && why != "too large" && why != "a route is suspended")
		return refused
	case prepare >= 0:
		m.eachAccepted(tx, func(_ *queue, e *entry) { e.tx, e.branch = 0, prepare+1 })
		m.prepared[prepare] = tx
	default:
		consume(m)
		m.storeAll(tx.sends)
	}
	return done
}

func (m *model) decide(o *op) string {
	tx := m.prepared[o.tx]
	if tx == nil {
		return skipped
	}
	m.prepared[o.tx] = nil
	if o.kind == opRollbackPrepared {
		m.rollBack(tx, true)
	} else {
		m.noteOrigins(tx)
		m.eachAccepted(tx, m.consume)
		for i := range tx.sends { // each is checked in its turn, when an earlier one may have displaced its ID
			s := tx.sends[i]
			s.conflict = false
			m.storeAll([]send{s})
		}
	}
	return done
}

// move moves, copies or removes the messages whose bits are set in o.n, in the order of the queue.
func (m *model) move(o *op) string {
	q, to := m.queue(o.name), m.queue(o.to)
	if q == nil || o.kind != opRemove && (to == nil || to == q) {
		return skipped
	}
	for i, e := range slices.Clone(q.entries) {
		if o.n>>i&1 == 0 {
			continue
		}
		m.note(string(o.kind) + " " + stateOf(e))
		if e.held() {
			continue
		}
		if o.kind != opRemove {
			arriving := m.moved(q, e, "moved")
			if m.full(o.to, arriving) {
				m.note("a move has stopped")
				break
			}
			m.enter(to, arriving)
		}
		if o.kind == opRemove {
			m.leave(q, e, "removed", "")
		} else if o.kind == opMove {
			m.leave(q, e, "moved", o.to)
		}
	}
	return done
}

// operate applies an operator's command to an address or a subscription.
func (m *model) operate(o *op) string {
	a, queues := m.addresses[o.name], m.queuesOf(o.name)
	q := m.queue(o.name)
	switch {
	case o.kind == opCreate:
		m.ensure(o.name, false)
		return done
	case a == nil && (q == nil || o.kind == opClearIDs):
		return skipped
	case a == nil:
		queues = []*queue{q}
	}
	switch o.kind {
	case opPurge:
		for _, q := range queues {
			for _, e := range slices.Clone(q.entries) {
				m.note("purge " + stateOf(e))
				if !e.held() {
					m.leave(q, e, "purged", "")
				}
			}
		}
	case opPause, opResume:
		if a != nil {
			a.paused = o.kind == opPause
		} else {
			q.paused = o.kind == opPause
		}
	case opClearIDs:
		a.duplicates = nil
	default:
		if q == nil || q.subscription() && (len(q.where((*entry).held)) > 0 ||
			slices.ContainsFunc(m.consumers[:], func(c consumer) bool { return c.queue == q.name })) {
			return skipped
		}
		if m.usedByRoute(q.name) {
			m.note("route: its end is not deleted")
			return refused
		}
		m.drop(q)
	}
	return done
}

// setPolicy models the manual's section "When a policy changes". A policy without settings is removed.
func (m *model) setPolicy(o *op) string {
	if _, ok := m.policies[o.name]; !ok && len(o.settings) == 0 {
		return skipped
	}
	before := m.clone()
	m.policies[o.name] = o.settings
	if len(o.settings) == 0 {
		delete(m.policies, o.name)
	}
	if _, named := o.settings["history"]; !named && m.wouldForgetRecords() {
		m.policies[o.name] = before.policies[o.name]
		return refused
	}
	m.forgetRecords()
	m.detachOutdated(before) // at once, whereas a job applies the policy to stored messages
	m.forgetDuplicates()
	for slot := range m.consumers {
		c := &m.consumers[slot]
		if q, held := m.heldBy(c); len(held) > 0 &&
			m.number(q.address, "settle-timeout") != before.number(q.address, "settle-timeout") {
			c.since = m.now
		}
	}
	for _, q := range m.queues {
		for _, e := range q.entries {
			if m.ttl(q, e) != before.ttl(q, e) {
				m.note("TTL change " + stateOf(e))
			}
			m.applyTTL(q, e)
			if e.backTo != 0 && m.backOffRules(q) != before.backOffRules(q) {
				from, to := m.backOff(q, e)
				e.backFrom, e.backTo = min(e.backFrom, from), min(e.backTo, to)
				m.note("back-off change")
			}
		}
		if m.text(q.address, "last-value-key") != before.text(q.address, "last-value-key") {
			m.applyLastValue(q)
		}
	}
	return done
}

// retriesTakeTurns reports whether a message that has paused takes turns with new ones. It does unless policies name
// both the attempts and the pauses. The model lacks that rule; retry_share_test.go in package state checks it.
func (m *model) retriesTakeTurns(q *queue) bool {
	return m.named(q.address, "max-failures") == nil || m.named(q.address, "redelivery-delay") == nil
}

func (m *model) backOffRules(q *queue) string {
	var all []string
	for name := range strings.FieldsSeq("redelivery-delay redelivery-multiplier max-redelivery-delay redelivery-jitter") {
		all = append(all, fmt.Sprint(m.number(q.address, name)))
	}
	return strings.Join(all, " ")
}

// applyLastValue applies a changed last-value-key to the messages of a queue.
func (m *model) applyLastValue(q *queue) {
	newest := map[string]*entry{}
	for _, e := range q.entries {
		e.outdated = false
		key := m.keyOf(q, e)
		x := newest[key]
		if x == nil || outranks(q, e, x, x.priority == e.priority) {
			newest[key] = e
		}
	}
	for _, e := range slices.Clone(q.entries) {
		if key := m.keyOf(q, e); key != "" && newest[key] != e {
			m.note("last value: a backlog is thinned")
			m.supersede(q, e)
		}
	}
}
