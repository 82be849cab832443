package kv

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"math"
	"slices"
	"sync/atomic"

	"github.com/oncemq/oncemq/internal/storage"
	"github.com/oncemq/oncemq/internal/storage/fsys"
	"github.com/oncemq/oncemq/internal/testkit/mutant"
)

// The cleaner measures time in steps, which are calls of State.Clean, so that the simulator can drive it.
const (
	// flushSteps is how long changes of references may stay unflushed. Only a flushed deletion frees a file.
	flushSteps = 10
	// A census waits until it has earned one credit for each reference that the last one visited. A step earns
	// minCredit, or as much as it takes to allow a census every maxCensusSteps, or every tightCensusSteps. While
	// references are only added, a census can find little to free, and a step earns only fillingCredit.
	fillingCredit    = 5_000
	minCredit        = 100_000
	maxCensusSteps   = 60
	tightCensusSteps = 3
	// maxRemovals is how many files one step removes.
	maxRemovals = 16
)

// cleaner frees value files. It keeps no counts that could drift: a census reads all references in the flushed state,
// and a file is removed only if the census found none to it and none was added since. Only State.Clean uses it.
type cleaner struct {
	state *State
	files fsys.FS // removes files
	mover mover

	step      int
	flushedAt int    // the last step at which nothing was waiting for a flush, or one was seen
	durable   uint64 // the durable index at the last step

	uses    map[uint64]*fileUse // the result of the last census, by file; nil if one is due
	counted uint64              // the last census saw all changes up to this applied index
	cost    int                 // references that it visited
	credit  int
	recount bool // values were moved since

	sizes map[uint64]int64 // of the value files that no longer grow

	liveBytes   atomic.Int64 // of the last census
	unusedBytes atomic.Int64 // of the value files that it covers
}

// fileUse is what a census found of one value file.
type fileUse struct {
	live        int64  // bytes that references cover
	first, last []byte // the lowest and the highest key that refers to it
	since       int    // the step from which live has been the same
}

// Clean does one step of freeing disk space. It removes value files that the state no longer refers to, and moves the
// remaining values of sparse ones into Pebble, at a limited rate. It also starts the compaction of tables that hold
// many deleted keys. With tight set, it acts sooner and tolerates less waste. Call it about once a second, from one
// goroutine, and not during Close. Errors: ErrDisk, ErrCorrupt.
func (s *State) Clean(tight bool) error {
	err := s.compactor.run(s, tight)
	if err == nil {
		err = s.cleaner.run(tight)
	}
	if errors.Is(err, storage.ErrFull) || fsys.IsOutOfFiles(err) {
		return nil // a later step continues
	}
	return err
}

// ReclaimableBytes is how many bytes of the value files and tables hold nothing that is still needed, as of the last
// steps of Clean. The log's active segment does not count.
func (s *State) ReclaimableBytes() int64 {
	return s.cleaner.unusedBytes.Load() + s.compactor.garbage.Load()
}

func (c *cleaner) run(tight bool) error {
	s := c.state
	c.step++
	s.mu.RLock()
	files, changed, released := maps.Clone(s.linker.newest), s.linker.changed, s.linker.released
	delete(files, s.linker.active()) // the log needs it anyway
	s.mu.RUnlock()
	if len(files) == 0 {
		c.liveBytes.Store(0)
		c.unusedBytes.Store(0)
		return nil
	}
	if err := c.flush(changed, tight); err != nil {
		return err
	}
	if c.censusDue(changed, released, tight) {
		if err := c.census(); err != nil {
			return err
		}
	}
	// The census says nothing about a file that got a reference later.
	maps.DeleteFunc(files, func(_, newest uint64) bool { return newest > c.horizon() })
	ids := slices.Sorted(maps.Keys(files))
	c.measure(ids)
	if err := c.removeUnused(ids); err != nil || c.recount {
		return err
	}
	done, err := c.mover.run(c, ids, tight)
	c.recount = done
	return err
}

