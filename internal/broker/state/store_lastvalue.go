package state

import (
	"encoding/binary"

	"github.com/oncemq/oncemq/internal/broker/state/keys"
	msgcodec "github.com/oncemq/oncemq/internal/message"
)

// In a last-value queue, a message replaces the older one that has the same value of some property, its last value.
// This file keeps the index of the newest message with each last value; backlog_lastvalue.go applies the rule. mi
// is the slab index of a message, and 0 means none.

// storedValue returns the hash of a stored message's last value, like policyTable.lastValueOf.
func (st *messageStore) storedValue(a *address, mi uint32) (hash valueHash, ok bool) {
	if st.policies.rulesOf(a).lastValue == "" {
		return hash, false
	}
	st.entry.headBuf = st.head(st.entry.headBuf[:0], mi)
	head := msgcodec.SplitHead(st.entry.headBuf)
	return st.policies.lastValueOf(a, &head)
}

// isHeld reports whether a link holds a queue's message.
func (st *messageStore) isHeld(mi uint32) bool {
	di := st.messages.At(mi).delivery
	return di != 0 && st.deliveries.At(di).link != 0
}

// forgetValue removes a message from the index. It does nothing unless the message is the newest with its last
// value.
func (st *messageStore) forgetValue(mi uint32) {
	hash, ok := st.valueHashes[mi]
	if !ok {
		return
	}
	a := st.addresses.bySlot[st.messages.At(mi).address]
	delete(st.valueHashes, mi)
	st.cache.unpin(&st.chunks, st.messages.At(mi).chunk)
	delete(st.newest, valueKey{a.slot, hash})
	st.dirty.values = append(st.dirty.values, valueRef{a, hash})
}

func (st *messageStore) flushValues() {
	d := &st.dirty
	for _, v := range d.values {
		st.writer.keyBuf = append(st.writer.idKey(keys.Newest, uint64(v.address.inc)), v.hash[:]...)
		if mi := st.newest[valueKey{v.address.slot, v.hash}]; mi != 0 && !v.address.gone {
			st.writer.valueBuf = binary.BigEndian.AppendUint64(st.writer.valueBuf[:0], st.messages.At(mi).seq)
			st.writer.put(st.writer.keyBuf, st.writer.valueBuf)
		} else {
			st.writer.deleteNow(st.writer.keyBuf)
		}
	}
	d.values = resetList(d.values)
}

// setNewest records that a message is the newest one with its last value. The index refers to the message by
// slab index, so this also keeps the message from being paged out of memory.
func (st *messageStore) setNewest(a *address, mi uint32, hash valueHash) {
	st.newest[valueKey{a.slot, hash}], st.valueHashes[mi] = mi, hash
	st.cache.pin(&st.chunks, st.messages.At(mi).chunk)
	st.dirty.values = append(st.dirty.values, valueRef{a, hash})
}
