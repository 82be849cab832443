package state

import (
	"cmp"
	"encoding/binary"
	"slices"
	"strings"

	"github.com/oncemq/oncemq/internal/broker/state/compact"
	"github.com/oncemq/oncemq/internal/broker/state/keys"
	"github.com/oncemq/oncemq/internal/broker/state/slab"
	"github.com/oncemq/oncemq/internal/broker/state/timers"
	"github.com/oncemq/oncemq/internal/varint"
)

// A duplicate ID is a key that a sender gives to a message, so that an address stores only one message with it (see
// duplicates_check.go). The IDs that one address remembers are its window. Steady time is wall-clock time without
// the jumps caused by an operator who sets the clock. A step is the unit in which the work of a log entry is
// limited, roughly the cost of touching one message. The mark methods queue an object to be written to disk at the
// end of the log entry.

// duplicateTable holds the duplicate IDs of all addresses.
type duplicateTable struct {
	writer     *writer
	entry      *entry
	cluster    *clusterState
	totals     *totals
	policies   *policyTable
	clients    *clientTable
	addresses  *addressTable
	store      *messageStore
	deliveries *deliveryTable

	ids        slab.Slab[duplicateID]
	newest     idIndex                          // finds the newest of ids with each hash
	windows    []*duplicateWindow               // by slot; slot 0 is unused, and free slots are nil
	free       []uint32                         // free slots of windows
	byName     map[string]*duplicateWindow      // by address name, without cleared windows
	order      compact.Sorted[*duplicateWindow] // those of byName
	lastID     uint64                           // ID of the newest window, and so the number ever created
	due        timers.Heap[*duplicateWindow]    // windows, ordered by when their oldest ID must be forgotten
	idle       timers.Heap[*duplicateWindow]    // windows, ordered by when they last stored an ID
	spare      timers.Heap[*duplicateWindow]    // windows, ordered by which loses IDs first when memory is short
	lastLoss   IDLoss                           // for monitoring; not stored
	maxWindows int                              // limit on the number of addresses that remember IDs
	checked    []checkedID                      // scratch
	read       [idsAtOnce]sentID                // scratch
	head       []byte                           // scratch

	dirty dirtyDuplicates
}

// dirtyDuplicates lists what the current entry has changed in duplicateTable, for flush to write.
type dirtyDuplicates struct {
	duplicates []*duplicateWindow
	remembered []*duplicateWindow // windows with IDs that have not been written yet
}

// duplicateID is one duplicate ID that an address remembers. It has no pointers, so the garbage collector need
// not scan it.
type duplicateID struct {
	hash   idHash
	body   bodyHash
	at     int64  // steady time at which its message was stored, in ms
	window uint32 // index in duplicateTable.windows
	next   uint32 // the next newer ID in the window, or 0
}

// duplicateWindow lists the duplicate IDs of one address in order of arrival. Policies limit their number and
// age (command.DuplicateIDs), and the oldest are forgotten first. A window is removed with its last ID.
type duplicateWindow struct {
	persistence
	id   uint64
	slot uint32
	name string // name of the address
	// deleting is true once the window has been cleared. Its IDs no longer match, and are removed over the
	// following entries.
	deleting           bool
	maxIDs             uint64 // limit on the number of IDs, from the policies; 0 while deleting
	retention          int64  // limit on their age in ms, from the policies; 0 while deleting
	explicit           bool   // a policy has set maxIDs
	conflicts          uint64 // how many of its IDs stand for conflicts, which do not count against maxIDs
	first, last        uint32 // oldest and newest ID, as indexes in duplicateTable.ids
	from, next         uint64 // the window's IDs have the numbers [from, next), which are part of their keys
	oldestAt, newestAt int64  // steady times of the oldest and the newest ID
	timer              [3]int // its index + 1 in each of duplicateTable's heaps
	// writtenTo is the number after the last ID that was written to disk. firstUnwritten is the slab index of
	// the first ID that has not been written, or 0.
	writtenTo      uint64
	firstUnwritten uint32
	listed         bool // is in dirty.remembered
}

const (
	// maxDuplicateWindows limits the number of addresses that remember duplicate IDs.
	maxDuplicateWindows = 100_000
	// duplicateShare is the percentage of the memory budget that duplicate IDs may use.
	duplicateShare = 10
	// forgetEvery is the interval in ms at which expired IDs are removed. Removing each ID on time would need a
	// log entry for each, and keep an idle cluster writing.
	forgetEvery = 60_000
)

func (w *duplicateWindow) count() uint64 { return w.next - w.from }

// countIDs is count without the conflicts.
func (w *duplicateWindow) countIDs() uint64 { return w.count() - w.conflicts }

func (w *duplicateWindow) overLimit() bool { return w.countIDs() > w.maxIDs || w.maxIDs == 0 }

// The values of Which for the heaps of duplicateTable. That of due is 0.
const (
	idleHeap = 1 + iota
	spareHeap
)

