package state

import (
	"slices"

	"github.com/oncemq/oncemq/internal/broker/command"
)

// sweep is a job that visits every message of an address and brings it in line with the present rules: it computes
// expiry and back-off again, applies the last-value key, and drops delayed messages that were purged. A visit that has
// nothing to do changes nothing, so a sweep can start over at any time.
type sweep struct {
	object
	address *address
	since   int64 // the moment at which it started
	// ends has, for each priority that is left, the number after the next message to visit. A sweep goes from new to
	// old, because the old end of a busy queue is a long run of unused numbers.
	ends []uint64
	left uint64 // at most this many messages are still to be visited
}

// coversAllStates reports whether operations and limits act on delayed messages and on a stored backlog. Before level
// 3 most of them saw only waiting messages, and a policy only those that came after it.
func (m *Machine) coversAllStates() bool { return m.since(command.Level3) }

// storedRules are the rules that leave a trace in stored messages.
type storedRules struct {
	defaultTTL, maxTTL uint64
	expired, lastValue string
	redelivery         redelivery
}

func (r *rules) stored() storedRules {
	return storedRules{r.defaultTTL, r.maxTTL, r.expired, r.lastValue, r.redelivery}
}

// changeRules makes every address look up its rules again, and sweeps those whose stored messages are affected. The
// cached rules of an address are always the previous ones: they are filled when it is created or loaded, and here.
func (m *Machine) changeRules() {
	m.invalidateRules()
	for _, inc := range sortedKeys(m.byInc) {
		a := m.byInc[inc]
		if before := a.rules.stored(); !a.dying && m.rulesOf(a).stored() != before {
			m.startSweep(a)
		}
	}
}

// sweepAll brings what earlier levels have stored under the rules of level 3.
func (m *Machine) sweepAll() {
	for _, inc := range sortedKeys(m.byInc) {
		m.startSweep(m.byInc[inc])
	}
}

// startSweep starts a's sweep, or starts it over.
func (m *Machine) startSweep(a *address) {
	if a.dying || a.depth == 0 || !m.coversAllStates() {
		return
	}
	if a.sweep == nil {
		m.addSweep(&sweep{address: a})
	}
	w := a.sweep
	w.since, w.ends, w.left = m.civil.in(0), slices.Clone(a.lanes), a.depth
	m.markSweep(w)
}

func (m *Machine) addSweep(w *sweep) {
	w.address.sweep = w
	m.sweeps = slices.Insert(m.sweeps, m.sweepPlace(w), w)
}

func (m *Machine) sweepPlace(w *sweep) int {
	at, _ := slices.BinarySearchFunc(m.sweeps, w, func(x, y *sweep) int { return compareAddresses(x.address, y.address) })
	return at
}

// endSweep forgets a's sweep, if it has one.
func (m *Machine) endSweep(a *address) {
	w := a.sweep
	if w == nil {
		return
	}
	at := m.sweepPlace(w)
	m.sweeps = slices.Delete(m.sweeps, at, at+1)
	a.sweep, w.gone = nil, true
	m.markSweep(w)
	if m.displaces(a) {
		m.touchAll(a) // eviction has waited for the sweep
	}
}

// runSweeps continues the sweeps until m.steps reaches limit.
func (m *Machine) runSweeps(limit int) {
	for len(m.sweeps) > 0 && m.steps < limit {
		w := m.sweeps[0]
		m.markSweep(w)
		m.steps++
		if w.left = min(w.left, w.address.depth); w.left == 0 || len(w.ends) == 0 {
			m.endSweep(w.address)
		} else if mi := w.next(m); mi != 0 {
			w.left--
			m.review(w.address, mi, w.since)
		}
	}
}

// next advances to the next message and returns it. It returns 0 after a step's worth of unused numbers.
func (w *sweep) next(m *Machine) uint32 {
	for range passedPerStep {
		end := &w.ends[0]
		first := firstOf(*end)
		if *end <= first {
			w.ends = w.ends[1:]
			return 0
		}
		*end--
		if no := *end >> chunkBits; m.chunk(w.address, no) == 0 {
			*end = max(no<<chunkBits, first)
		} else if mi := m.find(w.address, *end); mi != 0 {
			return mi
		}
	}
	return 0
}

// subscriptionsPerStep is for how many subscriptions a sweep looks at a message in one step.
const subscriptionsPerStep = 8

// review is a sweep's visit to one message.
func (m *Machine) review(a *address, mi uint32, since int64) {
	seq := m.messages.at(mi).seq
	m.reviewLifetime(a, mi, since)
	if !a.topic {
		if m.reviewDelivery(a.queue, mi, since) && !m.purged(a.queue, seq, mi) {
			m.reviewValue(a, mi)
		}
		return
	}
	m.steps += len(a.subs) / subscriptionsPerStep
	for _, s := range a.subs {
		if !s.dying && !m.reviewDelivery(s, mi, since) && m.find(a, seq) == 0 {
			return
		}
	}
}

// reviewDelivery looks at a message that is delayed or in back-off in s. It returns false if it has removed it from s.
func (m *Machine) reviewDelivery(s *subscription, mi uint32, since int64) bool {
	di := m.deliveryOf(s, mi)
	if di == 0 || m.deliveries.at(di).flags&deliveryDelayed == 0 {
		return true
	}
	m.steps++
	if m.deliveries.at(di).gen != s.purgeGen || !m.selects(s, mi) {
		m.dropDelivery(s, di)
		m.finish(s, mi)
		return false
	}
	if !m.scheduled(s, mi) {
		m.shortenBackoff(s, di, since)
	}
	return true
}

func (m *Machine) markSweep(w *sweep) {
	if w.mark() {
		m.dirty.sweeps = append(m.dirty.sweeps, w)
	}
}

func (m *Machine) flushSweeps() {
	for _, w := range m.dirty.sweeps {
		m.write(&w.object, appendIDKey(m.keyBuf[:0], m.group, keySweep, uint64(w.address.inc)), w.encode)
	}
	m.dirty.sweeps = emptied(m.dirty.sweeps)
}

func (w *sweep) encode(dst []byte) []byte {
	dst = putUint(putInt(dst, w.since), w.left)
	for _, end := range w.ends {
		dst = putUint(dst, end)
	}
	return dst
}

func (m *loader) sweep(k, v *fields) error {
	w := &sweep{object: object{stored: true}, address: m.of(k), since: v.int(), left: v.uint()}
	if w.address == nil {
		return missing("the queue")
	}
	for len(v.b) > 0 && v.err == nil {
		w.ends = append(w.ends, v.uint())
	}
	m.addSweep(w)
	return nil
}
