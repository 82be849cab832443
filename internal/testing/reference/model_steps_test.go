package reference

import (
	"fmt"
	"maps"
	"slices"
)

// This file models the steps that the broker takes on its own, such as deliveries and expiries.

// step is one thing that the broker may do next. It names its objects by index, so that it works on a copy.
type step struct {
	do       func(m *model, q *queue, e *entry)
	queue    int
	entry    int
	optional bool
}

func (m *model) take(s step) {
	q := m.queues[s.queue]
	var e *entry
	if s.entry >= 0 {
		e = q.entries[s.entry]
	}
	s.do(m, q, e)
	m.watchConsumers()
}

// steps returns all that the broker may do next. It is at rest when all of them are optional.
func (m *model) steps() (all []step) {
	var optional []step
	for i, q := range m.queues {
		for _, s := range m.timerSteps(q) {
			s.queue = i
			if s.optional {
				optional = append(optional, s)
			} else {
				all = append(all, s)
			}
		}
	}
	for _, more := range []func(*queue) []step{m.consumerSteps, m.deleteSteps} {
		if len(all) > 0 {
			break
		}
		for i, q := range m.queues {
			for _, s := range more(q) {
				s.queue = i
				all = append(all, s)
			}
		}
	}
	return append(all, optional...)
}

// timerSteps returns the steps of a queue's timers that are due. Messages of one priority keep their order when
// they leave together.
func (m *model) timerSteps(q *queue) (all []step) {
	expiring, arriving := map[int]bool{}, map[int]bool{}
	for i, e := range q.entries {
		switch {
		case e.branch != 0:
		case e.held():
			c := m.consumer(e.holder)
			if timeout := m.number(q.address, "settle-timeout"); timeout != 0 && c != nil && c.oldest == e.delivery &&
				m.now >= c.since+timeout {
				all = append(all, step{do: (*model).timeOut, entry: i})
			}
		case m.hasExpired(q, e):
			if !expiring[e.priority] {
				all = append(all, step{do: (*model).expire, entry: i})
			}
			expiring[e.priority] = true
		case e.due != 0 && m.now >= e.due:
			if !arriving[e.priority] {
				all = append(all, step{do: (*model).arrive, entry: i})
			}
			arriving[e.priority] = true
		case e.backTo != 0 && m.now >= e.backFrom:
			all = append(all, step{do: (*model).endBackOff, entry: i, optional: m.now < e.backTo})
		}
	}
	return all
}

func (m *model) arrive(q *queue, e *entry) {
	e.due = 0
	for _, old := range m.rivals(q, e) {
		m.supersede(q, old)
	}
	m.note("a delay has ended")
}

func (e *entry) backsOff() bool { return e.backTo != 0 }

// isOrdered reports whether other messages wait for e, or e for them.
func (m *model) isOrdered(q *queue, e *entry) bool {
	return e.group != "" || m.rule(q.address, "exclusive") == true
}

func (m *model) endBackOff(q *queue, e *entry) {
	if m.retriesTakeTurns(q) {
		m.note(undecided)
	}
	e.backFrom, e.backTo = 0, 0
	m.note("a back-off has ended")
}

// consumerSteps returns the deliveries that a queue can make or, if there are none, its next eviction.
func (m *model) consumerSteps(q *queue) (all []step) {
	for slot := range m.consumers {
		c := &m.consumers[slot]
		if c.queue != q.name || c.credit == 0 || q.paused || m.addresses[q.address].paused || m.isStandby(q, c) {
			continue
		}
		if m.rule(q.address, "exclusive") == true && slices.ContainsFunc(q.entries, (*entry).backsOff) {
			m.note("exclusive: it waits for a retry")
			continue
		}
		if groups := m.standbyGroups(q, c); len(groups) > 0 {
			return []step{{entry: -1, do: func(m *model, q *queue, _ *entry) {
				maps.DeleteFunc(q.groups, func(group string, _ int) bool { return slices.Contains(groups, group) })
			}}}
		}
		if at := slices.IndexFunc(q.entries, func(e *entry) bool { return m.isFor(q, e, c) }); at >= 0 {
			all = append(all, step{do: func(m *model, q *queue, e *entry) { m.deliver(q, e, slot) }, entry: at})
		}
	}
	if at := m.victim(q); len(all) == 0 && at >= 0 {
		return []step{{do: (*model).evict, entry: at}}
	}
	return all
}

