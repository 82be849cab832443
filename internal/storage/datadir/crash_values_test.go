package datadir_test

import (
	"encoding/binary"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"

	"github.com/cespare/xxhash/v2"

	"github.com/oncemq/oncemq/internal/storage/kv"
	"github.com/oncemq/oncemq/internal/storage/wal"
	"github.com/oncemq/oncemq/internal/testing/dirtest"
)

// bulkKeys is the number of keys in the simulation whose values stay in the log.
const bulkKeys = 48

// consumes reports whether an entry deletes all or most of the values that stay in the log.
func consumes(e *wal.Entry) bool { return e.Data[1]%8 == 0 }

// bulkChanges makes those changes of an entry whose values are slices of its data.
func bulkChanges(e *wal.Entry, put func(key string, value []byte), remove func(key string)) {
	rng := rand.New(rand.NewPCG(binary.LittleEndian.Uint64(e.Data), 6))
	if consumes(e) {
		for n := rng.Uint64N(2) * 8; n < bulkKeys; n++ {
			remove(string(dirtest.BulkKey(n)))
		}
	}
	for range 1 + rng.IntN(2) {
		put(string(dirtest.BulkKey(rng.Uint64N(bulkKeys))), e.Data[rng.IntN(len(e.Data)):])
	}
}

// queueChanges receives the changes of queueStep. *kv.Batch implements it.
type queueChanges interface {
	kv.Changes
	Joined(complete []byte, pieces []kv.Piece)
}

// queueStep makes the last entry's changes to keys that are used like a queue's, and are therefore stored in
// runs. Each entry inserts its own range of numbers. Some values are joined from the data of this entry and the
// previous one.
func queueStep(entries []wal.Entry, to queueChanges) {
	const perEntry = 11
	e := &entries[len(entries)-1]
	rng, next := rand.New(rand.NewPCG(binary.LittleEndian.Uint64(e.Data), 7)), bulkKeys+uint64(len(entries))*perEntry
	if consumes(e) {
		end := next - rng.Uint64N(2)*5
		split := end - min(rng.Uint64N(100), end-bulkKeys)
		to.DeleteRange(dirtest.BulkKey(bulkKeys), dirtest.BulkKey(split))
		for n := split; n < end; n++ {
			to.Delete(dirtest.BulkKey(n))
		}
	}
	to.Delete(dirtest.BulkKey(bulkKeys + rng.Uint64N(next-bulkKeys)))
	for n := range uint64(perEntry - 1) {
		value := e.Data[rng.IntN(len(e.Data)):]
		to.Insert(dirtest.BulkKey(next+n), value[:min(len(value), 8<<n%80)])
	}
	if len(entries) > 1 && !consumes(e) && rng.IntN(2) == 0 {
		before := &entries[len(entries)-2]
		first, second := before.Data[len(before.Data)/2:], e.Data[:len(e.Data)/2]
		complete := slices.Concat(first, []byte("from nowhere"), second)
		to.Joined(complete, []kv.Piece{
			{Length: len(first), Index: before.Index, Term: before.Term, Offset: len(before.Data) / 2},
			{At: len(complete) - len(second), Length: len(second), Index: e.Index, Term: e.Term},
		})
		to.Insert(dirtest.BulkKey(next+perEntry-1), complete[1:])
	}
}

// hashes is the model's side of queueChanges: the hash of each key's value.
type hashes map[string]uint64

func (h hashes) Put(key, value []byte)    { h[string(key)] = xxhash.Sum64(value) }
func (h hashes) Insert(key, value []byte) { h.Put(key, value) }
func (h hashes) Delete(key []byte)        { delete(h, string(key)) }
func (hashes) Joined([]byte, []kv.Piece)  {}

func (h hashes) DeleteRange(from, to []byte) {
	maps.DeleteFunc(h, func(key string, _ uint64) bool { return key >= string(from) && key < string(to) })
}

// stateOver returns the options of a state that leaves values in log.
func (w *crashSim) stateOver(log *wal.Log) kv.StateOptions {
	opts := w.state
	opts.Layout, opts.Log = dirtest.BulkLayout, log
	return opts
}

// countValueFiles notes that a value file was linked or removed. w.mu is held.
func (w *crashSim) countValueFiles(op string) {
	if verb, name, _ := strings.Cut(op, " "); kv.IsValueFile(name) && (w.doing == "clean" || w.doing == "apply") {
		w.files[verb+" a value file"]++
	}
}

// clean runs three steps of the cleaner. With low disk space, the cleaner flushes and moves values at once.
func (w *crashSim) clean() error {
	w.begin("clean", func(*crashModel) {})
	lowSpace := w.rng.IntN(2) == 0
	for range 3 {
		if err := w.o.S.Clean(lowSpace); err != nil {
			return err
		}
	}
	return w.done(nil)
}

// turnOver fills a segment, consumes its values, cleans it and cuts it. The cleaner also runs at the worst
// moments, when references or their deletions are not flushed yet.
func (w *crashSim) turnOver() error {
	fill := func() error { return w.commit(20_000, false) } // two do not fit into one segment
	consume := func() error { return w.commit(100, true) }
	steps := []func() error{
		fill, fill, w.readAndClean, w.flush, consume, w.readAndClean, w.clean, w.cut,
	}
	for _, step := range steps {
		if err := step(); err != nil {
			return err
		}
	}
	return nil
}

// commit appends an entry of the given size for which consumes returns consume, and applies the whole log.
func (w *crashSim) commit(bytes int, consume bool) error {
	state := w.now.state
	state.Term = max(state.Term, 1)
	e := wal.Entry{Index: w.now.last() + 1, Term: state.Term, Data: make([]byte, bytes)}
	for first := true; first || consumes(&e) != consume; first = false {
		for i := range e.Data {
			e.Data[i] = byte(w.rng.Uint32())
		}
	}
	w.begin("append", func(m *crashModel) {
		m.state = state
		m.grow(e.Index-1, e)
	})
	err := w.done(w.o.L.Append(wal.Append{State: state, Entries: []wal.Entry{e}}))
	for err == nil && w.o.S.AppliedIndex() < e.Index {
		err = w.apply()
	}
	return err
}

// readAndClean compares the running state with the model, which moves the write buffer into Pebble's memtable.
// Then it runs one step of the cleaner.
func (w *crashSim) readAndClean() error {
	if err := w.now.check(&w.o); err != nil {
		return err
	}
	w.begin("clean", func(*crashModel) {})
	return w.done(w.o.S.Clean(false))
}
