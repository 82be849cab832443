package sim

import (
	"hash/crc32"

	"github.com/oncemq/oncemq/internal/cluster/replica"
	"github.com/oncemq/oncemq/internal/storage/wal"
)

// stored identifies a log entry by its term, checksum and type.
type stored struct {
	term uint64
	sum  uint32
	kind uint8
}

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

func storedEntry(e *wal.Entry) stored {
	return stored{e.Term, crc32.Update(uint32(e.Type), castagnoli, e.Data), e.Type}
}

// durableLog records the entries that a node's log has reported as durable. The node may acknowledge them to a
// leader, so its disk must keep them (K9).
type durableLog struct {
	entries []stored // from index 1
	term    uint64   // the highest term that was stored
	batch   uint64   // the first index of the last append
	// keptTerm is the term that the disk must have. It is below term after a lying disk has lost that.
	keptTerm uint64
}

// has reports whether e was reported as durable at index.
func (l *durableLog) has(index uint64, e stored) bool {
	return index <= uint64(len(l.entries)) && l.entries[index-1] == e
}

// drop removes the entries after last.
func (l *durableLog) drop(last uint64) {
	if last < uint64(len(l.entries)) {
		l.entries = l.entries[:last]
	}
}

// watchedLog wraps a node's log, and records each append in the node's durableLog.
type watchedLog struct {
	replica.Log
	n *node
}

// Append implements replica.Log.
func (l *watchedLog) Append(a wal.Append) error {
	err := l.Log.Append(a)
	durable := &l.n.durable
	if len(a.Entries) > 0 {
		durable.drop(a.Entries[0].Index - 1) // if the append failed, the entries from here on are unknown
	}
	if err != nil {
		return err
	}
	durable.term = max(durable.term, a.State.Term)
	durable.keptTerm = max(durable.keptTerm, a.State.Term)
	if len(a.Entries) > 0 {
		durable.batch = a.Entries[0].Index
		l.n.w.store(l.n, a.Entries)
	}
	return nil
}

// store records entries that extend a node's log. It checks that all nodes have the same entry for an index and
// term.
func (w *cluster) store(n *node, entries []wal.Entry) {
	for i := range entries {
		e := &entries[i]
		if e.Index != uint64(len(n.durable.entries))+1 {
			w.fail("K9", "n%d stores entry %d behind %d", n.id, e.Index, len(n.durable.entries))
			return
		}
		w.clocks.stored(e)
		is := storedEntry(e)
		n.durable.entries = append(n.durable.entries, is)
		for uint64(len(w.entries)) < e.Index {
			w.entries = append(w.entries, nil)
		}
		at, known := &w.entries[e.Index-1], false
		for _, other := range *at {
			if other.term == is.term {
				known = true
				if other != is {
					w.fail("K9", "entry %d of term %d differs between n%d and another node", e.Index, e.Term, n.id)
				}
			}
		}
		if !known {
			*at = append(*at, is)
		}
	}
}

// noteCommitted records the entries that a node has applied. It checks that a majority reported each as durable
// first (K9).
func (w *cluster) noteCommitted(n *node, applied uint64) {
	for index := uint64(len(w.committed)) + 1; index <= min(applied, uint64(len(n.durable.entries))); index++ {
		if n.durable.entries[index-1].kind == confChange {
			w.noteConfiguration(n, index)
		}
	}
	for index := uint64(len(w.committed)) + 1; index <= applied; index++ {
		if index > uint64(len(n.durable.entries)) {
			w.fail("K9", "n%d has applied entry %d, and has %d of them on disk", n.id, index, len(n.durable.entries))
			return
		}
		is := n.durable.entries[index-1]
		w.committed = append(w.committed, is)
		if !w.safe(index, is) {
			w.fail("K9", "n%d has applied entry %d, which is on the disks of %d of %d nodes, and the voters are %v",
				n.id, index, w.holders(index, is), len(w.nodes), w.electorates())
		}
	}
}

// holders counts the nodes that have reported an entry as durable.
func (w *cluster) holders(index uint64, is stored) (n int) {
	for _, other := range w.nodes {
		if other.durable.has(index, is) {
			n++
		}
	}
	return n
}

