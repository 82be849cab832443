package state

import "bytes"

// typed reports whether the selector is in the typed form. A selector with NOT IN or NOT LIKE is encoded in one
// form up to feature level 2, and in a typed form from level 3. Attaching with a different selector replaces a
// durable subscription and drops its messages, so the two forms must compare as equal.

func (f *filter) typed() bool { return f != nil && f.selector.Typed() }

// same reports whether two filters, either of which may be nil, come from the same selector.
func (f *filter) same(other *filter) bool {
	if f == nil || other == nil || f.typed() == other.typed() {
		return bytes.Equal(f.bytes(), other.bytes())
	}
	return bytes.Equal(f.selector.AppendUntyped(nil), other.selector.AppendUntyped(nil))
}

// upgradeFilter switches a subscription to the typed form of its selector when a consumer attaches with that
// form.
func (ad *addressTable) upgradeFilter(s *subscription, wanted *filter) {
	if wanted.typed() && !s.filter.typed() && s.filter.same(wanted) {
		s.filter.encoded, s.filter.selector = wanted.encoded, wanted.selector
		ad.markSubscription(s)
	}
}
