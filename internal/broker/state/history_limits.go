package state

import (
	"math/bits"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state/keys"
	"github.com/oncemq/oncemq/internal/message/forward"
	"github.com/oncemq/oncemq/internal/varint"
)

// This file decides which records must go: those beyond the age or size of their policy, and those whose memory or disk
// space is needed for work. The latter are shed. The oldest record of a history expires first, so it needs one timer.
// The largest history is shed first, so that a busy queue cannot push out the records of a quiet one.

// The heaps of a historian.
const (
	historyByDue = iota
	historyBySize
)

// recordSize is roughly the disk space of a record without its message, in bytes.
const recordSize = 128

// HeapKey implements timers.Item.
func (h *history) HeapKey(which int) int64 {
	if which == historyByDue {
		return h.due
	}
	return -int64(h.bytes)
}

// Before implements timers.Item.
func (h *history) Before(other *history) bool { return h.address.inc < other.address.inc }

// HeapIndex implements timers.Item.
func (h *history) HeapIndex(which int) *int { return &h.heapIndex[which] }

// markChanged notes that the records or the rules of h have changed.
func (hs *historian) markChanged(h *history) {
	if !h.changed {
		h.changed = true
		hs.changed = append(hs.changed, h)
	}
}

// reviewChanged reviews the histories that the current entry has changed, and returns how many records it has written.
func (hs *historian) reviewChanged() (written int) {
	for _, h := range hs.changed {
		h.changed = false
		hs.review(h)
	}
	hs.changed = resetList(hs.changed)
	hs.copied = 0
	written, hs.written = hs.written, 0
	return written
}

// review computes the fields of h that follow from its records and rules, and its places in the heaps.
func (hs *historian) review(h *history) {
	a := h.address
	hs.bytes -= h.bytes
	h.bytes, h.due = 0, 0
	if !a.deleting && a.depth > 0 {
		if first := hs.recordFrom(a, 0); first != h.first {
			h.first = first
			_, note := hs.store.peek(a, first)
			h.oldest, h.oldestSteady = forward.Times(note)
		}
		h.bytes = a.bytes + a.depth*recordSize
		r := hs.policies.rulesOf(a)
		// Whole seconds let an idle cluster drop records with one tick a second.
		h.due = max(1, (h.oldestSteady+int64(r.history)+999)/1000*1000)
		if h.exceedsLimit(r.historyBytes) || h.succession.exceedsLowered(r.historyBytes) {
			h.due = 1
		}
	}
	hs.bytes += h.bytes
	hs.byDue.Update(h, false)
	hs.bySize.Update(h, false)
}

// shedding is the stored progress of shedding.
type shedding struct {
	persistence
	forMemory, forDisk uint64 // how many records were ever shed
	owed               uint64 // bytes that are still to be shed for a tight disk
	nextCut            int64  // uptime at which owed grows again
}

// A node frees and measures disk space seconds after records are dropped. So that a tight disk does not cost the whole
// history meanwhile, a share is cut at intervals, plus twice what the log brings in.
const (
	cutEvery = 2_000 // ms
	cutShare = 32
	minCut   = 1 << 20
	maxCut   = 256 << 20
)

// planCuts updates the bytes that are owed to a tight disk.
func (hs *historian) planCuts() {
	s := &hs.shedding
	owed := uint64(0)
	if hs.totals.capacity.tight && hs.bytes > 0 {
		owed = s.owed + 2*uint64(hs.entry.size)
		if s.nextCut <= hs.cluster.uptime {
			s.nextCut, s.marked = hs.cluster.uptime+cutEvery, true
			owed += min(max(hs.bytes/cutShare, minCut), maxCut)
		}
	}
	if owed = min(owed, hs.bytes); owed != s.owed {
		s.owed, s.marked = owed, true
	}
}

// nextCut returns the uptime at which planCuts must run, or Never.
func (hs *historian) nextCut() int64 {
	if !hs.totals.capacity.tight || hs.bytes == 0 {
		return Never
	}
	return hs.shedding.nextCut
}