// HeapKey returns the window's key in one of the heaps. Key 0 keeps it out of the heap. The due time is rounded up to a
// multiple of forgetEvery.
func (w *duplicateWindow) HeapKey(which int) int64 {
	switch {
	case w.count() == 0 || (w.deleting && which != 0):
		return 0
	case which == idleHeap:
		return w.newestAt
	case which == spareHeap:
		return w.evictionRank()
	case w.overLimit():
		return 1 // due at once
	}
	at := w.oldestAt + w.retention
	return at + (forgetEvery-at%forgetEvery)%forgetEvery
}

func (w *duplicateWindow) Before(other *duplicateWindow) bool { return w.id < other.id }
func (w *duplicateWindow) HeapIndex(which int) *int           { return &w.timer[which] }

// remembers reports whether an ID with that hash is remembered. It checks the ID's age against the retention in
// r, because an expired ID may not have been removed yet.
func (dt *duplicateTable) remembers(hash idHash, r *rules) bool {
	x := dt.find(hash)
	return x != nil && dt.cluster.wall.steady()-x.at < int64(r.duplicateRetention)
}

// find returns the newest ID with that hash, or nil if there is none or it has been cleared.
func (dt *duplicateTable) find(hash idHash) *duplicateID {
	if i := dt.newest.find(&dt.ids, hash); i != 0 && !dt.windows[dt.ids.At(i).window].deleting {
		return dt.ids.At(i)
	}
	return nil
}

// rememberID records the duplicate ID of a message, if it has one. It must be called in the log entry that
// stores the message, so that a crash cannot keep one without the other.
func (dt *duplicateTable) rememberID(a *address, id checkedID) {
	if !id.present || id.returns {
		return
	}
	w := dt.byName[a.name]
	if w == nil {
		dt.lastID++
		w = &duplicateWindow{id: dt.lastID, name: a.name}
		dt.addDuplicates(w)
		dt.markDuplicates(w)
	}
	dt.appendID(w, duplicateID{hash: id.hash, body: id.body, at: dt.cluster.wall.steady()})
	if w.firstUnwritten == 0 {
		w.firstUnwritten = w.last
	}
	if !w.listed {
		w.listed = true
		dt.dirty.remembered = append(dt.dirty.remembered, w)
	}
	dt.entry.steps++
	dt.forgetOld(w, 2) // one more than was added, so that a window over its limit shrinks
	if dt.overBudget() {
		dt.evictIDs(2)
	}
}

// addDuplicates registers a new or loaded window.
func (dt *duplicateTable) addDuplicates(w *duplicateWindow) {
	w.slot = takeSlot(&dt.windows, &dt.free, w)
	if !w.deleting {
		dt.byName[w.name] = w
		dt.order.Add(w)
		dt.applyRules(w)
	}
}

// applyRules sets a window's limits from the policies.
func (dt *duplicateTable) applyRules(w *duplicateWindow) {
	var r rules
	if a := dt.addresses.byName[w.name]; a != nil {
		r = *dt.policies.rulesOf(a)
	} else {
		r = dt.policies.rulesFor(w.name)
	}
	w.maxIDs, w.explicit, w.retention = dt.limitOf(&r), r.explicitDuplicates, int64(r.duplicateRetention)
}

// changeRules updates windows after a policy change. IDs beyond the new limits are forgotten over the following
// entries.
func (dt *duplicateTable) changeRules(windows []*duplicateWindow) {
	for _, w := range windows {
		dt.applyRules(w)
		dt.reindex(w)
	}
}

// Compare orders windows by name.
func (w *duplicateWindow) Compare(other *duplicateWindow) int {
	return strings.Compare(w.name, other.name)
}

// unlist makes the name of a window available again.
func (dt *duplicateTable) unlist(w *duplicateWindow) {
	delete(dt.byName, w.name)
	dt.order.Remove(w)
}

// appendID adds an ID to the end of its window.
func (dt *duplicateTable) appendID(w *duplicateWindow, id duplicateID) {
	i := dt.ids.Alloc()
	id.window = w.slot
	*dt.ids.At(i) = id
	dt.newest.put(&dt.ids, i)
	if w.last == 0 {
		w.first, w.oldestAt = i, id.at
	} else {
		dt.ids.At(w.last).next = i
	}
	if id.body == conflictBody {
		w.conflicts++
	}
	w.last, w.newestAt = i, id.at
	w.next++
}

// reindex updates a window's timers, and removes the window if it is empty.
func (dt *duplicateTable) reindex(w *duplicateWindow) {
	dt.due.Update(w, w.gone)
	dt.idle.Update(w, w.gone)
	dt.spare.Update(w, w.gone)
	if w.count() > 0 || w.gone {
		return
	}
	w.gone = true
	if dt.byName[w.name] == w {
		dt.unlist(w)
	}
	dt.windows[w.slot] = nil
	dt.free = append(dt.free, w.slot)
	dt.markDuplicates(w)
}

// clearDuplicates makes an address forget all its duplicate IDs at once, and returns how many it had.
func (dt *duplicateTable) clearDuplicates(name string) uint64 {
	w := dt.byName[name]
	if w == nil {
		return 0
	}
	dt.unlist(w)
	w.deleting = true
	w.maxIDs = 0
	w.retention = 0
	dt.markDuplicates(w)
	dt.reindex(w)
	return w.count()
}

