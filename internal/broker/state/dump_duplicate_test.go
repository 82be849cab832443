package state

import (
	"cmp"
	"fmt"
	"slices"
)

// sortedDuplicates returns all windows by ID, including cleared ones.
func (m *Machine) sortedDuplicates() []*duplicateWindow {
	all := slices.DeleteFunc(slices.Clone(m.duplicates.windows), func(w *duplicateWindow) bool { return w == nil })
	slices.SortFunc(all, func(a, b *duplicateWindow) int { return cmp.Compare(a.id, b.id) })
	return all
}

func (m *Machine) dumpDuplicates(p func(string, ...any)) {
	d := m.duplicates
	p("duplicates made %d due %d idle %d crowded %v", d.lastID, d.due.Next(), d.idle.Next(), m.duplicates.overBudget())
	for _, w := range m.sortedDuplicates() {
		p("duplicates %d rank %d conflicts %d", w.id, w.HeapKey(spareHeap), w.conflicts)
		p("duplicates %d %q deleting %v most %d for %d from %d since %d used %d named %v", w.id, w.name, w.deleting, w.maxIDs,
			w.retention, w.from, w.oldestAt, w.newestAt, d.byName[w.name] == w)
		for i := w.first; i != 0; i = d.ids.At(i).next {
			x := d.ids.At(i)
			p("  %x body %x at %d newest %v", x.hash, x.body, x.at, !w.deleting && d.newest.find(&d.ids, x.hash) == i)
		}
	}
}

// verifyDuplicates checks the lists of duplicate IDs against their counters and indexes.
func (m *Machine) verifyDuplicates() error {
	d := m.duplicates
	total, dying := 0, 0
	for _, w := range m.sortedDuplicates() {
		n, last := uint64(0), uint32(0)
		at := w.oldestAt
		for i := w.first; i != 0; i = d.ids.At(i).next {
			x := d.ids.At(i)
			if x.window != w.slot || x.at < at {
				return fmt.Errorf("duplicate ids of %q: %+v is out of place", w.name, *x)
			}
			if i := d.newest.find(&d.ids, x.hash); !w.deleting && (i == 0 || d.ids.At(i).window != w.slot) {
				return fmt.Errorf("duplicate ids of %q: %+v is not indexed", w.name, *x)
			}
			last, at = i, x.at
			n++
		}
		total += int(n)
		if w.deleting {
			dying++
		}
		if n == 0 || n != w.count() || last != w.last || at != w.newestAt || w.writtenTo != w.next ||
			w.firstUnwritten != 0 || w.listed || w.marked || w.gone {
			return fmt.Errorf("duplicate ids: %d in %+v", n, *w)
		}
		if w.timer[0] == 0 || (w.timer[idleHeap] == 0) != w.deleting || (w.timer[spareHeap] == 0) != w.deleting ||
			(d.byName[w.name] == w) == w.deleting {
			return fmt.Errorf("duplicate ids: %+v is not indexed", *w)
		}
	}
	if total != d.ids.Len() || d.newest.count > total || len(d.byName)+dying != len(m.sortedDuplicates()) {
		return fmt.Errorf("%d duplicate ids, %d in the slab, %d found by sum; %d addresses", total, d.ids.Len(),
			d.newest.count, len(d.byName))
	}
	return nil
}
