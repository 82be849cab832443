package state

import (
	"bytes"
	"cmp"
	"slices"

	"github.com/oncemq/oncemq/internal/broker/command"
)

// results are what became of a resumable link's deliveries, kept until the receiver
// has settled them [3.3] and, if it doesn't come, as long as its session.
type results struct {
	object
	id      uint64 // of the link that settled first
	session *session
	name    string
	states  map[resultKey]command.UnsettledState
}

type resultKey struct {
	inc     command.Incarnation
	message uint64
	attempt uint32
}

// maxResults bounds the kept results of a link; a client keeps at most 10,000
// deliveries unsettled (amqp-extensions.md). What is beyond isn't kept.
const maxResults = 100_000

func (m *Machine) changeSettle(c *command.Settle, p *plan) {
	l := p.link
	var lost []command.DeliveryRef
	for _, ref := range c.Refs {
		m.steps++
		switch di := m.held(l, ref); {
		case di != 0:
			if c.Keep {
				m.keepResult(l, ref, c.Outcome)
			}
			m.settle(l, di, &c.Disposition)
		case !m.sameResult(l, ref, c.Outcome):
			lost = append(lost, ref)
		}
	}
	if c.Request != 0 {
		owed := len(c.Refs) == 0 && l != nil && m.fence(l)
		e := m.tell(p.conn, command.EffectSettled)
		e.Link, e.Request, e.Refs, e.Owed = c.Link, c.Request, lost, owed
	}
}

// fence hands out now what would be at the end of the entry, so that the answer that
// follows comes behind it: a home that asks for nothing but an answer wants to know
// what an allowance brings [4.6]. It is owed more where that is too much for the entry, or a job returns messages.
func (m *Machine) fence(l *link) (owed bool) {
	s := l.sub
	m.steps += m.handOut(s, max(m.maxSteps-m.steps, m.leastSteps/10))
	return l.messages > 0 && l.bytes > 0 && (s.returning > 0 || m.canHandOut(s))
}

// settle applies an outcome to a held delivery.
func (m *Machine) settle(l *link, di uint32, d *command.Disposition) {
	switch d.Outcome {
	case command.Accepted:
		m.consume(l, di)
	case command.Released:
		m.giveBack(l, di, giveSeen) // it was on a wire; no attempt has failed (C8)
	case command.Rejected:
		m.reject(l, di, d.Reason)
	case command.Modified:
		m.modify(l, di, d)
	default:
		panic("state: unknown outcome of a delivery")
	}
}

// reject makes a delivery a dead letter. In a dead-letter queue it goes back to its
// place instead, and not to this link again (C13). said is what the receiver said.
func (m *Machine) reject(l *link, di uint32, said string) {
	s := l.sub
	if m.keepsDead(s.address) {
		m.exclude(l, di)
		m.giveBack(l, di, giveFailed)
		return
	}
	m.letGo(l, di)
	m.charge(m.deliveries.at(di), giveFailed)
	m.deadLetter(s, di, reasonRejected, said)
	m.emptied(l) // behind it: the subscription may end with the link
}

func (m *Machine) modify(l *link, di uint32, d *command.Disposition) {
	g := giveSeen
	if d.Failed {
		g = giveFailed
	}
	if len(d.Annotations) > 0 && len(d.Annotations) <= maxOverlay {
		m.annotate(l.sub, di, d.Annotations)
	}
	if d.UndeliverableHere && !m.exclude(l, di) { // nine living links have said so
		m.letGo(l, di)
		m.charge(m.deliveries.at(di), g)
		m.deadLetter(l.sub, di, reasonUndeliverable, "")
		m.emptied(l) // behind it: the subscription may end with the link
		return
	}
	m.giveBack(l, di, g)
}

