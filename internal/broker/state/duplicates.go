package state

import (
	"slices"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/testkit/mutant"
)

// duplicateTable holds the duplicate ids of all addresses.
type duplicateTable struct {
	writer    *writer
	entry     *entry
	cluster   *clusterState
	totals    *totals
	policies  *policyTable
	addresses *addressTable

	ids     slab[duplicateID]
	newest  map[idSum]uint32   // the last one with a sum
	windows []*duplicateWindow // by slot; slot 0 is none, free ones are nil
	free    []uint32
	of      map[string]*duplicateWindow // by address, without those that die
	made    uint64                      // windows ever made, the last one's id
	due     timers[*duplicateWindow]    // by the moment when something of it has to go
	idle    timers[*duplicateWindow]    // by the coming of its last id
	most    int                         // addresses that remember ids
	checked []checkedID                 // scratch

	dirty dirtyDuplicates
}

// dirtyDuplicates lists what the current entry has changed in duplicateTable, for flush to write.
type dirtyDuplicates struct {
	duplicates []*duplicateWindow
	remembered []*duplicateWindow // with ids that have no key yet
}

// duplicateID is a duplicate id that an address remembers. No pointers [5.1].
type duplicateID struct {
	sum    idSum
	at     int64  // when its message was stored: civil time + shift, ms
	window uint32 // slot
	next   uint32 // the one that came behind it, 0: it is the last
}

// duplicateWindow has the duplicate ids of an address, in the order of their coming: so many, for so long, as policies
// say (command.DuplicateIDs). They go from the oldest on. There is no window without ids.
type duplicateWindow struct {
	object
	id   uint64
	slot uint32
	name string
	// dying: it was cleared. Nothing is compared with it any more, and forgetting what it has is a job.
	dying       bool
	most        uint64 // ids, by the policies; 0 of one that dies
	retention   int64  // ms, likewise
	first, last uint32 // in duplicates.ids
	from, next  uint64 // the numbers of the first, and behind the last
	since, used int64  // when the first and the last came
	timer       [2]int // places in duplicates.due and idle, from 1
	// keyed is the number behind the last id that ever got a key, fresh the first id that has none, 0: all have.
	keyed  uint64
	fresh  uint32
	listed bool // in dirty.remembered
}

const (
	// maxDuplicateWindows bounds the addresses that remember duplicate ids.
	maxDuplicateWindows = 100_000
	// duplicateShare is how much of the memory that the nodes have for the state duplicate ids may take, in percent
	// [8.15].
	duplicateShare = 10
	// forgetEvery are the ms of which a multiple has to come for ids whose time is over to be forgotten: a tick for
	// each would keep an idle cluster writing.
	forgetEvery = 60_000
)

func (w *duplicateWindow) count() uint64 { return w.next - w.from }

func (w *duplicateWindow) moment(which int) int64 {
	switch {
	case w.count() == 0 || w.dying && which == 1:
		return 0
	case which == 1:
		return w.used
	case w.count() > w.most:
		return 1 // at once
	}
	at := w.since + w.retention
	return at + (forgetEvery-at%forgetEvery)%forgetEvery
}

func (w *duplicateWindow) before(other *duplicateWindow) bool { return w.id < other.id }
func (w *duplicateWindow) place(which int) *int               { return &w.timer[which] }

// remembers says whether the id with that sum is remembered, under an address's rules. One whose time is over may still
// be there.
func (dt *duplicateTable) remembers(sum idSum, r *rules) bool {
	i := dt.newest[sum]
	if i == 0 {
		return false
	}
	x := dt.ids.at(i)
	return !dt.windows[x.window].dying && dt.cluster.civil.kept()-x.at < int64(r.duplicateRetention)
}

// rememberID notes the duplicate id of a message that is stored in the same step.
func (dt *duplicateTable) rememberID(a *address, id checkedID) {
	if !id.there {
		return
	}
	w := dt.of[a.name]
	if w == nil {
		dt.made++
		w = &duplicateWindow{id: dt.made, name: a.name}
		dt.addDuplicates(w)
		dt.markDuplicates(w)
	}
	dt.appendID(w, duplicateID{sum: id.sum, at: dt.cluster.civil.kept()})
	if w.fresh == 0 {
		w.fresh = w.last
	}
	if !w.listed {
		w.listed = true
		dt.dirty.remembered = append(dt.dirty.remembered, w)
	}
	dt.entry.steps++
	dt.forgetOld(w, 2) // one more than came, so that what is too much becomes less
	if dt.crowded() {
		dt.makeRoom(2)
	}
}

