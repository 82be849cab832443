package state

import (
	"github.com/oncemq/oncemq/internal/broker/state/keys"
	msgcodec "github.com/oncemq/oncemq/internal/message"
)

// This file writes the messages that a log entry has changed. A message has up to three keys: its record with its head
// (the sections before the body), its body or a reference to another message's body, and its overlay of annotations.
// mi is the slab index of a message.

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
		if mi := st.resident(at.address, at.seq); mi != 0 && !at.address.gone {
			st.weigh(mi)
			st.encodeMessage(mi)
			st.writer.put(st.writer.messageKey(keys.Message, at.address.inc, at.seq), st.writer.valueBuf)
		}
	}
	d.changed = resetList(d.changed)
	for _, at := range d.overlays {
		if mi := st.resident(at.address, at.seq); mi != 0 && !at.address.gone {
			st.weigh(mi)
			st.writer.putOverlay(at.address.inc, at.seq, st.overlays[mi])
		}
	}
	d.created, d.overlays = resetList(d.created), resetList(d.overlays)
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
