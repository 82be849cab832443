package state

import "slices"

// maxPinned limits the subscriptions that one connection pins, because they all end in one entry.
const maxPinned = 4096

// pin makes a connection keep a non-durable subscription alive while it has no consumers. s must have a higher
// ID than the connection's other pinned subscriptions.
func (s *subscription) pin(c *conn, lasting bool) {
	s.pinnedBy, s.pinUntilClose = c, lasting
	c.pinned = append(c.pinned, s)
}

// unpin undoes pin, if s is pinned. The caller deletes the subscription if it is now unused.
func (ad *addressTable) unpin(s *subscription) {
	if c := s.pinnedBy; c != nil {
		c.pinned = slices.DeleteFunc(c.pinned, func(x *subscription) bool { return x == s })
		s.pinnedBy, s.pinUntilClose = nil, false
		ad.markSubscription(s)
	}
}

// unpinAll unpins the subscriptions of a connection that ends, and deletes those that are now unused.
func (ad *addressTable) unpinAll(c *conn) {
	for _, s := range slices.Clone(c.pinned) {
		ad.unpin(s)
		ad.deleteIfUnused(s)
	}
}

// noteFilterText keeps the first text that a client gives for a subscription's selector.
func (ad *addressTable) noteFilterText(s *subscription, text string) {
	if text != "" && s.filter != nil && s.filter.text == "" && s.options.Named() {
		s.filter.text = text
		ad.markSubscription(s)
	}
}
