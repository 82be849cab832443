package reference

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// This file models the manual's section "How a message enters a queue".

// keyOf returns a message's last-value key in a queue, or "" if it has none there.
func (m *model) keyOf(q *queue, e *entry) string {
	if e.key == nil || e.due != 0 || q.subscription() || m.text(q.address, "last-value-key") == "" {
		return ""
	}
	return fmt.Sprint(e.key) // the text of a string or symbol, or the value of an integer
}

// rivals returns the other messages with e's key that no newer one has replaced.
func (m *model) rivals(q *queue, e *entry) []*entry {
	key := m.keyOf(q, e)
	return q.where(func(x *entry) bool { return key != "" && x != e && !x.outdated && m.keyOf(q, x) == key })
}

// cameBack reports whether a message has left the queue before, as its first move or one of its last four.
func cameBack(q *queue, e *entry) bool {
	return len(e.left) > 0 && e.left[0] == q.name || slices.Contains(e.left[max(0, len(e.left)-4):], q.name)
}

// outranks reports whether e is kept instead of x, which has the same key. later decides unless one of them has
// been in q before.
func outranks(q *queue, e, x *entry, later bool) bool {
	switch {
	case cameBack(q, e) != cameBack(q, x):
		return cameBack(q, x)
	case !cameBack(q, e) || e.left[0] != q.name || x.left[0] != q.name || e.priority != x.priority:
	case e.firstPlace == 0 || x.firstPlace == 0: // a conflict was never stored there
	case e.firstBorn != 0 && x.firstBorn != 0 && e.firstBorn != x.firstBorn:
		return e.firstBorn > x.firstBorn
	case e.firstPlace != x.firstPlace:
		return e.firstPlace > x.firstPlace
	}
	return later
}

// stale reports whether e, which enters a queue, is older than the message that has its key there.
func (m *model) stale(q *queue, e *entry) bool {
	return slices.ContainsFunc(m.rivals(q, e), func(x *entry) bool { return !outranks(q, e, x, true) })
}

// supersede removes a message for a newer one with its key, now or when it returns.
func (m *model) supersede(q *queue, old *entry) {
	old.outdated = true
	if old.held() {
		m.note("last value: the old one is held")
		return
	}
	m.leave(q, old, "replaced", "")
	m.displaced++
	m.note("last value: replaced")
}

// enter puts a message at the end of a queue. Every way in ends here.
func (m *model) enter(q *queue, e *entry) {
	q.positions[e.priority]++
	e.position = q.positions[e.priority]
	if m.stale(q, e) {
		m.leave(q, e, "replaced", "")
		m.displaced++
		m.note("last value: one that came back is dropped")
		return
	}
	for _, old := range m.rivals(q, e) {
		m.supersede(q, old)
	}
	e.place = m.next()
	m.applyTTL(q, e)
	q.insert(e)
}

// ttl returns the TTL that the policies give a message, or 0.
func (m *model) ttl(q *queue, e *entry) int {
	ttl, most := m.number(q.address, "default-ttl"), m.number(q.address, "max-ttl")
	if e.expires != 0 || ttl == 0 || most != 0 && most < ttl {
		return most
	}
	return ttl
}

// applyTTL starts or stops the clock of the TTL policies for a message.
func (m *model) applyTTL(q *queue, e *entry) {
	to := m.text(q.address, "expiry-address")
	exempt := to == q.address && e.reason != "" || e.parked && to != ""
	if exempt || m.number(q.address, "default-ttl")+m.number(q.address, "max-ttl") == 0 {
		e.ttlFrom = 0
		return
	}
	if e.ttlFrom == 0 {
		e.ttlFrom = m.now
	}
	if to == "" { // no message is dropped during its delay
		e.ttlFrom = max(e.ttlFrom, e.due)
	}
}

func (m *model) hasExpired(q *queue, e *entry) bool {
	return e.expires != 0 && m.now >= e.expires || e.ttlFrom != 0 && m.ttl(q, e) != 0 && m.now >= e.ttlFrom+m.ttl(q, e)
}

// whenFull returns the mode that is in effect for an address.
func (m *model) whenFull(address string) string {
	mode := m.text(address, "when-full")
	if mode == "dead-letter" && (isDLQ(address) || m.text(address, "dead-letter-address") == address) {
		return "refuse"
	}
	return mode
}

