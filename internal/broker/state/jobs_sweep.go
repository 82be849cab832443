package state

import "slices"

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
func (jb *jobs) changeRules() {
	jb.policies.invalidateRules()
	for _, inc := range sortedKeys(jb.addresses.byInc) {
		a := jb.addresses.byInc[inc]
		if before := a.rules.stored(); !a.dying && jb.policies.rulesOf(a).stored() != before {
			jb.startSweep(a)
		}
	}
}

// sweepAll brings what earlier levels have stored under the rules of level 3.
func (jb *jobs) sweepAll() {
	for _, inc := range sortedKeys(jb.addresses.byInc) {
		jb.startSweep(jb.addresses.byInc[inc])
	}
}

// startSweep starts a's sweep, or starts it over.
func (jb *jobs) startSweep(a *address) {
	if a.dying || a.depth == 0 || !jb.cluster.coversAllStates() {
		return
	}
	if a.sweep == nil {
		jb.addSweep(&sweep{address: a})
	}
	w := a.sweep
	w.since, w.ends, w.left = jb.cluster.civil.in(0), slices.Clone(a.lanes), a.depth
	jb.markSweep(w)
}

func (jb *jobs) addSweep(w *sweep) {
	w.address.sweep = w
	jb.sweeps = slices.Insert(jb.sweeps, jb.sweepPlace(w), w)
}

func (jb *jobs) sweepPlace(w *sweep) int {
	at, _ := slices.BinarySearchFunc(jb.sweeps, w, func(x, y *sweep) int { return compareAddresses(x.address, y.address) })
	return at
}

// endSweep forgets a's sweep, if it has one.
func (jb *jobs) endSweep(a *address) {
	w := a.sweep
	if w == nil {
		return
	}
	at := jb.sweepPlace(w)
	jb.sweeps = slices.Delete(jb.sweeps, at, at+1)
	a.sweep, w.gone = nil, true
	jb.markSweep(w)
	if jb.policies.displaces(a) {
		jb.addresses.touchAll(a) // eviction has waited for the sweep
	}
}

// runSweeps continues the sweeps until entry.steps reaches limit.
func (jb *jobs) runSweeps(limit int) {
	for len(jb.sweeps) > 0 && jb.entry.steps < limit {
		w := jb.sweeps[0]
		jb.markSweep(w)
		jb.entry.steps++
		if w.left = min(w.left, w.address.depth); w.left == 0 || len(w.ends) == 0 {
			jb.endSweep(w.address)
		} else if mi := w.next(jb.store); mi != 0 {
			w.left--
			jb.review(w.address, mi, w.since)
		}
	}
}

// next advances to the next message and returns it. It returns 0 after a step's worth of unused numbers.
func (w *sweep) next(st *messageStore) uint32 {
	for range passedPerStep {
		end := &w.ends[0]
		first := firstOf(*end)
		if *end <= first {
			w.ends = w.ends[1:]
			return 0
		}
		*end--
		if no := *end >> chunkBits; !st.hasChunk(w.address, no) {
			*end = max(no<<chunkBits, first)
		} else if mi := st.find(w.address, *end); mi != 0 {
			return mi
		}
	}
	return 0
}

// subscriptionsPerStep is for how many subscriptions a sweep looks at a message in one step.
const subscriptionsPerStep = 8

// review is a sweep's visit to one message.
func (jb *jobs) review(a *address, mi uint32, since int64) {
	seq := jb.store.messages.at(mi).seq
	jb.store.reviewLifetime(a, mi, since)
	if !a.topic {
		if jb.reviewDelivery(a.queue, mi, since) && !jb.store.purged(a.queue, seq, mi) {
			jb.backlog.reviewValue(a, mi)
		}
		return
	}
	jb.entry.steps += len(a.subs) / subscriptionsPerStep
	for _, s := range a.subs {
		if !s.dying && !jb.reviewDelivery(s, mi, since) && jb.store.find(a, seq) == 0 {
			return
		}
	}
}

// reviewDelivery looks at a message that is delayed or in back-off in s. It returns false if it has removed it from s.
func (jb *jobs) reviewDelivery(s *subscription, mi uint32, since int64) bool {
	di := jb.store.deliveryOf(s, mi)
	if di == 0 || jb.store.deliveries.at(di).flags&deliveryDelayed == 0 {
		return true
	}
	jb.entry.steps++
	if jb.store.deliveries.at(di).gen != s.purgeGen || !jb.store.selects(s, mi) {
		jb.store.dropDelivery(s, di)
		jb.backlog.finish(s, mi)
		return false
	}
	if !jb.store.scheduled(s, mi) {
		jb.backlog.shortenBackoff(s, di, since)
	}
	return true
}

func (jb *jobs) markSweep(w *sweep) {
	if w.mark() {
		jb.dirty.sweeps = append(jb.dirty.sweeps, w)
	}
}

func (jb *jobs) flushSweeps() {
	for _, w := range jb.dirty.sweeps {
		jb.writer.write(&w.object, appendIDKey(jb.writer.keyBuf[:0], jb.writer.group, keySweep, uint64(w.address.inc)),
			w.encode)
	}
	jb.dirty.sweeps = emptied(jb.dirty.sweeps)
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
	m.jobs.addSweep(w)
	return nil
}