// addDuplicates puts a new or loaded window into the tables.
func (dt *duplicateTable) addDuplicates(w *duplicateWindow) {
	if n := len(dt.free); n > 0 {
		w.slot = dt.free[n-1]
		dt.free = dt.free[:n-1]
		dt.windows[w.slot] = w
	} else {
		w.slot = uint32(len(dt.windows))
		dt.windows = append(dt.windows, w)
	}
	if !w.dying {
		dt.of[w.name] = w
		dt.ruleDuplicates(w)
	}
}

// ruleDuplicates looks up what policies say of a window.
func (dt *duplicateTable) ruleDuplicates(w *duplicateWindow) {
	var r rules
	if a := dt.addresses.byName[w.name]; a != nil {
		r = *dt.policies.rulesOf(a)
	} else {
		r = dt.policies.rulesFor(w.name)
	}
	w.most, w.retention = r.duplicates, int64(r.duplicateRetention)
}

// ruleAllDuplicates is for policies that have changed: what is too much by them is forgotten soon.
func (dt *duplicateTable) ruleAllDuplicates() {
	for _, w := range dt.windows {
		if w != nil && !w.dying {
			dt.ruleDuplicates(w)
			dt.orderDuplicates(w)
		}
	}
}

// appendID puts an id behind those of its window.
func (dt *duplicateTable) appendID(w *duplicateWindow, id duplicateID) {
	i := dt.ids.alloc()
	id.window = w.slot
	*dt.ids.at(i) = id
	dt.newest[id.sum] = i
	if w.last == 0 {
		w.first, w.since = i, id.at
	} else {
		dt.ids.at(w.last).next = i
	}
	w.last, w.used = i, id.at
	w.next++
}

// orderDuplicates puts a window where its moments belong. One without ids goes.
func (dt *duplicateTable) orderDuplicates(w *duplicateWindow) {
	dt.due.update(w, w.gone)
	dt.idle.update(w, w.gone)
	if w.count() > 0 || w.gone {
		return
	}
	w.gone = true
	if dt.of[w.name] == w {
		delete(dt.of, w.name)
	}
	dt.windows[w.slot] = nil
	dt.free = append(dt.free, w.slot)
	dt.markDuplicates(w)
}

// clearDuplicates makes an address forget all its duplicate ids at once, and says how many.
func (dt *duplicateTable) clearDuplicates(name string) uint64 {
	w := dt.of[name]
	if w == nil {
		return 0
	}
	delete(dt.of, name)
	w.dying, w.most, w.retention = true, 0, 0
	dt.markDuplicates(w)
	dt.orderDuplicates(w)
	return w.count()
}

// forgetOld forgets the ids of a window that are too old or too many, n at most.
func (dt *duplicateTable) forgetOld(w *duplicateWindow, n int) {
	from := w.from
	for ; n > 0 && w.count() > 0 && (w.count() > w.most || dt.cluster.civil.kept()-w.since >= w.retention); n-- {
		dt.forgetFirst(w)
	}
	dt.forgotten(w, from)
}

// crowded says that duplicate ids take more memory than they may, or stand at too many addresses.
func (dt *duplicateTable) crowded() bool {
	return len(dt.of) > dt.most ||
		dt.totals.room.budget > 0 && dt.duplicateBytes() > dt.totals.room.budget/100*duplicateShare
}

// duplicateBytes is what duplicate ids take in memory.
func (dt *duplicateTable) duplicateBytes() uint64 {
	each := uint64(duplicateCost)
	if !dt.cluster.since(command.Level3) {
		each = oldDuplicateCost
	}
	return uint64(dt.ids.live())*each + uint64(len(dt.windows)-1-len(dt.free))*duplicateWindowCost
}

// makeRoom forgets ids where they are crowded, n at most: what has to go anyway, else the oldest ones of the address
// that has stored none for longest [8.15].
func (dt *duplicateTable) makeRoom(n int) {
	if dt.due.next() <= dt.cluster.civil.kept() {
		dt.forgetOld(dt.due.heap[0], n)
		return
	}
	w := dt.idle.heap[0]
	from := w.from
	for ; n > 0 && w.count() > 0 && dt.crowded(); n-- {
		dt.forgetFirst(w)
		dt.totals.counters.ForgottenIDs++
	}
	dt.forgotten(w, from)
}