// load counts the messages and bytes that an address stores.
func (m *model) load(address string) (messages, bytes int) {
	seen := map[int]bool{}
	for _, q := range m.queuesOf(address) {
		for _, e := range q.entries {
			if !q.subscription() || !seen[e.stored] {
				messages, bytes, seen[e.stored] = messages+1, bytes+e.size, true
			}
		}
	}
	return messages, bytes
}

// reserved is like load, but adds the prepared sends, which also count against an address's limit.
func (m *model) reserved(address string) (messages, bytes int) {
	messages, bytes = m.load(address)
	var sends []send
	for _, tx := range m.prepared {
		if tx != nil {
			sends = append(sends, tx.sends...)
		}
	}
	for _, s := range sends {
		for _, at := range m.arrivalsOf(s) {
			if at.address == address {
				messages, bytes = messages+1, bytes+s.size
			}
		}
	}
	return messages, bytes
}

// overflows tries a change on a copy of the model, and reports whether it would exceed the limits of an
// address. Only the net change counts. credit is true for senders that when-full=hold can throttle instead.
func (m *model) overflows(address string, credit bool, change func(*model)) bool {
	mode := m.whenFull(address)
	mostMessages, mostBytes := m.number(address, "max-messages"), m.number(address, "max-bytes")
	if mostMessages+mostBytes == 0 || mode != "refuse" && (mode != "hold" || credit) {
		return false
	}
	after := m.clone()
	change(after)
	hadMessages, hadBytes := m.reserved(address)
	messages, bytes := after.reserved(address)
	return mostMessages != 0 && messages > max(hadMessages, mostMessages) ||
		mostBytes != 0 && bytes > max(hadBytes, mostBytes)
}

func (m *model) tooLarge(address string, x *message) bool {
	most := m.number(address, "max-bytes")
	return most != 0 && x.size > most
}

// destinations returns the addresses that store a message sent to address.
func (m *model) destinations(address string) []string {
	if !isTopic(address) {
		return []string{address}
	}
	return slices.DeleteFunc([]string{address, wildcard}, func(topic string) bool { return len(m.queuesOf(topic)) == 0 })
}

// check returns the sends that are not duplicates, or why they cannot be stored together. consume removes what their
// transaction accepts.
func (m *model) check(sends []send, consume func(*model)) (fresh []send, why string) {
	seen := map[[2]string]int{}
	firstBody := map[[2]string]byte{}
	for _, s := range sends {
		if m.addresses[s.to] == nil && m.rule(s.to, "auto-create") == false {
			return nil, "no auto-create"
		}
		id := [2]string{s.to, s.duplicate}
		again := s.duplicate != "" && seen[id] > 0 && len(m.receivers(s)) > 0 && m.number(s.to, "duplicate-ids") > 0
		if m.returns(s) && seen[id] < s.accepted {
			again = false
		}
		if len(m.receivers(s)) > 0 {
			seen[id]++
			firstBody[id] = cmp.Or(firstBody[id], s.body)
		}
		first := firstBody[id]
		if m.isDuplicate(s) {
			first = m.firstBody(s)
		}
		sameConflict := func(x send) bool {
			return x.conflict && x.to == s.to && x.duplicate == s.duplicate && x.body == s.body
		}
		switch {
		case !again && !m.isDuplicate(s):
			fresh = append(fresh, s)
		case m.text(s.to, "on-duplicate") == "reject":
			return nil, "duplicate"
		case first != s.body && !m.remembersConflict(s) && !slices.ContainsFunc(fresh, sameConflict):
			s.conflict = true
			fresh = append(fresh, s)
		default:
			m.note("duplicate skipped")
		}
	}
	if slices.ContainsFunc(fresh, func(s send) bool { return m.losingTopic(s) != "" }) {
		return nil, "a route is suspended"
	}
	change := func(after *model) {
		consume(after)
		for _, q := range after.queues {
			q.color = 0 // limits are checked before selectors
		}
		for _, s := range fresh {
			after.store(s)
		}
	}
	for _, s := range fresh {
		for _, to := range m.receivers(s) {
			if m.tooLarge(to, s.message) {
				return nil, "too large"
			}
			if m.overflows(to, to != wildcard, change) {
				return nil, "full"
			}
		}
	}
	return fresh, ""
}

