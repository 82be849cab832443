package state

// This file takes deliveries out of memory and reads them back (pager.go), and counts their memory. The weight of a
// delivery is its cost in bytes while it is in memory, or resident. c, mi and di are the slab indexes of a chunk, a
// message and a delivery.

// deliveryUsage holds the sums from which the memory of deliveries is computed. Only held is equal on all nodes.
type deliveryUsage struct {
	held          uint64 // weight of those that links hold
	overlays      uint64 // cost of deliveryTable.overlays
	paged         uint64 // weight of those that are paged out
	pagedBackoffs int    // number of topics' deliveries in back-off among them
}

// topicDeliveryWeight returns the weight of a delivery in a topic. In a queue it is always deliveryCost.
func topicDeliveryWeight(overlay []byte, backoff bool) uint64 {
	weight := deliveryCost + topicDeliveryCost + overlayWeight(overlay)
	if backoff {
		weight += expiryCost + backoffCost
	}
	return weight
}

// residentWeight returns the weight of all resident deliveries.
func (dl *deliveryTable) residentWeight() uint64 {
	return dl.usage.overlays + uint64(dl.records.Len())*deliveryCost + uint64(len(dl.byKey))*topicDeliveryCost +
		uint64(len(dl.backoffs))*(expiryCost+backoffCost)
}

// pin keeps a delivery that a link has been given resident, together with its message.
func (dl *deliveryTable) pin(di uint32) {
	dl.usage.held += dl.pinnedWeight(di)
	dl.store.addHolder(dl.records.At(di).message)
}

// unpin undoes pin.
func (dl *deliveryTable) unpin(di uint32) {
	dl.usage.held -= dl.pinnedWeight(di)
	dl.store.removeHolder(dl.records.At(di).message)
}

// pinnedWeight returns the weight of a delivery that a link holds.
func (dl *deliveryTable) pinnedWeight(di uint32) uint64 {
	if dl.records.At(di).subscription == 0 {
		return deliveryCost
	}
	return topicDeliveryWeight(dl.overlays[di], false)
}

// pageOutOfQueue pages out a queue's delivery, whose message must follow.
func (dl *deliveryTable) pageOutOfQueue(di uint32) {
	dl.usage.paged += deliveryCost
	dl.detach(di)
	dl.records.Release(di)
}

// pageIntoQueue undoes pageOutOfQueue for a message that has just been paged in.
func (dl *deliveryTable) pageIntoQueue(s *subscription, mi uint32) {
	dl.read(s, mi)
	dl.usage.paged -= deliveryCost
}

// pageOutShare pages out the deliveries of one subscription of a topic that no link holds.
func (dl *deliveryTable) pageOutShare(c uint32, sh *share) {
	ch := dl.store.chunks.At(c)
	for seq := range ch.each(sh.delivered &^ sh.paged) {
		di := dl.byKey[deliveryKey{sh.subscription, dl.store.residentIn(ch, seq)}]
		if dl.records.At(di).link != 0 {
			continue
		}
		var backoff int64
		if t := dl.backoffs[di]; t != 0 {
			backoff = dl.store.timers.At(t).at
		}
		dl.notePaged(c, sh, seq, dl.overlays[di], backoff)
		dl.detach(di)
		dl.records.Release(di)
	}
}

// notePaged records that a topic's delivery is only on disk. backoff is the end of its back-off, or 0.
func (dl *deliveryTable) notePaged(c uint32, sh *share, seq uint64, overlay []byte, backoff int64) {
	sh.paged.set(seq, true)
	dl.usage.paged += topicDeliveryWeight(overlay, backoff != 0)
	if backoff != 0 {
		dl.usage.pagedBackoffs++
		dl.store.wakeAt(c, sh.subscription, seq, backoff)
	}
}

// pageIn pages in the delivery that a topic's subscription has of a resident message. It returns 0 if there is
// none on disk.
func (dl *deliveryTable) pageIn(s *subscription, mi uint32) uint32 {
	msg := dl.store.messages.At(mi)
	sh := dl.store.shareOf(dl.store.chunks.At(msg.chunk), s.slot)
	if sh == nil || !sh.paged.has(msg.seq) {
		return 0
	}
	di := dl.read(s, mi)
	backoff := dl.backoffs[di] != 0
	dl.usage.paged -= topicDeliveryWeight(dl.overlays[di], backoff)
	if backoff {
		dl.usage.pagedBackoffs--
	}
	sh.paged.set(msg.seq, false)
	if sh.paged == 0 {
		dl.store.dropAlarm(&sh.alarm)
	}
	return di
}

// read rebuilds a delivery from its stored record.
func (dl *deliveryTable) read(s *subscription, mi uint32) uint32 {
	r := dl.stored(s, dl.store.messages.At(mi).seq)
	return dl.restore(s, mi, &r)
}

// stored reads the record of a paged-out delivery. Its overlay is valid until the next read.
func (dl *deliveryTable) stored(s *subscription, seq uint64) deliveryRecord {
	v := dl.store.disk.delivery(dl.writer.group, s, seq)
	r := readDeliveryRecord(s, &v)
	mustDecode(s.address, seq, &v)
	return r
}
