package state

import (
	"fmt"
	"slices"
)

func (m *Machine) dumpTopic(p func(string, ...any), a *address) {
	p("topic %x %q priorities %x depth %d bytes %d deleting %v named %v live %d", a.inc, a.name, a.nextSeq, a.depth,
		a.bytes,
		a.deleting, m.addresses.byName[a.name] == a, a.liveSubs)
	if a.deleting {
		return
	}
	for _, s := range a.subs {
		p("  sub %x %+v key %+v selector %x deleting %v left %d ending %v refs %d", s.id, s.options, s.key, s.filter.bytes(),
			s.deleting, s.remaining, s.ending, s.refs)
		p("    text %q held %v lasting %v", s.filter.sourceText(), s.pinnedBy != nil, s.pinUntilClose)
		p("    implicit since %d declared %v namesakes %d", s.implicitSince, s.declared,
			m.subscriptions.namesakes.Of(s.namesakeKey()).Len())
		p("    priorities %x turn %x gen %d inflight %d returning %d deliveries %d", s.priorities, s.lastLink, s.purgeGen,
			s.inFlight, s.returning, s.deliveries)
		if s.deleting {
			continue
		}
		p("    bytes %d, held %d", s.bytes(), s.heldBytes)
		p("    returned %v restricted %v purged %v named %v", m.validReturned(s), s.restricted, m.purgedNumbers(s),
			m.subscriptions.named[s.key] == s)
		for _, l := range s.links {
			p("    live %x", l.id)
		}
		for _, l := range s.ready {
			p("    ready %x", l.id)
		}
		m.dumpGroups(p, s)
	}
	for seq := range numbers(a) {
		mi := m.pager.find(a, seq)
		if mi == 0 {
			continue
		}
		m.dumpMessage(p, mi)
		p("   pending %d", m.store.messages.At(mi).use)
		for _, s := range a.subs {
			if di := m.deliveries.of(s, mi); di != 0 && !s.deleting {
				p("   of %x", s.id)
				m.dumpDelivery(p, di)
			}
		}
	}
}

// verifyTopic checks the reference count of each message of a topic, and returns the number of messages.
func (m *Machine) verifyTopic(a *address) (total int, err error) {
	pending := make(map[uint64]uint32)
	living := 0
	for _, s := range a.subs {
		if m.subscriptions.bySlot[s.slot] != s || m.subscriptions.byID[s.id] != s || s.gone {
			return 0, fmt.Errorf("subscription %x isn't in its slot", s.id)
		}
		if s.needsDispatch != slices.Contains(m.subscriptions.toDispatch, s) {
			return 0, fmt.Errorf("subscription %x: touched is %v", s.id, s.needsDispatch)
		}
		if a.deleting {
			continue
		}
		if err := m.verifySubscription(s, pending); err != nil {
			return 0, fmt.Errorf("subscription %x: %w", s.id, err)
		}
		if !s.deleting {
			living++
		}
	}
	bytes := uint64(0)
	for seq := range numbers(a) {
		mi := m.pager.find(a, seq)
		if mi == 0 {
			if pending[seq] != 0 {
				return 0, fmt.Errorf("message %x is pending for %d and isn't there", seq, pending[seq])
			}
			continue
		}
		total++
		p := m.store.messages.At(mi)
		bytes += uint64(p.size & sizeMask)
		if p.created() != 0 || p.seq != seq || p.address != a.slot {
			return 0, fmt.Errorf("message %x: %+v", seq, *p)
		}
		if (a.notDue != nil && a.notDue.Has(seq)) != (p.size&flagDelayed != 0) {
			return 0, fmt.Errorf("message %x: its topic disagrees on whether it is delayed", seq)
		}
		if !a.deleting && (p.use != pending[seq] || p.use == 0) {
			return 0, fmt.Errorf("message %x is pending for %d, but the counter is %d", seq, pending[seq], p.use)
		}
	}
	if uint64(total) != a.depth || bytes != a.bytes || !a.deleting && living != a.liveSubs {
		return 0, fmt.Errorf("%d messages of %d bytes for %d, but the counter is %d of %d for %d", total, bytes, living,
			a.depth,
			a.bytes, a.liveSubs)
	}
	return total, m.verifyDelays(a)
}

// verifyDelays compares monitoring's count of a topic's unread delayed messages with one that visits each message.
func (m *Machine) verifyDelays(a *address) error {
	if a.notDue == nil {
		return nil
	}
	want := a.info().Delayed
	for seq := range a.notDue.All() {
		mi := m.pager.find(a, seq)
		if mi == 0 {
			return fmt.Errorf("message %x is delayed and isn't there", seq)
		}
		for _, s := range a.subs {
			if pr := s.priority(seq); !s.deleting && seq >= max(pr.cursor, pr.purgeTo) && m.deliveries.unreadDelayed(s, mi) {
				want++
			}
		}
	}
	if got := m.describe(a, m.delaysOf(a)).Delayed; got != want {
		return fmt.Errorf("%d are delayed, but monitoring counts %d", want, got)
	}
	return nil
}