// checkDisk inspects a node's disk after a crash (K9). The disk must have every entry that was reported as
// durable, and its log must not be truncated beyond the flushed state. A majority of disks must still have each
// committed entry. mayLose is set if an injected fault allows this disk to lose durable data.
func (w *cluster) checkDisk(n *node, mayLose bool) {
	image, err := n.disk.Image()
	if err != nil {
		if mayLose {
			n.lostData = true
		}
		if !mayLose || !isCorruption(err) {
			w.fail("K9", "n%d's disk: %v", n.id, err)
		}
		return
	}
	if applied := n.disk.durable(); applied < image.base {
		w.fail("K9", "n%d's log begins behind entry %d, its state has %d", n.id, image.base, applied)
	}
	if at, ok := n.durable.missing(&image); ok {
		if !mayLose {
			w.fail("K9", "n%d called entry %d durable, and its disk doesn't have it (%d to %d)",
				n.id, at, image.base+1, image.last())
		}
		n.durable.drop(at - 1)
		n.lostData = mayLose
	}
	if image.state.Term < n.durable.keptTerm {
		if !mayLose {
			w.fail("K9", "n%d stored term %d, and its disk has %d", n.id, n.durable.keptTerm, image.state.Term)
		}
		n.durable.keptTerm = image.state.Term
	}
	w.count("disk checked")
	w.checkHolders(n)
}

// checkHolders checks that a majority of disks has each committed entry (K9).
func (w *cluster) checkHolders(n *node) {
	for i, is := range w.committed {
		if !w.safe(uint64(i)+1, is) {
			w.fail("K9", "entry %d was committed, and too few disks have it after n%d's end", i+1, n.id)
			return
		}
	}
}

// missing returns the first durable entry that the image lacks.
func (l *durableLog) missing(image *logImage) (index uint64, ok bool) {
	for i := image.base; i < uint64(len(l.entries)); i++ {
		if i >= image.last() || storedEntry(&image.entries[i-image.base]) != l.entries[i] {
			return i + 1, true
		}
	}
	return 0, false
}

// opened checks the log that a starting node finds against its durableLog, and records any further entries in
// it.
func (w *cluster) opened(n *node, log replica.Log) error {
	first, last := log.FirstIndex(), log.LastIndex()
	if have := uint64(len(n.durable.entries)); last < have {
		if n.flipped && last+1 >= n.durable.batch {
			w.count("last batch damaged") // no later batch proves that this one was synced
			n.lostData = true
		} else {
			w.fail("K9", "n%d starts with %d entries, it called %d durable", n.id, last, have)
		}
		n.durable.drop(last)
	}
	if last < first {
		return nil
	}
	entries, err := log.Entries(nil, first, last+1, 0)
	if err != nil {
		return err
	}
	for i := range entries {
		e := &entries[i]
		switch {
		case e.Index > uint64(len(n.durable.entries)) || storedEntry(e) == n.durable.entries[e.Index-1]:
		case n.flipped && e.Index >= n.durable.batch:
			n.lostData = true // the entries that the last batch overwrote are back
			n.durable.drop(e.Index - 1)
		default:
			w.fail("K9", "n%d starts with another entry %d than it stored", n.id, e.Index)
		}
	}
	if more := uint64(len(n.durable.entries)) + 1; more <= last && more >= first {
		w.store(n, entries[more-first:])
	}
	return nil
}

// caughtUp reports whether all other nodes have every committed entry, and a term at least as high as that of
// but. Only then may but return after losing data. Earlier, it and a lagging node could elect a leader that
// lacks a committed entry (faults.md, "A known limit").
func (w *cluster) caughtUp(but *node) bool {
	for _, n := range w.nodes {
		if n == but || n.gone {
			continue
		}
		last := len(w.committed)
		if len(n.durable.entries) < last || n.durable.term < but.durable.term ||
			last > 0 && n.durable.entries[last-1] != w.committed[last-1] {
			return false
		}
	}
	return true
}