// measure finds the sizes of the files ids, and adds up their unused bytes.
func (c *cleaner) measure(ids []uint64) {
	sizes, unused := make(map[uint64]int64, len(ids)), int64(0)
	for _, id := range ids {
		size, known := c.sizes[id]
		if !known {
			info, err := c.state.fs.Stat(c.state.values.path(id))
			if err != nil {
				continue // a read or the scrub reports it
			}
			size = info.Size()
		}
		if sizes[id] = size; c.uses[id] != nil {
			size -= c.uses[id].live
		}
		unused += max(0, size)
	}
	c.sizes = sizes
	c.unusedBytes.Store(unused)
}

// horizon is the applied index up to which the last census saw all references.
func (c *cleaner) horizon() uint64 {
	if mutant.On(mutant.NewReferenceIgnored) {
		return math.MaxUint64
	}
	return c.counted
}

// flush flushes the state if changes have waited long enough, and notes the durable index. A flush that has to wait
// for free space is no error, because removing files is then all the more urgent.
func (c *cleaner) flush(changed uint64, tight bool) error {
	durable, err := c.state.DurableIndex()
	if err != nil {
		return err
	}
	if changed <= durable || durable != c.durable {
		c.flushedAt = c.step
	}
	if changed > durable && (tight || c.step-c.flushedAt >= flushSteps) || c.mover.unflushed {
		switch err := c.state.Flush(); {
		case err == nil:
			c.flushedAt, c.mover.unflushed = c.step, false
		case !errors.Is(err, storage.ErrFull):
			return err
		}
		durable, err = c.state.DurableIndex()
	}
	c.durable = durable
	return err
}

// censusDue reports whether a census could find something new, and has been paid for.
func (c *cleaner) censusDue(changed, released uint64, tight bool) bool {
	steps, earned := maxCensusSteps, minCredit
	if tight {
		steps = tightCensusSteps
	} else if released <= c.counted && !c.recount {
		earned = fillingCredit
	}
	c.credit = min(c.cost, c.credit+max(earned, c.cost/steps))
	news := min(changed, c.durable) > c.counted || c.recount && !c.mover.unflushed
	return c.uses == nil || news && c.credit >= c.cost
}

// census finds out how much of each file the flushed state refers to. The durable index was read before, so the census
// sees at least the changes up to it.
func (c *cleaner) census() error {
	uses, cost, live := map[uint64]*fileUse{}, 0, int64(0)
	var use *fileUse
	var file uint64
	err := c.state.eachReference(scan{durable: !mutant.On(mutant.CensusOfMemory)}, func(key []byte, r *reference) bool {
		if use == nil || r.file != file {
			if file, use = r.file, uses[r.file]; use == nil {
				use = &fileUse{first: bytes.Clone(key), since: c.step}
				uses[file] = use
			}
		}
		use.live, use.last = use.live+int64(r.length), append(use.last[:0], key...)
		cost, live = cost+1, live+int64(r.length)
		return true
	})
	if err != nil {
		return err
	}
	for id, use := range uses {
		if old := c.uses[id]; old != nil && old.live == use.live {
			use.since = old.since
		}
	}
	c.uses, c.counted, c.cost, c.credit = uses, c.durable, cost, 0
	c.recount = c.recount && c.mover.unflushed
	c.liveBytes.Store(live)
	return nil
}

// removeUnused removes some of the files ids to which the census found no reference. The directory is not synced: a
// name that comes back after a crash is found unused again.
func (c *cleaner) removeUnused(ids []uint64) error {
	s, removed := c.state, 0
	for _, id := range ids {
		if c.uses[id] != nil {
			continue
		}
		s.mu.Lock()
		unused := s.linker.forget(id, c.horizon())
		s.mu.Unlock()
		if !unused {
			continue
		}
		if removed++; removed > maxRemovals || !s.values.retire(id) {
			break
		}
		path := s.values.path(id)
		if err := c.files.Remove(path); fsys.IsFull(err) {
			break
		} else if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("%w: removing %s: %w; the node has to stop", storage.ErrDisk, path, err)
		}
		s.mu.Lock()
		delete(s.linker.newest, id)
		s.mu.Unlock()
	}
	return nil
}
