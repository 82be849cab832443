package state

import (
	"math/bits"
	"slices"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state/seqnum"
)

// A topic's delayed message is unread in each subscription that has yet to reach it (backlog_delay.go). This file lets
// monitoring tell such messages from those that are ready, without reading from disk. A chunk is a block of 64
// consecutive sequence numbers.

// delayIndex describes the chunks of a topic that have delayed messages, in delivery order. It is built once for all
// subscriptions, each of which then needs a binary search. It is valid until the next entry.
type delayIndex []delayedChunk

type delayedChunk struct {
	first          uint64 // its first sequence number
	delayed, ready places
	// These describe the later chunks of the same priority.
	laterDelayed uint64 // how many delayed messages they have
	laterReady   uint64 // a number in the first one that has a ready message, and not after that message; or 0
}

// delaysOf returns the index of an address, which is empty unless some delayed messages may be unread.
func (v *View) delaysOf(a *address) (index delayIndex) {
	if a.notDue == nil || !v.cluster.has(command.DelaysStayUnread) {
		return nil
	}
	for first, numbers := range a.notDue.Blocks() {
		present := v.store.chunks.At(v.store.chunk(a, first>>chunkBits)).present
		index = append(index, delayedChunk{first: first, delayed: places(numbers), ready: present &^ places(numbers)})
	}
	for at := len(index) - 1; at >= 0; at-- {
		c := &index[at]
		c.laterDelayed = index[at+1:].countFrom(c.first + chunkSize)
		end := a.nextSeq[a.priorityIndex(c.first)]
		if next := a.nextStored(c.first+chunkSize, end); next < end {
			c.laterReady = index[at+1:].readyFrom(next)
		}
	}
	return index
}

// from returns the part of the index that starts at the chunk of seq or after it.
func (index delayIndex) from(seq uint64) delayIndex {
	at, _ := slices.BinarySearchFunc(index, seq&^(chunkSize-1),
		func(c delayedChunk, first uint64) int { return seqnum.Compare(c.first, first) })
	return index[at:]
}

// since returns the places of the chunk whose numbers are at least seq.
func (c *delayedChunk) since(seq uint64) places {
	if seq < c.first {
		return ^places(0)
	}
	return ^places(0) << placeOf(seq)
}

// countFrom counts the delayed messages from seq to the end of its priority.
func (index delayIndex) countFrom(seq uint64) uint64 {
	rest := index.from(seq)
	if len(rest) == 0 || seqnum.ComparePriority(rest[0].first, seq) != 0 {
		return 0
	}
	return uint64(bits.OnesCount64(uint64(rest[0].delayed&rest[0].since(seq)))) + rest[0].laterDelayed
}

// readyFrom passes over the delayed messages from seq on. It returns 0 if their priority has no other messages left.
func (index delayIndex) readyFrom(seq uint64) uint64 {
	rest := index.from(seq)
	if len(rest) == 0 || rest[0].first>>chunkBits != seq>>chunkBits {
		return seq
	}
	if ready := rest[0].ready & rest[0].since(seq); ready != 0 {
		return rest[0].first + uint64(bits.TrailingZeros64(uint64(ready)))
	}
	return rest[0].laterReady
}

// unreadDelays counts the delayed messages that s has yet to reach, in its priority with the index at.
func (v *View) unreadDelays(index delayIndex, s *subscription, at int) uint64 {
	pr := s.priorities[at]
	if len(index) == 0 || s.deleting || pr.parked() {
		return 0
	}
	from := max(pr.cursor, pr.purgeTo)
	n := index.countFrom(from)
	if pr.taken == 0 || s.deliveries == 0 {
		return n
	}
	// A message that s has skipped, or has reached out of order, has a delivery.
	for _, c := range index.from(from) {
		if seqnum.ComparePriority(c.first, from) != 0 {
			break
		}
		if sh := v.store.shareOf(v.store.chunks.At(v.store.chunk(s.address, c.first>>chunkBits)), s.slot); sh != nil {
			n -= uint64(bits.OnesCount64(uint64(c.delayed & c.since(from) & sh.delivered)))
		}
	}
	return n
}

// describe is like address.info, but also counts the unread messages in a's index as delayed.
func (v *View) describe(a *address, index delayIndex) QueueInfo {
	q := a.info()
	if len(index) == 0 {
		return q
	}
	for _, s := range a.subs {
		for at := range s.priorities {
			q.Delayed += v.unreadDelays(index, s, at)
		}
	}
	return q
}
