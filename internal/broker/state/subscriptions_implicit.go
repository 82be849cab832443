package state

import "github.com/oncemq/oncemq/internal/broker/state/seqnum"

// A subscription is implicit if a reader of topic::name has created it without a selector, and nobody has asked for it
// explicitly since. The reader may have come before its deployment, which can therefore still add a selector.

// implicitMark takes the place of the selector in an implicit subscription's record. No selector begins with it.
// In the record of a declared subscription, which is never implicit, it comes with the ordinal 0 before the selector.
const implicitMark = 0

// nextOrdinal returns 1 plus the number of messages that a has had, of all priorities.
func (a *address) nextOrdinal() uint64 {
	ordinal := uint64(1)
	for _, next := range a.nextSeq {
		ordinal += next&seqnum.CounterMask - 1
	}
	return ordinal
}

// takesFilter reports whether s is implicit and has never had a message.
func (s *subscription) takesFilter() bool { return s.implicitSince == s.address.nextOrdinal() }

// makeExplicit notes that somebody relies on the present settings of s.
func (sb *subscriptionTable) makeExplicit(s *subscription) {
	if s.implicitSince != 0 {
		s.implicitSince = 0
		sb.mark(s)
	}
}

// addFilter gives a selector to a subscription for which takesFilter is true. Its links stay attached.
func (sb *subscriptionTable) addFilter(s *subscription, f *filter) {
	s.address.removeAwake(s)
	s.filter = f
	s.address.addAwake(s)
	sb.totals.filterBytes += f.cost()
	sb.mark(s)
	sb.park(s)
}
