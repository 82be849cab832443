package state

import "github.com/oncemq/oncemq/internal/broker/state/keys"

func (ad *addressTable) markAddress(a *address) {
	if a.mark() {
		ad.dirty.addresses = append(ad.dirty.addresses, a)
	}
}

func (ad *addressTable) markAddressPosition(a *address) {
	if a.position.mark() {
		ad.dirty.addressPositions = append(ad.dirty.addressPositions, a)
	}
}

func (ad *addressTable) markSubscription(s *subscription) {
	if s.mark() {
		ad.dirty.subscriptions = append(ad.dirty.subscriptions, s)
	}
}

// markPosition notes that a subscription's cursors have changed. Those of a queue are stored in its address's
// position record.
func (ad *addressTable) markPosition(s *subscription) {
	switch {
	case s.slot == 0:
		ad.markAddressPosition(s.address)
	case s.position.mark():
		ad.dirty.positions = append(ad.dirty.positions, s)
	}
}

func (ad *addressTable) flushAddresses() {
	d := &ad.dirty
	for _, a := range d.addresses {
		ad.writer.write(&a.persistence, ad.writer.idKey(keys.Address, uint64(a.inc)), a.encode)
	}
	for _, a := range d.addressPositions {
		a.position.gone = a.gone
		ad.writer.write(&a.position, ad.writer.idKey(keys.AddressPosition, uint64(a.inc)),
			a.encodePosition)
	}
	for _, s := range d.subscriptions {
		ad.writer.write(&s.persistence, ad.writer.idKey(keys.Subscription, s.id), s.encode)
	}
	for _, s := range d.positions {
		s.position.gone = s.gone
		ad.writer.write(&s.position, ad.writer.idKey(keys.Position, s.id), s.encodePosition)
	}
	d.addresses, d.addressPositions = resetList(d.addresses), resetList(d.addressPositions)
	d.subscriptions, d.positions = resetList(d.subscriptions), resetList(d.positions)
}
