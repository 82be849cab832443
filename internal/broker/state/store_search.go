package state

import (
	"slices"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state/keys"
	"github.com/oncemq/oncemq/internal/broker/state/match"
	"github.com/oncemq/oncemq/internal/broker/state/seqnum"
	msgcodec "github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/message/selector"
	"github.com/oncemq/oncemq/internal/varint"
)

// This file lets a scan skip the sequence numbers that have no message, and the messages that cannot match its
// selector. The first link that scans with a selector that has a key builds an index as it goes, and later links with
// the same fields use it. Only an index's fields and its progress are stored. Load adds the messages again.
//
// mi is the slab index of a message. A chunk is a block of 64 consecutive sequence numbers.

const (
	// maxKeyIndexes limits the indexes of an address, and with them the memory for each message.
	maxKeyIndexes = 3
	// missesPerStep is how many fruitless searches in an index count as one step.
	missesPerStep = 4
	// indexComplete comes after all sequence numbers in delivery order.
	indexComplete = 5 << seqnum.CounterBits
)

// keyIndexes lists the indexes of an address, oldest first.
type keyIndexes struct {
	persistence
	list []*keyIndex
}

// keyIndex holds exactly those messages of its address that come before end in delivery order.
type keyIndex struct {
	*match.Index
	end uint64
}

func (x *keyIndex) covers(seq uint64) bool { return seqnum.Compare(seq, x.end) < 0 }

// usableKey returns a selector's key, or the zero key if the feature level does not index its kind.
func usableKey(cl *clusterState, key match.Key) match.Key {
	if key.Listed && !cl.has(command.IndexedLists) {
		return match.Key{}
	}
	return key
}

// indexFor returns the index that serves a selector's key, or nil.
func (a *address) indexFor(key match.Key) *keyIndex {
	if a.indexes != nil {
		for _, x := range a.indexes.list {
			if x.Fields() == key.Fields {
				return x
			}
		}
	}
	return nil
}

// nextStored returns the first number in [from, to) whose chunk has messages, or to.
func (a *address) nextStored(from, to uint64) uint64 {
	chunkNo, ok := a.usedChunks.Next(from >> chunkBits)
	if !ok {
		return to
	}
	return min(max(from, chunkNo<<chunkBits), to)
}

// nextCandidate returns the first number in [from, to) that may have a message for a selector with that key, or to.
// The range must lie in one priority.
func (a *address) nextCandidate(key match.Key, from, to uint64) (seq uint64, steps int) {
	x := a.indexFor(key)
	if x == nil || !x.covers(from) {
		return a.nextStored(from, to), 0
	}
	seq, missed := x.Next(key.Hashes, from, seqnum.Earlier(to, x.end))
	return seq, missed / missesPerStep
}

// openIndex returns the index for a key, and starts one if necessary. It returns nil if the key is zero or the address
// has no room for another.
func (st *messageStore) openIndex(a *address, key match.Key) *keyIndex {
	if x := a.indexFor(key); x != nil || key.Fields == "" {
		return x
	}
	if a.indexes == nil {
		a.indexes = new(keyIndexes)
	}
	if len(a.indexes.list) == maxKeyIndexes {
		return nil
	}
	x := &keyIndex{match.NewIndex(key), a.firstStoredFrom(seqnum.FirstOf(a.nextSeq[0]))}
	a.indexes.list = append(a.indexes.list, x)
	st.totals.indexBytes += x.Cost()
	st.markIndexes(a)
	return x
}

// makeRoomForIndex drops the oldest index if a new link needs its place. Scans never do that, because they could undo
// each other's progress for ever.
func (st *messageStore) makeRoomForIndex(a *address, key match.Key) {
	key = usableKey(st.cluster, key)
	if key.Fields != "" && a.indexes != nil && len(a.indexes.list) == maxKeyIndexes && a.indexFor(key) == nil {
		st.dropOldestIndex(a)
	}
}

func (st *messageStore) dropOldestIndex(a *address) {
	st.totals.indexBytes -= a.indexes.list[0].Cost()
	a.indexes.list = slices.Delete(a.indexes.list, 0, 1)
	st.markIndexes(a)
}

func (st *messageStore) dropIndexes(a *address) {
	for a.indexed() {
		st.dropOldestIndex(a)
	}
}

func (a *address) indexed() bool { return a.indexes != nil && len(a.indexes.list) > 0 }

// firstStoredFrom is like nextStored, but goes on through the lower priorities. At the end it returns indexComplete.
func (a *address) firstStoredFrom(from uint64) uint64 {
	for _, next := range a.nextSeq[a.resumeIndex(from):] {
		if seq := a.nextStored(seqnum.Later(from, seqnum.FirstOf(next)), next); seq < next {
			return seq
		}
	}
	return indexComplete
}

// addToIndexes indexes a new or loaded message.
func (st *messageStore) addToIndexes(a *address, mi uint32) {
	if a.indexed() {
		st.updateIndexes(a, mi, (*match.Index).Add)
	}
}

// removeFromIndexes is called before a message is dropped. The indexes go with the last message unless a queue's links
// still use selectors, so that a single search does not slow an address down for ever.
func (st *messageStore) removeFromIndexes(a *address, mi uint32) {
	switch {
	case !a.indexed():
	case a.depth == 1 && !a.queue.hasSelectors():
		st.dropIndexes(a)
	default:
		st.updateIndexes(a, mi, (*match.Index).Remove)
	}
}

func (st *messageStore) updateIndexes(a *address, mi uint32, update func(*match.Index, uint64, *selector.Message)) {
	seq, fields := st.messages.At(mi).seq, st.keyFields(mi)
	for _, x := range a.indexes.list {
		if x.covers(seq) {
			st.totals.indexBytes -= x.Cost()
			update(x.Index, seq, fields)
			st.totals.indexBytes += x.Cost()
		}
	}
}

// keyFields returns the sections of a message that a selector's key can refer to. They are valid until the next call.
func (st *messageStore) keyFields(mi uint32) *selector.Message {
	st.keyHead = st.head(st.keyHead[:0], mi)
	s := msgcodec.SplitHead(st.keyHead)
	st.keySections = selector.Message{
		Header: s.Header, Properties: s.Properties, ApplicationProperties: s.ApplicationProperties,
	}
	return &st.keySections
}

func (st *messageStore) markIndexes(a *address) {
	markDirty(&st.dirty.indexes, a, &a.indexes.persistence)
}

func (st *messageStore) flushIndexes() {
	for _, a := range st.dirty.indexes {
		a.indexes.gone = !a.indexed()
		st.writer.write(&a.indexes.persistence, st.writer.idKey(keys.Indexes, uint64(a.inc)), a.indexes.encode)
	}
	st.dirty.indexes = resetList(st.dirty.indexes)
}

func (xs *keyIndexes) encode(dst []byte) []byte {
	for _, x := range xs.list {
		dst = putUint(putString(dst, x.Fields()), x.end)
	}
	return dst
}

func (m *loader) keyIndexes(k, v *varint.Reader) error {
	a := m.addressOf(k)
	if a == nil {
		return missing("the queue")
	}
	a.indexes = &keyIndexes{persistence: persistence{stored: true}}
	for v.Len() > 0 && v.Err() == nil {
		x, err := match.DecodeIndex(v.Text())
		if err != nil {
			return stateError(err)
		}
		a.indexes.list = append(a.indexes.list, &keyIndex{x, v.Uint()})
		m.totals.indexBytes += x.Cost()
	}
	return nil
}