// noteOrigins sets beenIn for the sends of a transaction.
func (m *model) noteOrigins(tx *transaction) {
	tx.sends = slices.Clone(tx.sends)
	for i := range tx.sends {
		s := &tx.sends[i]
		s.beenIn = nil
		s.accepted = 0
		m.eachAccepted(tx, func(q *queue, e *entry) {
			if e.duplicate != "" && e.duplicate == s.duplicate {
				s.accepted++
				first := e.left[:min(1, len(e.left))]
				latest := e.left[max(0, len(e.left)-4):] // a message records four deaths
				sinceSent := slices.Concat(first, latest, []string{q.name})
				earlier := slices.Clone(e.via)
				ofTopic := func(name string) bool { return strings.Contains(name, "::") }
				if slices.ContainsFunc(sinceSent, ofTopic) {
					earlier = slices.DeleteFunc(earlier, ofTopic)
				}
				s.beenIn = slices.Concat(s.beenIn, earlier, sinceSent)
			}
		})
	}
}

func (m *model) isDuplicate(s send) bool { return m.remembers(s) && !m.returns(s) }

func (m *model) returns(s send) bool {
	return slices.ContainsFunc(s.beenIn, func(name string) bool {
		address, _, _ := strings.Cut(name, "::")
		return address == s.to || address == wildcard && isTopic(s.to) && len(m.queuesOf(wildcard)) > 0
	})
}

func (m *model) remembers(s send) bool {
	return m.firstBody(s) != 0
}

// forgetDuplicates drops the IDs that are too many or too old.
func (m *model) forgetDuplicates() {
	trim := func(name string, ids []duplicate) []duplicate {
		for len(ids) > 0 && (m.hasTooMany(name, ids) || m.now >= ids[0].at+m.number(name, "duplicate-retention")) {
			if !m.hasTooMany(name, ids) {
				m.lapsed[[2]string{name, ids[0].id}] = ids[0].at
			}
			ids = ids[1:]
		}
		return ids
	}
	for name, a := range m.addresses {
		a.duplicates = trim(name, a.duplicates)
	}
	for name := range maps.Keys(m.forgotten) {
		m.forgotten[name] = trim(name, m.forgotten[name])
	}
}

// unspecified reports whether the manual leaves an operation's result open: it sends an ID that had outlived its
// retention when the retention was raised. The model also leaves out a move that takes routes.
func (m *model) unspecified(o *op) bool {
	var sends []send
	switch {
	case (o.kind == opMove || o.kind == opCopy) && m.completesSend(o):
		return true
	case o.kind == opSend:
		sends = []send{{message: o.message, to: o.name}}
	case o.kind == opCommit, o.kind == opPrepare:
		sends = m.open[o.tx].sends
	case o.kind == opCommitPrepared && m.prepared[o.tx] != nil:
		sends = m.prepared[o.tx].sends
	}
	return o.first != nil && m.unspecified(o.first) || slices.ContainsFunc(sends, func(s send) bool {
		at, lapsed := m.lapsed[[2]string{s.to, s.duplicate}]
		return lapsed && m.now < at+m.number(s.to, "duplicate-retention")
	})
}

// storeAll stores the sends of one command, without their duplicates.
func (m *model) storeAll(sends []send) {
	for _, s := range sends {
		if s.conflict || m.isDuplicate(s) && m.firstBody(s) != s.body && !m.remembersConflict(s) {
			m.storeConflict(s)
			continue
		}
		if m.isDuplicate(s) {
			continue
		}
		m.keepIfLosing(s)
		if m.store(s) && s.duplicate != "" && !m.remembers(s) && m.number(s.to, "duplicate-ids") > 0 {
			a := m.addresses[s.to]
			a.duplicates = append(a.duplicates, duplicate{id: s.duplicate, at: m.now, body: s.body})
		}
	}
	m.forgetDuplicates()
}

// store adds a sent message to its queue or its subscriptions, and reports whether there were any.
func (m *model) store(s send) (subscribed bool) {
	if !isTopic(s.to) {
		m.ensure(s.to, true)
	}
	for _, at := range m.arrivalsOf(s) {
		arriving := s
		arriving.to = at.address
		if at.moved {
			m.note("route: moved")
			source := s.to
			if isTopic(source) {
				source += "::"
			}
			arriving.beenIn = append(slices.Clip(s.beenIn), source)
		} else if at.address != s.to {
			m.note("route: copied")
		}
		if m.storeUnrouted(arriving) {
			subscribed = true
		}
	}
	return subscribed
}

