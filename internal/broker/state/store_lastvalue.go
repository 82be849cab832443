package state

import (
	"encoding/binary"
	"errors"
	"slices"

	"github.com/oncemq/oncemq/internal/broker/command"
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

// forgetValue removes a message from the index. It does nothing unless the message is the newest with its last
// value.
func (st *messageStore) forgetValue(mi uint32) {
	msg := st.messages.At(mi)
	ch := st.chunks.At(msg.chunk)
	if !ch.newest.has(msg.seq) {
		return
	}
	ch.newest.set(msg.seq, false)
	st.usage.track(ch, false)
	if msg.holders > 0 {
		st.usage.held -= valueCost
	}
	st.dirty.values = append(st.dirty.values, valueRef{st.addresses.bySlot[msg.address], st.detachValue(mi)})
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

// setNewest records that a message is the newest one with its last value.
func (st *messageStore) setNewest(a *address, mi uint32, hash valueHash) {
	msg := st.messages.At(mi)
	st.indexValue(msg.chunk, msg.seq, hash)
	st.dirty.values = append(st.dirty.values, valueRef{a, hash})
}

// indexValue adds a message of the chunk c to the index. The message may be paged out.
func (st *messageStore) indexValue(c uint32, seq uint64, hash valueHash) {
	ch := st.chunks.At(c)
	ch.newest.set(seq, true)
	st.usage.track(ch, true)
	mi := st.residentIn(ch, seq)
	if mi == 0 {
		st.notePagedValue(c, seq, hash)
		return
	}
	st.attachValue(mi, hash)
	if st.messages.At(mi).holders > 0 {
		st.usage.held += valueCost
	}
}

func (st *messageStore) attachValue(mi uint32, hash valueHash) {
	st.newest[valueKey{st.messages.At(mi).address, hash}] = mi
	st.valueHashes[mi] = hash
}

func (st *messageStore) detachValue(mi uint32) valueHash {
	hash := st.valueHashes[mi]
	delete(st.valueHashes, mi)
	delete(st.newest, valueKey{st.messages.At(mi).address, hash})
	return hash
}

// locationBits is how many bits of a valueEntry locate the message.
const locationBits = 32 + chunkBits

// valueEntry returns the key in messageStore.pagedValues for a message of the chunk c: a fingerprint of its address and
// last value, then c and the message's place. The stored index could answer too, but its keys are random, so every send
// would then read from disk.
func valueEntry(key valueKey, c uint32, seq uint64) uint64 {
	fingerprint := uint64(binary.BigEndian.Uint32(key.hash[:]) + key.address)
	return fingerprint<<locationBits | uint64(c)<<chunkBits | uint64(placeOf(seq))
}

func (st *messageStore) notePagedValue(c uint32, seq uint64, hash valueHash) {
	st.pagedValues.Ensure(valueEntry(valueKey{st.chunks.At(c).address, hash}, c, seq))
	st.usage.paged += valueCost
	st.usage.pagedValues++
}

// pageInValue restores the last value of a message that has been paged in.
func (st *messageStore) pageInValue(a *address, mi uint32) {
	msg := st.messages.At(mi)
	hash := st.recoverValue(a, mi)
	st.pagedValues.Delete(valueEntry(valueKey{a.slot, hash}, msg.chunk, msg.seq))
	st.usage.paged -= valueCost
	st.usage.pagedValues--
	st.attachValue(mi, hash)
}

// recoverValue computes the whole hash of which st.pagedValues has a message's fingerprint.
func (st *messageStore) recoverValue(a *address, mi uint32) valueHash {
	msg := st.messages.At(mi)
	fits := func(hash valueHash) bool {
		return st.pagedValues.Find(valueEntry(valueKey{a.slot, hash}, msg.chunk, msg.seq)) != nil
	}
	st.disk.head = st.head(st.disk.head[:0], mi)
	head := msgcodec.SplitHead(st.disk.head)
	if st.cluster.has(command.PoliciesSweep) && a.sweep == nil && !a.deleting {
		if hash, ok := st.policies.lastValueOf(a, &head); ok && fits(hash) {
			return hash
		}
	}
	// The message may be indexed by an earlier policy or feature level, so try each property with both kinds of hash.
	properties := msgcodec.SectionValue(head.ApplicationProperties).Entries()
	fitting := make([]valueHash, 0, 2)
	for name, value := properties.NextPair(); name != nil; name, value = properties.NextPair() {
		for _, canonical := range [...]bool{true, false} {
			hash, ok := hashValue(string(name.Name()), value, canonical)
			if ok && fits(hash) && !slices.Contains(fitting, hash) {
				fitting = append(fitting, hash)
			}
		}
	}
	if len(fitting) > 1 {
		fitting = slices.DeleteFunc(fitting, func(hash valueHash) bool { return !st.storedAsNewest(a, msg.seq, hash) })
	}
	if len(fitting) != 1 {
		panic(faultOf(a, msg.seq, errors.New("its last value has changed")))
	}
	return fitting[0]
}

// storedAsNewest reports whether the stored index names a message for a last value.
func (st *messageStore) storedAsNewest(a *address, seq uint64, hash valueHash) bool {
	st.disk.key = append(keys.AppendID(st.disk.key[:0], st.writer.group, keys.Newest, a.inc), hash[:]...)
	v, ok := st.disk.get(a, seq)
	return ok && v.BigEndian64() == seq
}
