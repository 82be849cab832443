package state

import (
	"slices"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state/keys"
	"github.com/oncemq/oncemq/internal/broker/state/seqnum"
	"github.com/oncemq/oncemq/internal/message/forward"
	"github.com/oncemq/oncemq/internal/varint"
)

// An address's rules are the settings that result from all policies that match it. When they change, a sweep
// applies them to the messages that are already stored, a limited number in each log entry. A step is the unit in
// which the work of a log entry is limited, roughly the cost of touching one message. mi and di are the slab
// indexes of a message and of a delivery, which is a message's state in one subscription.

// sweep is a job that visits every message of an address and applies the current rules to it. It recomputes
// expiry and back-off, applies the last-value key, and drops delayed messages that were purged. A visit is
// idempotent, so a sweep can start over at any time.
type sweep struct {
	persistence
	address *address
	since   int64 // when it started, as a message time (see wallClock.after)
	// ends holds, for each remaining priority, the sequence number after the next message to visit. A sweep
	// runs from new to old and stops when left is 0. It thus never scans the long range of consumed numbers at
	// the old end of a busy queue.
	ends []uint64
	left uint64 // at most this many messages are still to be visited
}

// storedRules are the rules that affect how messages are stored.
type storedRules struct {
	defaultTTL, maxTTL       uint64
	expiryAddress, lastValue string
	redelivery               redelivery
	serial, keepsOrder       bool
}

func (r *rules) stored() storedRules {
	return storedRules{
		defaultTTL: r.defaultTTL, maxTTL: r.maxTTL, expiryAddress: r.expiryAddress, lastValue: r.lastValue,
		redelivery: r.redelivery, serial: r.serial, keepsOrder: r.keepsOrder,
	}
}

// changeRules makes an address look up its rules again, and sweeps it if its stored messages are affected. It compares
// the new rules with the cached ones, which is why that cache is filled as soon as an address is created or loaded.
func (jb *jobs) changeRules(a *address) {
	jb.addresses.noteRelief(a)
	if before := a.rules.stored(); jb.policies.rulesOf(a).stored() != before {
		jb.startSweep(a)
	}
}

// startSweep starts a's sweep, or starts it over. It does nothing for an empty or deleted address, or below
// feature level 3.
func (jb *jobs) startSweep(a *address) {
	if a.deleting || a.depth == 0 || !jb.cluster.has(command.PoliciesSweep) {
		return
	}
	if a.sweep == nil {
		jb.addSweep(&sweep{address: a})
	}
	w := a.sweep
	w.since = jb.cluster.wall.after(0)
	w.ends = slices.Clone(a.nextSeq)
	w.left = a.depth
	jb.markSweep(w)
}

func (jb *jobs) addSweep(w *sweep) {
	w.address.sweep = w
	jb.sweeps = slices.Insert(jb.sweeps, jb.sweepIndex(w), w)
}

func (jb *jobs) sweepIndex(w *sweep) int {
	at, _ := slices.BinarySearchFunc(jb.sweeps, w, func(x, y *sweep) int { return compareAddresses(x.address, y.address) })
	return at
}

// endSweep forgets a's sweep, if it has one.
func (jb *jobs) endSweep(a *address) {
	w := a.sweep
	if w == nil {
		return
	}
	at := jb.sweepIndex(w)
	jb.sweeps = slices.Delete(jb.sweeps, at, at+1)
	a.sweep, w.gone = nil, true
	jb.markSweep(w)
	if jb.policies.evicts(a) {
		jb.subscriptions.requestDispatchAll(a) // an address does not evict during a sweep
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
		} else if mi := jb.nextToSweep(w); mi != 0 {
			w.left--
			jb.review(w.address, mi, w.since)
		}
	}
}

// nextToSweep advances w to the next message and returns its slab index. It returns 0 at the end of a priority, or
// after skipping as many unused numbers as one step allows. The caller then calls it again.
func (jb *jobs) nextToSweep(w *sweep) uint32 {
	for range passedPerStep {
		end := &w.ends[0]
		first := seqnum.FirstOf(*end)
		if *end <= first {
			w.ends = w.ends[1:]
			return 0
		}
		*end--
		if chunkNo := *end >> chunkBits; !jb.store.hasChunk(w.address, chunkNo) {
			*end = max(chunkNo<<chunkBits, first)
		} else if mi := jb.pager.find(w.address, *end); mi != 0 {
			return mi
		}
	}
	return 0
}

// subscriptionsPerStep is how many subscriptions a sweep checks for one message in one step.
const subscriptionsPerStep = 8

// review applies the current rules to one message.
func (jb *jobs) review(a *address, mi uint32, since int64) {
	seq := jb.store.messages.At(mi).seq
	jb.entry.steps += jb.store.weightSteps(mi)
	if !a.topic && jb.deliveries.wasHeld(a.queue, mi) { // neither a TTL nor a last value applies to it
		jb.reviewDelivery(a.queue, mi, since)
		return
	}
	jb.store.reviewLifetime(a, mi, since, a.topic || jb.deliveries.scheduled(a.queue, mi))
	if !a.topic {
		if jb.reviewDelivery(a.queue, mi, since) && !jb.deliveries.purged(a.queue, seq, mi) {
			jb.backlog.reviewValue(a, mi)
		}
		return
	}
	jb.entry.steps += len(a.subs) / subscriptionsPerStep
	for _, s := range a.subs {
		// Stop if the last subscription has released the message, which frees it.
		if !s.deleting && !jb.reviewDelivery(s, mi, since) && jb.pager.find(a, seq) == 0 {
			return
		}
	}
}

// reviewDelivery applies the current rules to a message that is delayed or in back-off in s, and does nothing
// for any other. It removes the message from s if it was purged or the selector rejects it, and then returns
// false.
func (jb *jobs) reviewDelivery(s *subscription, mi uint32, since int64) bool {
	di := jb.deliveries.of(s, mi)
	if di == 0 || !jb.deliveries.records.At(di).phase.isSetAside() {
		return true
	}
	jb.entry.steps++
	if jb.deliveries.records.At(di).gen != s.purgeGen || !jb.store.selects(s, mi) {
		jb.history.recordIfSelected(s, mi, forward.Purged)
		jb.backlog.dropDelivery(s, di)
		jb.backlog.unref(s, mi)
		return false
	}
	if !jb.deliveries.scheduled(s, mi) && jb.deliveries.records.At(di).phase != phaseOnHold {
		jb.backlog.shortenBackoff(s, di, since)
		jb.backlog.reviewLock(s, di)
	}
	return true
}

func (jb *jobs) markSweep(w *sweep) { markDirty(&jb.dirty.sweeps, w, &w.persistence) }

func (jb *jobs) flushSweeps() {
	for _, w := range jb.dirty.sweeps {
		jb.writer.write(&w.persistence, jb.writer.idKey(keys.Sweep, uint64(w.address.inc)), w.encode)
	}
	jb.dirty.sweeps = resetList(jb.dirty.sweeps)
}

func (w *sweep) encode(dst []byte) []byte {
	dst = putUint(putInt(dst, w.since), w.left)
	for _, end := range w.ends {
		dst = putUint(dst, end)
	}
	return dst
}

func (m *loader) sweep(k, v *varint.Reader) error {
	w := &sweep{persistence: persistence{stored: true}, address: m.addressOf(k), since: v.Int(), left: v.Uint()}
	if w.address == nil {
		return missing("the queue")
	}
	for v.Len() > 0 && v.Err() == nil {
		w.ends = append(w.ends, v.Uint())
	}
	m.jobs.addSweep(w)
	return nil
}