// forgetDuplicates forgets what has to go, until the entry has done limit steps [4.2].
func (dt *duplicateTable) forgetDuplicates(limit int) {
	for dt.entry.steps < limit && dt.due.next() <= dt.cluster.civil.kept() {
		dt.forgetOld(dt.due.heap[0], limit-dt.entry.steps)
	}
	for dt.entry.steps < limit && dt.crowded() {
		dt.makeRoom(limit - dt.entry.steps)
	}
}

// forgetFirst forgets the oldest id of a window. Its key, if it has one, is for forgotten to delete.
func (dt *duplicateTable) forgetFirst(w *duplicateWindow) {
	i := w.first
	x := *dt.ids.at(i)
	if dt.newest[x.sum] == i {
		delete(dt.newest, x.sum)
	}
	dt.ids.release(i)
	if w.fresh == i {
		w.fresh = x.next
	}
	w.from++
	if w.first = x.next; w.first == 0 {
		w.last = 0
	} else {
		w.since = dt.ids.at(w.first).at
	}
	dt.entry.steps++
}

// forgotten deletes the keys of the ids that a window has lost, from that number on, and puts the window where it
// belongs now.
func (dt *duplicateTable) forgotten(w *duplicateWindow, from uint64) {
	to := min(w.from, w.keyed)
	if to >= from+leastRun {
		dt.writer.deleteRange(appendNumberedKey(nil, dt.writer.group, keyDuplicateID, w.id, from),
			appendNumberedKey(nil, dt.writer.group, keyDuplicateID, w.id, to))
	} else {
		for ; from < to; from++ {
			dt.writer.deleteNumbered(keyDuplicateID, w.id, from)
		}
	}
	dt.orderDuplicates(w)
}

func (dt *duplicateTable) markDuplicates(w *duplicateWindow) {
	if w.mark() {
		dt.dirty.duplicates = append(dt.dirty.duplicates, w)
	}
}

func (w *duplicateWindow) encode(dst []byte) []byte { return putString(putBools(dst, w.dying), w.name) }

// flushDuplicates writes the windows, and of their ids those that are new.
func (dt *duplicateTable) flushDuplicates() {
	d := &dt.dirty
	for _, w := range d.duplicates {
		dt.writer.write(&w.object, appendIDKey(dt.writer.keyBuf[:0], dt.writer.group, keyDuplicates, w.id), w.encode)
	}
	for _, w := range d.remembered {
		for i, number := w.fresh, max(w.from, w.keyed); i != 0; number++ {
			x := dt.ids.at(i)
			dt.writer.valueBuf = append(putInt(dt.writer.valueBuf[:0], x.at), x.sum[:]...)
			if mutant.On(mutant.DuplicateForgotten) {
				dt.writer.valueBuf[len(dt.writer.valueBuf)-1]++
			}
			dt.writer.keyBuf = appendNumberedKey(dt.writer.keyBuf[:0], dt.writer.group, keyDuplicateID, w.id, number)
			dt.writer.insert(dt.writer.keyBuf, dt.writer.valueBuf)
			i = x.next
		}
		w.keyed, w.fresh, w.listed = w.next, 0, false
	}
	d.duplicates, d.remembered = emptied(d.duplicates), emptied(d.remembered)
}

func (m *loader) duplicateRecord(kind byte, k, v *fields) error {
	id := k.be64()
	if kind == keyDuplicates {
		m.duplicates.addDuplicates(&duplicateWindow{
			object: object{stored: true}, id: id, dying: v.byte()&1 != 0, name: v.string(),
		})
		return nil
	}
	windows := m.duplicates.windows[1:] // ids rise
	at, found := slices.BinarySearchFunc(windows, id, func(w *duplicateWindow, id uint64) int { return compare(w.id, id) })
	if !found {
		return missing("the address's list of duplicate ids")
	}
	w, number := windows[at], k.be64()
	if w.count() == 0 {
		w.from, w.next = number, number
	}
	if number != w.next {
		return missing("the duplicate id before the one")
	}
	m.duplicates.appendID(w, duplicateID{at: v.int(), sum: v.id16()})
	w.keyed = w.next
	return nil
}
