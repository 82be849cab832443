package state

func (ad *addressTable) markAddress(a *address) {
	if a.mark() {
		ad.dirty.addresses = append(ad.dirty.addresses, a)
	}
}

func (ad *addressTable) markPlace(a *address) {
	if a.place.mark() {
		ad.dirty.places = append(ad.dirty.places, a)
	}
}

func (ad *addressTable) markSubscription(s *subscription) {
	if s.mark() {
		ad.dirty.subscriptions = append(ad.dirty.subscriptions, s)
	}
}

// markPosition is for what moves in a subscription: a queue's stands in its address's place.
func (ad *addressTable) markPosition(s *subscription) {
	switch {
	case s.slot == 0:
		ad.markPlace(s.address)
	case s.position.mark():
		ad.dirty.positions = append(ad.dirty.positions, s)
	}
}

func (ad *addressTable) flushAddresses() {
	d := &ad.dirty
	for _, a := range d.addresses {
		ad.writer.write(&a.object, appendIDKey(ad.writer.keyBuf[:0], ad.writer.group, keyQueue, uint64(a.inc)), a.encode)
	}
	for _, a := range d.places {
		a.place.gone = a.gone
		ad.writer.write(&a.place, appendIDKey(ad.writer.keyBuf[:0], ad.writer.group, keyPlace, uint64(a.inc)), a.encodePlace)
	}
	for _, s := range d.subscriptions {
		ad.writer.write(&s.object, appendIDKey(ad.writer.keyBuf[:0], ad.writer.group, keySubscription, s.id), s.encode)
	}
	for _, s := range d.positions {
		s.position.gone = s.gone
		ad.writer.write(&s.position, appendIDKey(ad.writer.keyBuf[:0], ad.writer.group, keyPosition, s.id), s.encodePosition)
	}
	d.addresses, d.places = emptied(d.addresses), emptied(d.places)
	d.subscriptions, d.positions = emptied(d.subscriptions), emptied(d.positions)
}
