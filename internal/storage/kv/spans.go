package kv

import (
	"bytes"
	"errors"
	"slices"
	"sort"
	"sync"

	"github.com/cockroachdb/pebble/v2"
)

// All of Pebble's keys lie between these two.
const (
	firstKey = "\x00"
	lastKey  = "\xff\xff\xff"
)

// spans divides Pebble's keys into ranges of about one table each, and knows the live bytes of each. It is kept in
// memory only. The zero value has one span, which has not been measured. It is safe for concurrent use.
type spans struct {
	mu  sync.Mutex
	all []span // ascending; each ends where the next one starts
	// begun counts the batches whose commit has started, and committed those whose commit has finished. The
	// keys that the state was opened with count as the first batch.
	begun, committed uint64
}

// span is a range of keys.
type span struct {
	from    []byte
	live    int64  // bytes of its keys and values when it was measured
	changed uint64 // the last batch that changed it since then, or 0
	settled bool   // compacting it would free nothing
}

// spanUse is the disk use of the keys from <= key < to.
type spanUse struct {
	from, to     []byte
	live, unused int64
}

func (s *spans) lock() {
	s.mu.Lock()
	if s.all == nil {
		s.all = []span{{from: []byte(firstKey), changed: 1}}
		s.begun = 1
		s.committed = 1
	}
}

// find returns the index of the span that contains key. The caller must hold s.mu.
func (s *spans) find(key []byte) int {
	return max(0, sort.Search(len(s.all), func(i int) bool { return bytes.Compare(s.all[i].from, key) > 0 })-1)
}

// end returns the key at which span i ends. The caller must hold s.mu.
func (s *spans) end(i int) []byte {
	if i+1 < len(s.all) {
		return s.all[i+1].from
	}
	return []byte(lastKey)
}

// commit commits a batch, and notes which spans it changes. One goroutine at a time calls it.
func (s *spans) commit(b *pebble.Batch) error {
	s.lock()
	s.begun++
	for r := b.Reader(); ; {
		kind, key, end, ok, _ := r.Next() // Commit reports a malformed batch
		if !ok {
			break
		}
		first := s.find(key)
		last := first
		if kind == pebble.InternalKeyKindRangeDelete {
			last = s.find(end)
		}
		for i := first; i <= last; i++ {
			s.all[i].changed, s.all[i].settled = s.begun, false
		}
	}
	s.mu.Unlock()
	err := b.Commit(pebble.NoSync)
	s.lock()
	defer s.mu.Unlock()
	s.committed = s.begun
	return err
}

// measureNext measures the first changed span at or after from, and splits it after limit live bytes. It returns the
// key to continue with, or nil at the end. One goroutine at a time calls it.
func (s *spans) measureNext(db *pebble.DB, from []byte, limit int64) (next []byte, err error) {
	s.lock()
	i := s.find(from)
	for i < len(s.all) && s.all[i].changed == 0 {
		i++
	}
	if i == len(s.all) {
		s.mu.Unlock()
		return nil, nil
	}
	from = s.all[i].from
	to := s.end(i)
	seen := s.committed
	s.mu.Unlock()
	live, rest, err := liveBytes(db, from, to, limit)
	if err != nil {
		return nil, err
	}
	s.lock()
	defer s.mu.Unlock()
	if rest != nil {
		s.all = slices.Insert(s.all, i+1, span{from: rest, changed: s.all[i].changed})
	}
	if i+1 < len(s.all) {
		next = s.end(i)
	}
	this := &s.all[i]
	this.live = live
	if this.changed <= seen {
		this.changed = 0
	}
	if i > 0 && s.all[i-1].live+live <= limit/2 {
		before := &s.all[i-1]
		before.live = before.live + live
		before.changed = max(before.changed, this.changed)
		before.settled = false
		s.all = slices.Delete(s.all, i, i+1)
	}
	return next, nil
}

// liveBytes adds up the sizes of the keys from <= key < to and their values. If the sum reaches limit, it
// stops, and rest is the first key left out.
func liveBytes(db *pebble.DB, from, to []byte, limit int64) (live int64, rest []byte, err error) {
	it, err := db.NewIter(&pebble.IterOptions{LowerBound: from, UpperBound: to})
	if err != nil {
		return 0, nil, err
	}
	for it.First(); it.Valid() && live < limit; it.Next() {
		live += int64(len(it.Key()) + len(it.Value()))
	}
	if it.Valid() {
		rest = bytes.Clone(it.Key())
	}
	return live, rest, errors.Join(it.Error(), it.Close())
}

// liveBytes returns the sum of the latest measurements.
func (s *spans) liveBytes() (sum int64) {
	s.lock()
	defer s.mu.Unlock()
	for i := range s.all {
		sum += s.all[i].live
	}
	return sum
}

// unsettled returns the spans in which a compaction might free something.
func (s *spans) unsettled() (uses []spanUse) {
	s.lock()
	defer s.mu.Unlock()
	for i := range s.all {
		if !s.all[i].settled {
			uses = append(uses, spanUse{from: s.all[i].from, to: s.end(i), live: s.all[i].live})
		}
	}
	return uses
}

// settle notes that the span that starts at from needs no compaction, unless it has changed since it was measured.
func (s *spans) settle(from []byte) {
	s.lock()
	defer s.mu.Unlock()
	this := &s.all[s.find(from)]
	this.settled = this.changed == 0
}