// annotate merges annotations into those of a message, as the subscription of a delivery sees it.
func (m *Machine) annotate(s *subscription, di uint32, annotations []byte) {
	mi := m.deliveries.at(di).message
	overlay := bytes.Clone(mergeOverlay(m.overlayOf(s, mi), annotations))
	switch p := m.messages.at(mi); {
	case overlay == nil:
	case s.slot != 0:
		m.keepOverlay(m.remarks, di, overlay)
		m.markDelivery(di)
	default:
		p.size |= flagOverlay
		m.keepOverlay(m.overlays, mi, overlay)
		m.dirty.overlays = append(m.dirty.overlays, messageAt{s.address, p.seq})
	}
}

// overlayOf is what is merged over a message's annotations for who reads s, nil where there is nothing.
func (m *Machine) overlayOf(s *subscription, mi uint32) []byte {
	if s.slot != 0 {
		if own := m.remarks[m.deliveryOf(s, mi)]; own != nil {
			return own
		}
	}
	return m.overlays[mi] // in a topic, only a message that was moved to one subscription has one
}

// keepResult keeps what became of a delivery for the client's unsettled map.
func (m *Machine) keepResult(l *link, ref command.DeliveryRef, outcome command.Disposed) {
	s := l.session
	if s == nil {
		return
	}
	r := s.results[l.name]
	if r == nil {
		r = &results{id: l.id, session: s, name: l.name, states: make(map[resultKey]command.UnsettledState)}
		s.results[l.name] = r
		m.results[r.id] = r
		m.markResults(r)
	}
	if len(r.states) >= maxResults {
		return
	}
	key := resultKey{l.sub.address.inc, ref.Message, ref.Attempt}
	if _, again := r.states[key]; !again {
		m.kept += resultCost
	}
	r.states[key] = resultOf(outcome)
	m.dirty.kept = append(m.dirty.kept, resultAt{r, key})
}

func resultOf(outcome command.Disposed) command.UnsettledState {
	if outcome == command.Accepted {
		return command.WasAccepted
	}
	return command.WasReturned
}

// sameResult says that this outcome was applied to the delivery before.
func (m *Machine) sameResult(l *link, ref command.DeliveryRef, outcome command.Disposed) bool {
	if l == nil || l.session == nil {
		return false
	}
	r := l.session.results[l.name]
	return r != nil && r.states[resultKey{l.sub.address.inc, ref.Message, ref.Attempt}] == resultOf(outcome)
}

// sortedResults is sortedKeys for results.
func sortedResults(in map[resultKey]command.UnsettledState) []resultKey {
	keys := make([]resultKey, 0, len(in))
	for k := range in {
		keys = append(keys, k)
	}
	slices.SortFunc(keys, func(a, b resultKey) int {
		return cmp.Or(cmp.Compare(a.inc, b.inc), cmp.Compare(a.message, b.message), cmp.Compare(a.attempt, b.attempt))
	})
	return keys
}

func (m *Machine) changeForget(c *command.Forget, p *plan) {
	l := p.link
	if l.session == nil || l.session.results[l.name] == nil {
		return
	}
	r := l.session.results[l.name]
	for _, ref := range c.Refs {
		key := resultKey{l.sub.address.inc, ref.Message, ref.Attempt}
		if _, ok := r.states[key]; ok {
			delete(r.states, key)
			m.kept -= resultCost
			m.dirty.kept = append(m.dirty.kept, resultAt{r, key})
			m.steps++
		}
	}
}

// manyKeys is from where on a range is deleted instead of its keys: each range costs
// every later read of the store something, until it is compacted away.
const manyKeys = 1000

// dropResults forgets a link's results.
func (m *Machine) dropResults(r *results) {
	delete(r.session.results, r.name)
	delete(m.results, r.id)
	m.kept -= resultCost * uint64(len(r.states))
	if len(r.states) < manyKeys {
		for _, k := range sortedResults(r.states) {
			m.dirty.gone = appendResultKey(m.dirty.gone, m.group, r.id, k)
			m.deleteKey()
			m.steps++
		}
	} else {
		m.deleteUnder(keyResult, r.id)
	}
	r.gone = true
	m.markResults(r)
	m.steps++
}
