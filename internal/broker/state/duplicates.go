package state

import (
	"slices"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/testkit/mutant"
)

// duplicateID is a duplicate id that an address remembers. No pointers [5.1].
type duplicateID struct {
	sum    idSum
	at     int64  // when its message was stored: civil time + shift, ms
	window uint32 // slot
	next   uint32 // the one that came behind it, 0: it is the last
}

// duplicateWindow has the duplicate ids of an address, in the order of their coming: so many, for so long, as policies say (command.DuplicateIDs). They go from the oldest on.
// There is no window without ids.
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

// duplicates are the duplicate ids of all addresses.
type duplicates struct {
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
}

const (
	// maxDuplicateWindows bounds the addresses that remember duplicate ids.
	maxDuplicateWindows = 100_000
	// duplicateShare is how much of the memory that the nodes have for the state duplicate ids may take, in percent [8.15].
	duplicateShare = 10
	// forgetEvery are the ms of which a multiple has to come for ids whose time is over to be forgotten: a tick for each would keep an idle cluster writing.
	forgetEvery = 60_000
)

func newDuplicates() duplicates {
	return duplicates{
		newest: make(map[idSum]uint32), windows: make([]*duplicateWindow, 1), of: make(map[string]*duplicateWindow),
		idle: timers[*duplicateWindow]{which: 1}, most: maxDuplicateWindows,
	}
}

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

// remembers says whether the id with that sum is remembered, under an address's rules. One whose time is over may still be there.
func (m *Machine) remembers(sum idSum, r *rules) bool {
	i := m.duplicates.newest[sum]
	if i == 0 {
		return false
	}
	x := m.duplicates.ids.at(i)
	return !m.duplicates.windows[x.window].dying && m.civil.kept()-x.at < int64(r.duplicateRetention)
}

// rememberID notes the duplicate id of a message that is stored in the same step.
func (m *Machine) rememberID(a *address, id checkedID) {
	if !id.there {
		return
	}
	w := m.duplicates.of[a.name]
	if w == nil {
		m.duplicates.made++
		w = &duplicateWindow{id: m.duplicates.made, name: a.name}
		m.addDuplicates(w)
		m.markDuplicates(w)
	}
	m.appendID(w, duplicateID{sum: id.sum, at: m.civil.kept()})
	if w.fresh == 0 {
		w.fresh = w.last
	}
	if !w.listed {
		w.listed = true
		m.dirty.remembered = append(m.dirty.remembered, w)
	}
	m.steps++
	m.forgetOld(w, 2) // one more than came, so that what is too much becomes less
	if m.crowded() {
		m.makeRoom(2)
	}
}

// addDuplicates puts a new or loaded window into the tables.
func (m *Machine) addDuplicates(w *duplicateWindow) {
	if n := len(m.duplicates.free); n > 0 {
		w.slot = m.duplicates.free[n-1]
		m.duplicates.free = m.duplicates.free[:n-1]
		m.duplicates.windows[w.slot] = w
	} else {
		w.slot = uint32(len(m.duplicates.windows))
		m.duplicates.windows = append(m.duplicates.windows, w)
	}
	if !w.dying {
		m.duplicates.of[w.name] = w
		m.ruleDuplicates(w)
	}
}

// ruleDuplicates looks up what policies say of a window.
func (m *Machine) ruleDuplicates(w *duplicateWindow) {
	var r rules
	if a := m.byName[w.name]; a != nil {
		r = *m.rulesOf(a)
	} else {
		r = m.rulesFor(w.name)
	}
	w.most, w.retention = r.duplicates, int64(r.duplicateRetention)
}

// ruleAllDuplicates is for policies that have changed: what is too much by them is forgotten soon.
func (m *Machine) ruleAllDuplicates() {
	for _, w := range m.duplicates.windows {
		if w != nil && !w.dying {
			m.ruleDuplicates(w)
			m.orderDuplicates(w)
		}
	}
}

// appendID puts an id behind those of its window.
func (m *Machine) appendID(w *duplicateWindow, id duplicateID) {
	i := m.duplicates.ids.alloc()
	id.window = w.slot
	*m.duplicates.ids.at(i) = id
	m.duplicates.newest[id.sum] = i
	if w.last == 0 {
		w.first, w.since = i, id.at
	} else {
		m.duplicates.ids.at(w.last).next = i
	}
	w.last, w.used = i, id.at
	w.next++
}

// orderDuplicates puts a window where its moments belong. One without ids goes.
func (m *Machine) orderDuplicates(w *duplicateWindow) {
	m.duplicates.due.update(w, w.gone)
	m.duplicates.idle.update(w, w.gone)
	if w.count() > 0 || w.gone {
		return
	}
	w.gone = true
	if m.duplicates.of[w.name] == w {
		delete(m.duplicates.of, w.name)
	}
	m.duplicates.windows[w.slot] = nil
	m.duplicates.free = append(m.duplicates.free, w.slot)
	m.markDuplicates(w)
}

// clearDuplicates makes an address forget all its duplicate ids at once, and says how many.
func (m *Machine) clearDuplicates(name string) uint64 {
	w := m.duplicates.of[name]
	if w == nil {
		return 0
	}
	delete(m.duplicates.of, name)
	w.dying, w.most, w.retention = true, 0, 0
	m.markDuplicates(w)
	m.orderDuplicates(w)
	return w.count()
}