func (m *model) storeUnrouted(s send) (subscribed bool) {
	stored := m.next()
	for _, to := range m.destinations(s.to) {
		subscribed = true
		queues := slices.DeleteFunc(m.queuesOf(to), func(q *queue) bool { return q.color != 0 && q.color != s.color })
		for _, q := range queues {
			e := &entry{message: s.message, stored: stored}
			e.via = s.beenIn
			if s.ttl != 0 {
				e.expires = m.now + s.ttl
			}
			if s.delay != 0 {
				e.due = m.now + s.delay
			}
			m.enter(q, e)
			if to == wildcard {
				m.note("wildcard fan-out")
			}
		}
	}
	return subscribed
}

// moved returns what a message becomes when it leaves q for another queue.
func (m *model) moved(q *queue, e *entry, reason string) *entry {
	to := &entry{message: e.message, due: e.due, via: e.via, reason: reason, left: append(slices.Clip(e.left), q.name)}
	to.firstPlace, to.firstBorn = e.firstPlace, e.firstBorn
	if len(e.left) == 0 {
		to.firstPlace = e.position
		if m.text(q.address, "last-value-key") != "" {
			to.firstBorn = q.born
		}
	}
	if reason == "expired" {
		to.due = 0
	}
	if reason == "expired" || reason == "queue-full" {
		to.run = e.run + 1
	}
	return to
}

// full reports whether a queue refuses a message that comes from another queue.
func (m *model) full(name string, e *entry) bool {
	asNew := func(after *model) { after.enter(after.ensure(name, false), &entry{message: e.message, due: e.due}) }
	return m.tooLarge(name, e.message) || m.overflows(name, false, asNew)
}

// loops reports whether the move that made e may not take it to a queue.
func loops(e *entry, to string) bool {
	return e.run > 32 || slices.Contains(e.left[len(e.left)-min(e.run, 4):], to)
}

// keepsDead reports whether a queue is its own dead-letter queue.
func (m *model) keepsDead(q *queue) bool {
	to := m.text(q.address, "dead-letter-address")
	return to == q.address && !q.subscription() || isDLQ(q.address) && (to == "" || isTopic(to))
}

// divert models the manual's section "Where dead and expired messages go". to is the configured address, or "".
func (m *model) divert(q *queue, old *entry, reason, to string) {
	q.remove(old)
	e := m.moved(q, old, reason)
	m.note("left: " + reason)
	switch {
	case to == "":
	case isDLQ(q.address) && (isTopic(to) || loops(e, to)):
		m.note("diverted: to the end of its dead-letter queue")
		to, e.parked = q.address, true
	case isDLQ(q.address):
	case isTopic(to):
		m.note("diverted: the address is a topic")
		to = ""
	case loops(e, to):
		m.note("diverted: a loop")
		to = ""
	case m.full(to, e):
		m.note("diverted: the queue is full")
		to = ""
	}
	if to == "" {
		to = "DLQ." + q.address
	}
	if reason != "expired" {
		reason = "dead-lettered"
	}
	m.leave(q, old, reason, to)
	m.enter(m.ensure(to, false), e)
}

func (m *model) deadLetter(q *queue, e *entry, reason string) {
	m.dead++
	m.divert(q, e, reason, m.text(q.address, "dead-letter-address"))
}

func (m *model) expire(q *queue, e *entry) {
	m.expired++
	m.note("expire " + stateOf(e))
	if to := m.text(q.address, "expiry-address"); to != "" && (to != q.address || q.subscription()) {
		m.divert(q, e, "expired", to)
	} else if hasPaused := e.failures > 0 && m.number(q.address, "redelivery-delay") != 0; !m.keepsDead(q) &&
		(hasPaused || q.heldUp && m.isOrdered(q, e)) {
		m.deadLetter(q, e, "expired")
	} else {
		m.leave(q, e, "expired", "")
	}
}

// stateOf names a message's state as the manual does.
func stateOf(e *entry) string {
	switch {
	case e.branch != 0:
		return "prepared"
	case e.tx != 0:
		return "in a transaction"
	case e.held():
		return "in flight"
	case e.backTo != 0:
		return "in back-off"
	case e.due != 0:
		return "delayed"
	}
	return "waiting"
}