// isStandby reports whether a queue is exclusive and c may not receive from it now.
func (m *model) isStandby(q *queue, c *consumer) bool {
	if m.rule(q.address, "exclusive") != true {
		return false
	}
	earlier := slices.ContainsFunc(m.consumers[:], func(x consumer) bool { return x.queue == q.name && x.id < c.id })
	if q.last != 0 && m.consumer(q.last) != nil {
		earlier = q.last != c.id
	}
	waits := slices.ContainsFunc(q.entries, func(e *entry) bool { return e.branch != 0 || e.held() && e.holder != c.id })
	if earlier || waits {
		m.note("exclusive: a consumer stands by")
	}
	return earlier || waits
}

// rejectedByLiveConsumer reports whether an attached consumer has rejected e in this queue. Any other consumer
// may then get it, whatever its group.
func (m *model) rejectedByLiveConsumer(e *entry) bool {
	return slices.ContainsFunc(e.rejectedBy, func(id int) bool { return m.consumer(id) != nil })
}

// standbyGroups returns the groups that attached consumers other than c have on an exclusive queue.
func (m *model) standbyGroups(q *queue, c *consumer) (groups []string) {
	for group, owner := range q.groups {
		if owner != c.id && m.consumer(owner) != nil && m.rule(q.address, "exclusive") == true {
			groups = append(groups, group)
		}
	}
	return groups
}

func (m *model) isFor(q *queue, e *entry, c *consumer) bool {
	if !e.waiting() || slices.Contains(e.rejectedBy, c.id) || c.color != 0 && c.color != e.color {
		return false
	}
	haltsGroup := func(x *entry) bool { return x.backsOff() && x.grouped && x.group == e.group }
	if slices.ContainsFunc(q.entries, haltsGroup) && !m.rejectedByLiveConsumer(e) {
		m.note("group: it waits for a retry")
		return false
	}
	owner := q.groups[e.group]
	if owner == 0 || owner == c.id || m.rejectedByLiveConsumer(e) {
		return true
	}
	busy := m.consumer(owner) != nil ||
		slices.ContainsFunc(q.entries, func(x *entry) bool { return x.held() && x.grouped && x.group == e.group })
	if busy {
		m.note("group: a message waits for its consumer")
	}
	return !busy
}

func (m *model) deliver(q *queue, e *entry, slot int) {
	c := &m.consumers[slot]
	c.credit--
	e.attempts++
	e.holder, e.delivery, q.last = c.id, m.next(), c.id
	if e.grouped = e.group != "" && !m.rejectedByLiveConsumer(e); e.grouped {
		q.groups[e.group] = c.id
	}
	m.delivered[slot] = append(m.delivered[slot], fmt.Sprintf("m%d/%d", e.id, e.count))
	m.note("delivered")
}

// victim returns the index of the message that a queue must evict next, or -1.
func (m *model) victim(q *queue) int {
	if mode := m.whenFull(q.address); mode != "ring" && mode != "dead-letter" {
		return -1
	}
	at, messages, bytes := -1, 0, 0
	for i, e := range q.entries {
		if !e.held() {
			messages, bytes = messages+1, bytes+e.size
			if at < 0 || e.priority < q.entries[at].priority {
				at = i
			}
		}
	}
	mostMessages, mostBytes := m.number(q.address, "max-messages"), m.number(q.address, "max-bytes")
	if mostMessages != 0 && messages > mostMessages || mostBytes != 0 && bytes > mostBytes && messages > 1 {
		return at
	}
	return -1
}

func (m *model) evict(q *queue, e *entry) {
	m.note("evict " + stateOf(e))
	if m.whenFull(q.address) == "dead-letter" {
		m.deadLetter(q, e, "queue-full")
		return
	}
	m.leave(q, e, "dropped", "")
	m.displaced++
}

// deleteSteps returns the deletion of a queue by auto-delete, if nothing keeps it.
func (m *model) deleteSteps(q *queue) []step {
	if !m.addresses[q.address].autoDelete || m.rule(q.address, "auto-delete") != true || q.subscription() ||
		slices.ContainsFunc(m.consumers[:], func(c consumer) bool { return c.queue == q.name }) {
		return nil
	}
	if messages, _ := m.reserved(q.address); messages > 0 || m.usedByRoute(q.address) {
		return nil
	}
	for _, tx := range m.open {
		if slices.ContainsFunc(tx.sends, func(s send) bool { return s.to == q.name && !s.relayed }) {
			m.note("auto-delete: a transaction keeps the queue")
			return nil
		}
	}
	return []step{{entry: -1, do: func(m *model, q *queue, _ *entry) {
		m.forgotten[q.name] = m.addresses[q.name].duplicates
		m.drop(q)
		m.note("auto-delete")
	}}}
}

