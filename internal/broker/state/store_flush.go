package state

import (
	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state/keys"
	msgcodec "github.com/oncemq/oncemq/internal/message"
)

// This file writes the messages and deliveries that a log entry has changed. A message has up to three keys: its
// record with its head (the sections before the body), its body or a reference to another message's body, and its
// overlay of annotations. A delivery is the state of one message in one subscription. mi and di are the slab
// indexes of a message and a delivery.

type messageRef struct {
	address *address
	seq     uint64
}

// createdMessage is a message that the current entry has created, and that has no keys yet.
type createdMessage struct {
	index   uint32 // slab index
	gone    bool   // dropped in the same entry
	payload []byte // the whole message; nil if its body is already stored, as for most dead letters
	// where its body belongs, set if it is gone; the body is still written if another message refers to it
	body bodyLocation
}

// markCreated queues a new message to be written, and counts it as traffic. Until flush, its arrival field
// holds its place in that queue.
func (st *messageStore) markCreated(index uint32, payload []byte) {
	st.addresses.countStored(st.addresses.bySlot[st.messages.At(index).address])
	st.dirty.created = append(st.dirty.created, createdMessage{index: index, payload: payload})
	st.messages.At(index).arrival = arrivalNew | arrivalTime(len(st.dirty.created))
}

// markMessage notes that a message's record has changed.
func (st *messageStore) markMessage(a *address, mi uint32) {
	st.dirty.changed = append(st.dirty.changed, messageRef{a, st.messages.At(mi).seq})
}

func (st *messageStore) markDelivery(di uint32) {
	d := st.deliveries.At(di)
	if d.flags&deliveryDirty == 0 {
		d.flags |= deliveryDirty
		st.dirty.deliveries = append(st.dirty.deliveries, di)
	}
}

func (st *messageStore) encodeDelivery(dst []byte, di uint32) []byte {
	d := st.deliveries.At(di)
	var link uint64
	if d.link != 0 {
		link = st.links.bySlot[d.link].id
	}
	dst = putUint(dst, link)
	dst = putUint(dst, d.order)
	dst = putUint(dst, d.announced)
	dst = putUint(dst, uint64(d.attempt))
	dst = putUint(dst, uint64(d.count))
	dst = putUint(dst, uint64(d.failures))
	dst = putUint(dst, uint64(d.gen))
	if t := st.backoffs[di]; t != 0 {
		dst = putInt(append(dst, d.flags&storedFlags|storedBackoff), st.timers.At(t).at)
	} else {
		dst = append(dst, d.flags&storedFlags)
	}
	e := st.excluded[di]
	dst = putUint(dst, uint64(e.n))
	for _, id := range e.link[:e.n] {
		dst = putUint(dst, id)
	}
	return append(dst, st.subOverlays[di]...)
}

func (st *messageStore) flushMessages() {
	d := &st.dirty
	for i := range d.created {
		switch c := &d.created[i]; {
		case !c.gone:
			st.flushMessage(c)
		case st.bodyRefs.has(c.body):
			st.writer.insert(st.writer.messageKey(keys.Body, c.body.inc, c.body.seq),
				c.payload[msgcodec.SplitHead(c.payload).Size:])
		}
	}
	for _, at := range d.changed {
		if mi := st.find(at.address, at.seq); mi != 0 && !at.address.gone {
			st.weigh(mi)
			st.encodeMessage(mi)
			st.writer.put(st.writer.messageKey(keys.Message, at.address.inc, at.seq), st.writer.valueBuf)
		}
	}
	d.changed = resetList(d.changed)
	for _, at := range d.overlays {
		if mi := st.find(at.address, at.seq); mi != 0 && !at.address.gone {
			st.weigh(mi)
			st.writer.putOverlay(at.address.inc, at.seq, st.overlays[mi])
		}
	}
	for _, di := range d.deliveries {
		v := st.deliveries.At(di)
		v.flags &^= deliveryDirty
		if v.flags&deliveryGone != 0 {
			continue
		}
		msg := st.messages.At(v.message)
		s := st.subscriptionOf(v)
		// The address is being deleted, and its links are gone. The record must still be written, because
		// deliveries count against the memory budget and a restarted node must count the same. From feature level 3
		// on, a back-off timer counts too, so even an existing record is updated.
		if s.address.deleting {
			if v.flags&deliveryStored != 0 && !st.cluster.has(command.DeletionUpdatesDeliveries) {
				continue
			}
			v.link = 0
		}
		st.writer.keyBuf = appendDeliveryKey(st.writer.keyBuf[:0], st.writer.group, s, msg.seq)
		st.writer.valueBuf = st.encodeDelivery(st.writer.valueBuf[:0], di)
		st.writer.save(v.flags&deliveryStored != 0, st.writer.keyBuf, st.writer.valueBuf)
		v.flags |= deliveryStored
	}
	for _, di := range d.freed {
		st.deliveries.Release(di)
	}
	d.created, d.overlays = resetList(d.created), resetList(d.overlays)
	d.deliveries, d.freed = d.deliveries[:0], d.freed[:0]
}

func (st *messageStore) flushMessage(c *createdMessage) {
	msg := st.messages.At(c.index)
	msg.arrival = st.cluster.arrivalNow()
	st.weigh(c.index)
	inc := st.addresses.bySlot[msg.address].inc
	head := st.encodeMessage(c.index)
	st.writer.insert(st.writer.messageKey(keys.Message, inc, msg.seq), st.writer.valueBuf)
	if msg.size&flagMoved == 0 {
		st.writer.insert(st.writer.messageKey(keys.Body, inc, msg.seq), c.payload[head:])
	} else if !st.addresses.isRecord(msg) {
		st.writer.valueBuf = st.moved.At(msg.body).append(st.writer.valueBuf[:0])
		st.writer.insert(st.writer.messageKey(keys.Moved, inc, msg.seq), st.writer.valueBuf)
	}
	if msg.size&flagOverlay != 0 {
		st.writer.insert(st.writer.messageKey(keys.Overlay, inc, msg.seq), st.overlays[c.index])
	}
}

// encodeMessage encodes a message's record into the writer's valueBuf, and returns the length of its head.
func (st *messageStore) encodeMessage(mi uint32) int {
	msg := st.messages.At(mi)
	r := messageRecord{size: msg.size & (sizeMask | flagOutdated), group: st.groupCode(mi), arrival: msg.arrival}
	if msg.timer != 0 {
		r.expires = st.expiresAt(mi)
		r.due = st.due(mi)
		r.lifetime = st.lifetimes[mi]
	}
	if x := st.access.accounts.payerOf(mi); x != nil {
		r.payer = x.name
	}
	if st.addresses.isRecord(msg) {
		r.body = *st.moved.At(msg.body)
	}
	head, note := st.headAndNote(mi)
	r.note = note
	st.writer.valueBuf = append(r.append(st.writer.valueBuf[:0]), head...)
	return len(head)
}