// shortOfDisk reports whether records must go for disk space. Once senders are held back, all of them must.
func (hs *historian) shortOfDisk() bool {
	room := &hs.totals.capacity // its disk alone may be due to the last report of a node that is down
	return hs.shedding.owed > 0 || (room.tight && room.disk != command.CapacityOK)
}

// mustShed reports whether there is a record whose disk space or memory is needed. Histories may use only the memory
// that the rest of the state could still take before it counts as low.
func (hs *historian) mustShed() bool {
	if hs.bytes == 0 {
		return false
	}
	budget := hs.totals.capacity.budget
	return hs.shortOfDisk() ||
		(budget != 0 && hs.totals.meter.memoryUsed()+hs.memory() >= budget/100*lowShare)
}

// nextToShrink returns the history that must lose a record, or nil. shed is false if its policy demands that.
func (hs *historian) nextToShrink() (h *history, shed bool) {
	switch {
	case hs.byDue.Next() <= hs.cluster.wall.steady():
		return hs.byDue.Items[0], false
	case hs.mustShed():
		return hs.bySize.Items[0], true
	}
	return nil, false
}

// nextToDrop returns the position of the record that h must lose.
func (hs *historian) nextToDrop(h *history) uint64 {
	if h.first < h.succession.end && h.exceedsLimit(hs.policies.rulesOf(h.address).historyBytes) {
		return hs.recordFrom(h.address, h.succession.end)
	}
	return h.first
}

// noteLoss must be called before the record mi of h is dropped or erased.
func (hs *historian) noteLoss(h *history, mi uint32) {
	_, note := hs.store.headAndNote(mi)
	_, left := forward.Times(note)
	hs.addresses.extendGap(h.address, left+1)
	hs.uncountExempt(h, hs.store.messages.At(mi))
}

// countDropped accounts for a dropped record whose message has size bytes.
func (hs *historian) countDropped(size uint32, shed bool) {
	s := &hs.shedding
	if shed && hs.shortOfDisk() {
		s.forDisk++
	} else if shed {
		s.forMemory++
	}
	s.marked = s.marked || shed || s.owed > 0
	s.owed -= min(s.owed, uint64(size)+recordSize)
}

func (hs *historian) flushShedding() {
	if s := &hs.shedding; s.marked {
		hs.writer.write(&s.persistence, hs.writer.key(keys.Shedding), s.encode)
	}
}

func (s *shedding) encode(dst []byte) []byte {
	return putInt(putUint(putUint(putUint(dst, s.forMemory), s.forDisk), s.owed), s.nextCut)
}

func (m *loader) shedding(v *varint.Reader) {
	m.history.shedding = shedding{
		persistence: persistence{stored: true}, forMemory: v.Uint(), forDisk: v.Uint(), owed: v.Uint(), nextCut: v.Int(),
	}
}

// recordFrom returns the position of the first record of a history at or after from. There must be one.
func (hs *historian) recordFrom(a *address, from uint64) uint64 {
	chunkNo, _ := a.usedChunks.Next(from >> chunkBits)
	ch := hs.store.chunks.At(hs.store.chunk(a, chunkNo))
	present := uint64(ch.present)
	if chunkNo == from>>chunkBits {
		present &^= 1<<placeOf(from) - 1
	}
	if present == 0 {
		return hs.recordFrom(a, (chunkNo+1)<<chunkBits)
	}
	return ch.seq(bits.TrailingZeros64(present))
}

// memory returns the bytes of state that histories take in addition to memoryUsed.
func (hs *historian) memory() uint64 {
	u, waiting := hs.store.usage.history, hs.pager.waitingWeight()
	return hs.pager.cached(waiting+u.pageable()) - hs.pager.cached(waiting) + uint64(u.chunks)*historyChunkCost +
		uint64(hs.addresses.histories.count)*historyCost + hs.store.bodyRefs.recorded.cost()
}
