package reference

import "slices"

// This file models a message whose duplicate ID has come with another body. That is called a conflict.

func (m *model) idsOf(name string) []duplicate {
	if a := m.addresses[name]; a != nil {
		return a.duplicates
	}
	return m.forgotten[name]
}

// firstBody returns the body with which the address remembers the ID of a send, or 0.
func (m *model) firstBody(s send) byte {
	for _, d := range slices.Backward(m.idsOf(s.to)) {
		if d.id == s.duplicate && !d.conflict {
			return d.body
		}
	}
	return 0
}

func (m *model) remembersConflict(s send) bool {
	return slices.ContainsFunc(m.idsOf(s.to), func(d duplicate) bool {
		return d.conflict && d.id == s.duplicate && d.body == s.body
	})
}

func (m *model) hasTooMany(name string, ids []duplicate) bool {
	limit := m.number(name, "duplicate-ids")
	return limit == 0 || len(slices.DeleteFunc(slices.Clone(ids), func(d duplicate) bool { return d.conflict })) > limit
}

func (m *model) storeConflict(s send) {
	m.note("duplicate ID with another body")
	if !isTopic(s.to) {
		m.ensure(s.to, true)
	}
	a := m.addresses[s.to]
	a.duplicates = append(a.duplicates, duplicate{id: s.duplicate, at: m.now, body: s.body, conflict: true})
	m.dead++
	e := &entry{message: s.message, reason: "duplicate-id", left: []string{s.to}}
	if s.delay != 0 {
		e.due = m.now + s.delay
	}
	to := m.text(s.to, "dead-letter-address")
	switch {
	case isDLQ(s.to) && (to == "" || isTopic(to)):
		to = s.to
	case to == "" || isTopic(to) || !isDLQ(s.to) && m.full(to, e):
		to = "DLQ." + s.to
	}
	e.parked = to == s.to
	m.enter(m.ensure(to, false), e)
}

// completesSend reports whether a move may return a conflict to a queue with routes.
func (m *model) completesSend(o *op) bool {
	q := m.queue(o.name)
	return q != nil && m.usedByRoute(o.to) && slices.ContainsFunc(q.entries, func(e *entry) bool {
		return e.reason == "duplicate-id" && e.left[0] == o.to
	})
}