// verifySubscription checks a topic's subscription, and increments pending for each message that it refers to.
func (m *Machine) verifySubscription(s *subscription, pending map[uint64]uint32) error {
	refs, held := 0, uint64(0)
	places := make(map[uint64]int)
	for _, l := range m.links.bySlot {
		if l == nil || l.sub != s {
			continue
		}
		refs++
		for di, before := l.first, uint32(0); di != 0; di, before = m.deliveries.records.At(di).next, di {
			if d := m.deliveries.records.At(di); d.prev != before || d.link != l.slot {
				return fmt.Errorf("link %x: its list is broken", l.id)
			}
			places[m.store.messages.At(m.deliveries.records.At(di).message).seq]++
			held++
		}
	}
	if refs != s.refs || !s.deleting && held != s.inFlight ||
		refs == 0 && (!s.options.Durable && s.pinnedBy == nil || s.ending) && !s.deleting {
		return fmt.Errorf("%d links hold %d, but the counter is %d and %d; %+v ending %v deleting %v", refs, held, s.refs,
			s.inFlight,
			s.options, s.ending, s.deleting)
	}
	returned := m.validReturned(s)
	if uint64(len(returned)) != s.returned.Len() {
		return fmt.Errorf("%d are returned, but the counter is %d", len(returned), s.returned.Len())
	}
	for _, seq := range returned {
		places[seq]++
	}
	for _, x := range s.restricted {
		places[x.seq]++
	}
	for _, x := range m.purgedNumbers(s) {
		for _, seq := range x[1:] {
			places[seq]++
		}
	}
	if err := m.verifyGroups(s); err != nil {
		return err
	}
	deliveries, left, delayed := uint64(0), uint64(0), uint64(0)
	taken := make([]uint64, len(s.priorities))
	for seq := range numbers(s.address) {
		at := s.address.priorityIndex(seq)
		pr := &s.priorities[at]
		unread := seq >= pr.cursor && (!s.deleting || seq < pr.purgeTo)
		di := uint32(0)
		mi := m.pager.find(s.address, seq)
		if mi != 0 {
			di = m.deliveries.of(s, mi)
		}
		switch mark := di != 0 && m.deliveries.records.At(di).phase == phaseSkipped; {
		case mi == 0 || mark:
			if unread {
				taken[at]++
			}
			if places[seq] != 0 || mark && !unread {
				return fmt.Errorf("message %x, which isn't for it, is in %d places", seq, places[seq])
			}
			if mark {
				deliveries++
				left++
			}
		case di != 0 && m.deliveries.records.At(di).phase.isSetAside():
			deliveries++
			left++
			pending[seq]++
			if unread {
				taken[at]++
			}
			if !s.deleting && m.deliveries.records.At(di).gen == s.purgeGen {
				delayed++
			}
			if places[seq] != 0 {
				return fmt.Errorf("message %x is delayed and in %d places", seq, places[seq])
			}
		case di != 0:
			deliveries++
			left++
			pending[seq]++
			if unread { // it was delayed
				taken[at]++
			}
			if !s.deleting && places[seq] != 1 {
				return fmt.Errorf("message %x is in %d places", seq, places[seq])
			}
		case unread:
			left++
			pending[seq]++
			if places[seq] != 0 {
				return fmt.Errorf("message %x waits and is in %d places", seq, places[seq])
			}
		}
	}
	if !s.deleting && delayed != s.notDue() {
		return fmt.Errorf("%d are delayed, but the counter is %d", delayed, s.delayed.Len())
	}
	if deliveries != s.deliveries || s.deleting && left != s.remaining {
		return fmt.Errorf("%d deliveries, %d are left; the counters are %d and %d", deliveries, left, s.deliveries,
			s.remaining)
	}
	for at, n := range taken {
		if !s.deleting && n != s.priorities[at].taken {
			return fmt.Errorf("priority %d: %d numbers after the cursor are taken, but the counter is %d", at, n,
				s.priorities[at].taken)
		}
	}
	if s.filter != nil && !s.deleting && !s.needsDispatch && s.unread() > 0 {
		return fmt.Errorf("%d messages are unread, but no dispatch is requested", s.unread())
	}
	return nil
}

// verifyExpiries checks the timer heaps, and that every timer is in one unless a link holds its message.
func (m *Machine) verifyExpiries() error {
	if n := m.store.timers.Len(); n < len(m.store.expiries[0])+len(m.store.expiries[1]) {
		return fmt.Errorf("%d timers, %d and %d in the heaps", n, len(m.store.expiries[0]), len(m.store.expiries[1]))
	}
	for which, h := range slices.Concat(m.store.expiries[:], m.store.stalled[:]) {
		for i, t := range h {
			x := m.store.timers.At(t)
			owner := m.store.messages.At(x.message).timer
			if x.subscription != 0 {
				owner = m.deliveries.backoffs[m.deliveries.byKey[deliveryKey{x.subscription, x.message}]]
			}
			if int(x.heapIndex) != i+1 || owner != t || i > 0 && h.less(m.store, i, (i-1)/2) || (x.at < 0) != (which%2 == 1) {
				return fmt.Errorf("timer %d at place %d of heap %d: %+v", t, i, which, *x)
			}
		}
	}
	for _, a := range m.addresses.byInc {
		for seq := range numbers(a) {
			mi := m.pager.find(a, seq)
			if mi == 0 || a.deleting || m.store.messages.At(mi).timer == 0 ||
				m.store.timers.At(m.store.messages.At(mi).timer).heapIndex != 0 {
				continue
			}
			held := false
			for _, s := range append([]*subscription{a.queue}, a.subs...) {
				if di := m.deliveries.of(s, mi); di != 0 && m.deliveries.records.At(di).link != 0 || s.deleting ||
					m.deliveries.wasHeld(s, mi) {
					held = true
				} else if m.deliveries.backoffs[di] != 0 && m.store.expired(mi) {
					return fmt.Errorf("message %x of %q has expired in a back-off, and has no timer", seq, a.name)
				}
			}
			if !held {
				return fmt.Errorf("message %x of %q waits and never expires", seq, a.name)
			}
		}
	}
	return nil
}