// forgetOld forgets the ids of a window that are too old or too many, n at most.
func (m *Machine) forgetOld(w *duplicateWindow, n int) {
	from := w.from
	for ; n > 0 && w.count() > 0 && (w.count() > w.most || m.civil.kept()-w.since >= w.retention); n-- {
		m.forgetFirst(w)
	}
	m.forgotten(w, from)
}

// crowded says that duplicate ids take more memory than they may, or stand at too many addresses.
func (m *Machine) crowded() bool {
	return len(m.duplicates.of) > m.duplicates.most || m.room.budget > 0 && m.duplicateBytes() > m.room.budget/100*duplicateShare
}

// duplicateBytes is what duplicate ids take in memory.
func (m *Machine) duplicateBytes() uint64 {
	each := uint64(duplicateCost)
	if !m.since(command.Level3) {
		each = oldDuplicateCost
	}
	return uint64(m.duplicates.ids.live())*each + uint64(len(m.duplicates.windows)-1-len(m.duplicates.free))*duplicateWindowCost
}

// makeRoom forgets ids where they are crowded, n at most: what has to go anyway, else the oldest ones of the address that has stored none for longest [8.15].
func (m *Machine) makeRoom(n int) {
	if m.duplicates.due.next() <= m.civil.kept() {
		m.forgetOld(m.duplicates.due.heap[0], n)
		return
	}
	w := m.duplicates.idle.heap[0]
	from := w.from
	for ; n > 0 && w.count() > 0 && m.crowded(); n-- {
		m.forgetFirst(w)
		m.counters.ForgottenIDs++
	}
	m.forgotten(w, from)
}

// forgetDuplicates forgets what has to go, until the entry has done limit steps [4.2].
func (m *Machine) forgetDuplicates(limit int) {
	for m.steps < limit && m.duplicates.due.next() <= m.civil.kept() {
		m.forgetOld(m.duplicates.due.heap[0], limit-m.steps)
	}
	for m.steps < limit && m.crowded() {
		m.makeRoom(limit - m.steps)
	}
}

// forgetFirst forgets the oldest id of a window. Its key, if it has one, is for forgotten to delete.
func (m *Machine) forgetFirst(w *duplicateWindow) {
	i := w.first
	x := *m.duplicates.ids.at(i)
	if m.duplicates.newest[x.sum] == i {
		delete(m.duplicates.newest, x.sum)
	}
	m.duplicates.ids.release(i)
	if w.fresh == i {
		w.fresh = x.next
	}
	w.from++
	if w.first = x.next; w.first == 0 {
		w.last = 0
	} else {
		w.since = m.duplicates.ids.at(w.first).at
	}
	m.steps++
}

// forgotten deletes the keys of the ids that a window has lost, from that number on, and puts the window where it belongs now.
func (m *Machine) forgotten(w *duplicateWindow, from uint64) {
	to := min(w.from, w.keyed)
	if to >= from+leastRun {
		m.deleteRange(appendNumberedKey(nil, m.group, keyDuplicateID, w.id, from), appendNumberedKey(nil, m.group, keyDuplicateID, w.id, to))
	} else {
		for ; from < to; from++ {
			m.deleteNumbered(keyDuplicateID, w.id, from)
		}
	}
	m.orderDuplicates(w)
}

func (m *Machine) markDuplicates(w *duplicateWindow) {
	if w.mark() {
		m.dirty.duplicates = append(m.dirty.duplicates, w)
	}
}

func (w *duplicateWindow) encode(dst []byte) []byte { return putString(putBools(dst, w.dying), w.name) }

// flushDuplicates writes the windows, and of their ids those that are new.
func (m *Machine) flushDuplicates() {
	d := &m.dirty
	for _, w := range d.duplicates {
		m.write(&w.object, appendIDKey(m.keyBuf[:0], m.group, keyDuplicates, w.id), w.encode)
	}
	for _, w := range d.remembered {
		for i, number := w.fresh, max(w.from, w.keyed); i != 0; number++ {
			x := m.duplicates.ids.at(i)
			m.valueBuf = append(putInt(m.valueBuf[:0], x.at), x.sum[:]...)
			if mutant.On(mutant.DuplicateForgotten) {
				m.valueBuf[len(m.valueBuf)-1]++
			}
			m.keyBuf = appendNumberedKey(m.keyBuf[:0], m.group, keyDuplicateID, w.id, number)
			m.insert(m.keyBuf, m.valueBuf)
			i = x.next
		}
		w.keyed, w.fresh, w.listed = w.next, 0, false
	}
	d.duplicates, d.remembered = emptied(d.duplicates), emptied(d.remembered)
}

func (m *loader) duplicateRecord(kind byte, k, v *fields) error {
	id := k.be64()
	if kind == keyDuplicates {
		m.addDuplicates(&duplicateWindow{object: object{stored: true}, id: id, dying: v.byte()&1 != 0, name: v.string()})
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
	m.appendID(w, duplicateID{at: v.int(), sum: v.id16()})
	w.keyed = w.next
	return nil
}
