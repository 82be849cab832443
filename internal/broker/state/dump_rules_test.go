package state

import (
	"fmt"

	"github.com/oncemq/oncemq/internal/broker/command"
)

// verifyQueueRules checks that the policies' rules hold in every address that has no pending job.
func (m *Machine) verifyQueueRules() error {
	for _, inc := range sortedKeys(m.addresses.byInc) {
		a := m.addresses.byInc[inc]
		if a.deleting || a.sweep != nil || !m.cluster.has(command.PoliciesSweep) {
			continue
		}
		subs := a.subs
		if !a.topic {
			subs = []*subscription{a.queue}
		}
		for _, s := range subs {
			if err := m.verifyStates(s); err != nil {
				return fmt.Errorf("%q, subscription %x: %w", a.name, s.id, err)
			}
		}
		if err := m.verifyStored(a); err != nil {
			return fmt.Errorf("%q: %w", a.name, err)
		}
	}
	return nil
}

// verifyStates checks a subscription's delayed and held messages.
func (m *Machine) verifyStates(s *subscription) error {
	if s.deleting {
		return nil
	}
	var held, bytes uint64
	for seq := range numbers(s.address) {
		mi := m.pager.find(s.address, seq)
		if mi == 0 {
			continue
		}
		di := m.deliveries.of(s, mi)
		fresh := di == 0 && (s.isQueue() || seq >= s.priority(seq).cursor)
		if fresh || di != 0 && m.deliveries.records.At(di).phase != phaseSkipped {
			bytes += uint64(m.store.messages.At(mi).size & sizeMask)
		}
		if di == 0 {
			continue
		}
		switch d := m.deliveries.records.At(di); {
		case d.link != 0:
			held += uint64(m.store.messages.At(mi).size & sizeMask)
		case !d.phase.isSetAside():
		case d.gen != s.purgeGen:
			return fmt.Errorf("message %x was purged and is still delayed", seq)
		case d.phase == phaseOnHold != s.retries.isOnHold(seq):
			return fmt.Errorf("message %x has the phase %d, and its subscription disagrees", seq, d.phase)
		case d.phase != phaseOnHold && m.deliveries.backoffs[di] == 0 && m.store.due(mi) == 0:
			return fmt.Errorf("message %x is delayed for ever", seq)
		}
	}
	if held != s.heldBytes || bytes != s.bytes() {
		return fmt.Errorf("%d of %d bytes are held, but the counter is %d of %d", held, bytes, s.heldBytes, s.bytes())
	}
	if m.backlog.overLimit(s) && !s.needsDispatch {
		return fmt.Errorf("it is over its limit and nothing will evict")
	}
	return nil
}

// verifyStored checks that the TTL policy and the last-value key apply to every message of an address.
func (m *Machine) verifyStored(a *address) error {
	for seq := range numbers(a) {
		mi := m.pager.find(a, seq)
		if mi == 0 || !a.topic && m.deliveries.wasHeld(a.queue, mi) {
			continue
		}
		if m.store.expiresAt(mi) == 0 && m.policies.ttlApplies(a, m.store.overlays[mi]) {
			return fmt.Errorf("message %x never expires", seq)
		}
		if a.topic || m.deliveries.purged(a.queue, seq, mi) || m.deliveries.scheduled(a.queue, mi) || m.store.expired(mi) {
			continue
		}
		sum, keyed := m.store.storedValue(a, mi)
		outdated := m.store.messages.At(mi).size&flagOutdated != 0
		if keyed && !outdated && m.store.newest[valueKey{a.slot, sum}] != mi || outdated && !m.deliveries.isHeld(mi) {
			return fmt.Errorf("message %x is not the last of its value", seq)
		}
	}
	return nil
}
