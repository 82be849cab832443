package state

import (
	"encoding/binary"

	msgcodec "github.com/oncemq/oncemq/internal/message"
)

// storedValue is valueOf for a message that a has.
func (st *messageStore) storedValue(a *address, mi uint32) (sum valueSum, ok bool) {
	if st.policies.rulesOf(a).lastValue == "" {
		return sum, false
	}
	st.entry.headBuf = st.head(st.entry.headBuf[:0], mi)
	head := msgcodec.SplitHead(st.entry.headBuf)
	return st.policies.valueOf(a, &head)
}

// inHand says that a link holds a queue's message.
func (st *messageStore) inHand(mi uint32) bool {
	di := st.messages.at(mi).delivery
	return di != 0 && st.deliveries.at(di).link != 0
}

// forgetValue makes a message one without a value: it goes, or isn't the newest any more.
func (st *messageStore) forgetValue(mi uint32) {
	sum, ok := st.valueSums[mi]
	if !ok {
		return
	}
	a := st.addresses.bySlot[st.messages.at(mi).address]
	delete(st.valueSums, mi)
	st.cache.unpin(&st.chunks, st.messages.at(mi).chunk)
	delete(st.newest, valueKey{a.slot, sum})
	st.dirty.values = append(st.dirty.values, valueAt{a, sum})
}

func (st *messageStore) flushValues() {
	d := &st.dirty
	for _, v := range d.values {
		st.writer.keyBuf = append(appendIDKey(st.writer.keyBuf[:0], st.writer.group, keyNewest, uint64(v.address.inc)),
			v.sum[:]...)
		if mi := st.newest[valueKey{v.address.slot, v.sum}]; mi != 0 && !v.address.gone {
			st.writer.valueBuf = binary.BigEndian.AppendUint64(st.writer.valueBuf[:0], st.messages.at(mi).seq)
			st.writer.put(st.writer.keyBuf, st.writer.valueBuf)
		} else {
			st.writer.del(st.writer.keyBuf)
		}
	}
	d.values = emptied(d.values)
}

// setNewest records that a message is the newest one with its last value.
func (st *messageStore) setNewest(a *address, mi uint32, sum valueSum) {
	st.newest[valueKey{a.slot, sum}], st.valueSums[mi] = mi, sum
	st.cache.pin(&st.chunks, st.messages.at(mi).chunk)
	st.dirty.values = append(st.dirty.values, valueAt{a, sum})
}
