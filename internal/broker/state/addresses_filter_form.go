package state

import "bytes"

// A selector with NOT IN or NOT LIKE has one form up to feature level 2 and another, typed one from level 3. Attaching
// with a different selector replaces a durable subscription and drops its messages, so the two must count as one.

func (f *filter) typed() bool { return f != nil && f.selector.Typed() }

// same reports whether two filters, either of which may be nil, come from the same selector.
func (f *filter) same(other *filter) bool {
	if f == nil || other == nil || f.typed() == other.typed() {
		return bytes.Equal(f.bytes(), other.bytes())
	}
	return bytes.Equal(f.selector.AppendUntyped(nil), other.selector.AppendUntyped(nil))
}

// upgradeFilter gives a subscription the typed form of its selector, when a consumer attaches with that.
func (ad *addressTable) upgradeFilter(s *subscription, wanted *filter) {
	if wanted.typed() && !s.filter.typed() && s.filter.same(wanted) {
		s.filter.encoded, s.filter.selector = wanted.encoded, wanted.selector
		ad.markSubscription(s)
	}
}