func (m *model) consumer(id int) *consumer {
	if at := slices.IndexFunc(m.consumers[:], func(c consumer) bool { return c.id == id }); at >= 0 {
		return &m.consumers[at]
	}
	return nil
}

// heldBy returns a consumer's unsettled deliveries, the oldest first. Prepared ones are no longer the consumer's.
func (m *model) heldBy(c *consumer) (q *queue, held []*entry) {
	if q = m.queue(c.queue); q != nil {
		held = q.where(func(e *entry) bool { return e.holder == c.id && e.branch == 0 })
		slices.SortFunc(held, func(a, b *entry) int { return a.delivery - b.delivery })
	}
	return q, held
}

// watchConsumers restarts the settle-timeout of each consumer whose oldest delivery has changed.
func (m *model) watchConsumers() {
	for slot := range m.consumers {
		c := &m.consumers[slot]
		if _, held := m.heldBy(c); len(held) > 0 && held[0].delivery != c.oldest {
			c.oldest, c.since = held[0].delivery, m.now
		}
	}
}

// timeOut detaches the consumer that has held e for too long.
func (m *model) timeOut(q *queue, e *entry) {
	c := m.consumer(e.holder)
	_, held := m.heldBy(c)
	*c = consumer{}
	for _, x := range held {
		if x.tx != 0 {
			m.open[x.tx-1].doomed = true
		}
		m.giveBackCounted(q, x, x == e)
	}
	m.note("settle-timeout")
}

// giveBackCounted is giveBack for a delivery that raises the delivery count, even if it is not a failure.
func (m *model) giveBackCounted(q *queue, e *entry, failed bool) {
	if !failed {
		e.count++
	}
	m.giveBack(q, e, failed)
}

// giveBack applies the rules for a held message that returns.
func (m *model) giveBack(q *queue, e *entry, failed bool) {
	m.note("return " + stateOf(e))
	e.holder, e.delivery, e.tx, e.branch = 0, 0, 0, 0
	if failed {
		e.failures, e.count = e.failures+1, e.count+1
	}
	most := m.number(q.address, "max-failures")
	switch {
	case e.outdated:
		m.supersede(q, e)
	case most != 0 && e.failures >= most && !m.keepsDead(q):
		m.deadLetter(q, e, "max-failures")
	case m.hasExpired(q, e):
		m.note("expire on return")
		m.expire(q, e)
	case failed && m.number(q.address, "redelivery-delay") != 0:
		e.backFrom, e.backTo = m.backOff(q, e)
		e.grouped = e.group != "" && len(e.rejectedBy) == 0
		q.heldUp = q.heldUp || m.isOrdered(q, e)
	}
}

// backOff returns the earliest and the latest end of a back-off that begins now.
func (m *model) backOff(q *queue, e *entry) (from, to int) {
	delay, most := m.number(q.address, "redelivery-delay"), m.number(q.address, "max-redelivery-delay")
	for range e.failures - 1 {
		delay *= m.number(q.address, "redelivery-multiplier")
	}
	if most != 0 {
		delay = min(delay, most)
	}
	spread := (delay*m.number(q.address, "redelivery-jitter") + 99) / 100
	return m.now + delay - spread, m.now + delay + spread
}

// drop deletes a queue or a subscription with all that depends on it.
func (m *model) drop(q *queue) {
	for _, e := range slices.Clone(q.entries) {
		m.note("delete " + stateOf(e))
		m.leave(q, e, "deleted", "")
		if e.tx != 0 {
			m.open[e.tx-1].doomed = true
		}
	}
	for i := range m.open {
		tx := &m.open[i]
		tx.sends = slices.DeleteFunc(slices.Clone(tx.sends), func(s send) bool {
			lost := s.to == q.name && !s.relayed
			tx.doomed = tx.doomed || lost
			return lost
		})
	}
	for slot, c := range m.consumers {
		if c.queue == q.name {
			m.consumers[slot] = consumer{}
		}
	}
	m.queues = slices.DeleteFunc(m.queues, func(x *queue) bool { return x == q })
	if !q.subscription() || q.address == wildcard && len(m.queuesOf(wildcard)) == 0 {
		delete(m.addresses, q.address)
	}
}
