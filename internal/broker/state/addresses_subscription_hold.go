package state

import "slices"

// maxHeld limits the subscriptions that one connection holds, because they all end in one entry.
const maxHeld = 4096

// holdBy makes a connection keep alive a subscription that is not durable. It must be the connection's newest.
func (s *subscription) holdBy(c *conn, lasting bool) {
	s.holder, s.lasting = c, lasting
	c.held = append(c.held, s)
}

// unhold ends a subscription's hold, if it has one. The caller releases the subscription if necessary.
func (ad *addressTable) unhold(s *subscription) {
	if c := s.holder; c != nil {
		c.held = slices.DeleteFunc(c.held, func(x *subscription) bool { return x == s })
		s.holder, s.lasting = nil, false
		ad.markSubscription(s)
	}
}

// endHolds releases the subscriptions of a connection that ends.
func (ad *addressTable) endHolds(c *conn) {
	for _, s := range slices.Clone(c.held) {
		ad.unhold(s)
		ad.release(s)
	}
}

// noteFilterText keeps the first text that a client gives for a subscription's selector.
func (ad *addressTable) noteFilterText(s *subscription, text string) {
	if text != "" && s.filter != nil && s.filter.text == "" && s.is.Named() {
		s.filter.text = text
		ad.markSubscription(s)
	}
}