// forgetOld forgets up to n IDs that exceed the window's limits on number and age.
func (dt *duplicateTable) forgetOld(w *duplicateWindow, n int) {
	from := w.from
	for ; n > 0 && w.count() > 0 && (w.overLimit() || dt.cluster.wall.steady()-w.oldestAt >= w.retention); n-- {
		dt.forgetFirst(w)
	}
	dt.deleteForgotten(w, from)
}

// forgetDuplicates forgets the IDs that are due or over the budget, until entry.steps reaches limit.
func (dt *duplicateTable) forgetDuplicates(limit int) {
	for dt.entry.steps < limit && dt.due.Next() <= dt.cluster.wall.steady() {
		dt.forgetOld(dt.due.Items[0], limit-dt.entry.steps)
	}
	for dt.entry.steps < limit && dt.overBudget() {
		dt.evictIDs(limit - dt.entry.steps)
	}
}

// forgetFirst removes a window's oldest ID from memory. The caller deletes its key with deleteForgotten.
func (dt *duplicateTable) forgetFirst(w *duplicateWindow) {
	i := w.first
	x := *dt.ids.At(i)
	dt.newest.remove(x.hash, i)
	dt.ids.Release(i)
	if x.body == conflictBody {
		w.conflicts--
	}
	if w.firstUnwritten == i {
		w.firstUnwritten = x.next
	}
	w.from++
	if w.first = x.next; w.first == 0 {
		w.last = 0
	} else {
		w.oldestAt = dt.ids.At(w.first).at
	}
	dt.entry.steps++
}

// deleteForgotten deletes the keys of the IDs that a window has just forgotten, and updates its timers. from is
// the value that w.from had before. IDs that were never written have no key.
func (dt *duplicateTable) deleteForgotten(w *duplicateWindow, from uint64) {
	to := min(w.from, w.writtenTo)
	if to >= from+minRun {
		dt.writer.deleteRange(keys.AppendNumbered(nil, dt.writer.group, keys.DuplicateID, w.id, from),
			keys.AppendNumbered(nil, dt.writer.group, keys.DuplicateID, w.id, to))
	} else {
		for ; from < to; from++ {
			dt.writer.deleteNumbered(keys.DuplicateID, w.id, from)
		}
	}
	dt.reindex(w)
}

func (dt *duplicateTable) markDuplicates(w *duplicateWindow) {
	markDirty(&dt.dirty.duplicates, w, &w.persistence)
}

func (w *duplicateWindow) encode(dst []byte) []byte {
	return putString(putBools(dst, w.deleting), w.name)
}

// flushDuplicates writes the changed windows and the new IDs.
func (dt *duplicateTable) flushDuplicates() {
	d := &dt.dirty
	for _, w := range d.duplicates {
		dt.writer.write(&w.persistence, dt.writer.idKey(keys.Duplicates, w.id), w.encode)
	}
	for _, w := range d.remembered {
		for i, number := w.firstUnwritten, max(w.from, w.writtenTo); i != 0; number++ {
			x := dt.ids.At(i)
			dt.writer.valueBuf = append(putInt(dt.writer.valueBuf[:0], x.at), x.hash[:]...)
			if x.body != anyBody {
				dt.writer.valueBuf = binary.BigEndian.AppendUint64(dt.writer.valueBuf, uint64(x.body))
			}
			dt.writer.keyBuf = keys.AppendNumbered(dt.writer.keyBuf[:0], dt.writer.group, keys.DuplicateID, w.id, number)
			dt.writer.insert(dt.writer.keyBuf, dt.writer.valueBuf)
			i = x.next
		}
		w.writtenTo = w.next
		w.firstUnwritten = 0
		w.listed = false
	}
	d.duplicates, d.remembered = resetList(d.duplicates), resetList(d.remembered)
}

func (m *loader) duplicateRecord(kind byte, k, v *varint.Reader) error {
	id := k.BigEndian64()
	if kind == keys.Duplicates {
		m.duplicates.addDuplicates(&duplicateWindow{
			persistence: persistence{stored: true}, id: id, deleting: v.Byte()&1 != 0, name: v.Text(),
		})
		return nil
	}
	windows := m.duplicates.windows[1:] // sorted, because they are loaded in order of ID
	at, found := slices.BinarySearchFunc(windows, id,
		func(w *duplicateWindow, id uint64) int { return cmp.Compare(w.id, id) })
	if !found {
		return missing("the address's list of duplicate ids")
	}
	w, number := windows[at], k.BigEndian64()
	if w.count() == 0 {
		w.from, w.next = number, number
	}
	if number != w.next {
		return missing("the preceding duplicate ID")
	}
	x := duplicateID{at: v.Int(), hash: readID(v)}
	if v.Len() > 0 {
		x.body = bodyHash(v.BigEndian64())
	}
	m.duplicates.appendID(w, x)
	w.writtenTo = w.next
	return nil
}
