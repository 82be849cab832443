package state

import (
	"encoding/binary"

	"github.com/oncemq/oncemq/internal/broker/state/keys"
	msgcodec "github.com/oncemq/oncemq/internal/message"
)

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

// forgetValue unregisters a message as the newest one with its last value, if it is that.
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
			st.writer.del(st.writer.keyBuf)
		}
	}
	d.values = resetList(d.values)
}

// setNewest records that a message is the newest one with its last value.
func (st *messageStore) setNewest(a *address, mi uint32, hash valueHash) {
	st.newest[valueKey{a.slot, hash}], st.valueHashes[mi] = mi, hash
	st.cache.pin(&st.chunks, st.messages.At(mi).chunk)
	st.dirty.values = append(st.dirty.values, valueRef{a, hash})
}
