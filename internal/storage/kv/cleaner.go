package kv

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"sync/atomic"

	"github.com/oncemq/oncemq/internal/storage"
	"github.com/oncemq/oncemq/internal/storage/fsys"
)

// The cleaner measures time in steps, which are calls of State.Clean, so that the simulator can drive it.
const (
	// flushSteps is how long changes of references may stay unflushed. Only a flushed deletion frees a file.
	flushSteps = 10
	// Reference scans are rate-limited. A scan must wait until the cleaner has earned one credit for each
	// reference that the previous scan visited. A step earns minCredit, or as much as it takes to allow a scan
	// every maxScanSteps (lowSpaceScanSteps if disk space is low). While references are only being added, a
	// scan finds little to free, so a step earns only fillingCredit.
	fillingCredit     = 5_000
	minCredit         = 100_000
	maxScanSteps      = 60
	lowSpaceScanSteps = 3
	// maxRemovals is how many files one step removes.
	maxRemovals = 16
)

// cleaner frees value files. It keeps no reference counts, which could drift. Instead, a reference scan reads
// all references in the flushed state. A file is removed only if the scan found no reference to it, and none
// was added since. Only State.Clean uses the cleaner.
type cleaner struct {
	state *State
	files fsys.FS // used to remove files
	mover mover

	step      int
	flushedAt int    // the last step at which a flush was seen, or none was needed
	durable   uint64 // the durable index at the last step

	uses    map[uint64]*fileUse // the result of the last scan, by file; nil before the first
	scanned uint64              // the last scan saw all changes up to this applied index
	cost    int                 // number of references that the last scan visited
	credit  int
	rescan  bool // values were moved since the last scan

	sizes map[uint64]int64 // sizes of the value files that no longer grow

	liveBytes   atomic.Int64 // referenced bytes, as of the last scan
	unusedBytes atomic.Int64 // unreferenced bytes in the value files that the last scan covers
}

// fileUse is what a reference scan found for one value file.
type fileUse struct {
	live        int64  // referenced bytes
	first, last []byte // the lowest and the highest key that refers to the file
	since       int    // the step since which live has not changed
}

// Clean does one step of freeing disk space. It removes value files that the state no longer refers to, and
// moves the remaining values out of sparse ones, at a limited rate. It also starts the compaction of
// tables that hold many deleted keys. If lowSpace is true, it acts sooner and tolerates less waste.
//
// Call it about once a second, from one goroutine, and not during Close. Its errors are ErrDisk and ErrCorrupt.
func (s *State) Clean(lowSpace bool) error {
	err := s.compactor.run(s, lowSpace)
	if err == nil {
		err = s.cleaner.run(lowSpace)
	}
	if errors.Is(err, storage.ErrFull) || fsys.IsOutOfFiles(err) {
		return nil // a later step continues
	}
	return err
}

// ReclaimableBytes returns the unused bytes in value files and tables, as last measured by Clean. It does not
// count the log's active segment.
func (s *State) ReclaimableBytes() int64 {
	return s.cleaner.unusedBytes.Load() + s.compactor.garbage.Load()
}

func (c *cleaner) run(lowSpace bool) error {
	s := c.state
	c.step++
	s.mu.RLock()
	files := maps.Clone(s.linker.newest)
	changed := s.linker.changed
	released := s.linker.released
	delete(files, s.linker.active()) // the log still needs this file
	s.mu.RUnlock()
	if len(files) == 0 {
		c.liveBytes.Store(0)
		c.unusedBytes.Store(0)
		return nil
	}
	if err := c.flush(changed, lowSpace); err != nil {
		return err
	}
	if c.scanDue(changed, released, lowSpace) {
		if err := c.scanReferences(); err != nil {
			return err
		}
	}
	// Leave out the files that gained a reference after the scan.
	maps.DeleteFunc(files, func(_, newest uint64) bool { return newest > c.scanned })
	ids := slices.Sorted(maps.Keys(files))
	c.measure(ids)
	if err := c.removeUnused(ids); err != nil || c.rescan {
		return err
	}
	done, err := c.mover.run(c, ids, lowSpace)
	c.rescan = done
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
		sizes[id] = size
		if c.uses[id] != nil {
			size -= c.uses[id].live
		}
		unused += max(0, size)
	}
	c.sizes = sizes
	c.unusedBytes.Store(unused)
}

// flush flushes the state if changes have waited long enough, and notes the durable index. A flush that has to wait
// for free space is no error, because removing files is then all the more urgent.
func (c *cleaner) flush(changed uint64, lowSpace bool) error {
	durable, err := c.state.DurableIndex()
	if err != nil {
		return err
	}
	if changed <= durable || durable != c.durable {
		c.flushedAt = c.step
	}
	flushDue := changed > durable && (lowSpace || c.step-c.flushedAt >= flushSteps)
	if flushDue || c.mover.unflushed {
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

// scanDue reports whether a reference scan could find something new, and enough credit has been earned for it.
func (c *cleaner) scanDue(changed, released uint64, lowSpace bool) bool {
	steps, earned := maxScanSteps, minCredit
	if lowSpace {
		steps = lowSpaceScanSteps
	} else if released <= c.scanned && !c.rescan {
		earned = fillingCredit
	}
	c.credit = min(c.cost, c.credit+max(earned, c.cost/steps))
	news := min(changed, c.durable) > c.scanned || (c.rescan && !c.mover.unflushed)
	return c.uses == nil || (news && c.credit >= c.cost)
}

// scanReferences measures how much of each file the flushed state refers to. c.durable was read earlier, so the
// scan sees at least the changes up to that index.
func (c *cleaner) scanReferences() error {
	uses := map[uint64]*fileUse{}
	cost := 0
	live := int64(0)
	var use *fileUse
	var file uint64
	err := c.state.eachReference(scan{durable: true}, func(key []byte, r *reference) bool {
		if use == nil || r.file != file {
			file, use = r.file, uses[r.file]
			if use == nil {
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
	c.uses = uses
	c.scanned = c.durable
	c.cost = cost
	c.credit = 0
	c.rescan = c.rescan && c.mover.unflushed
	c.liveBytes.Store(live)
	c.mover.releaseCopies(c.state)
	return nil
}

// removeUnused removes up to maxRemovals of the files ids to which the scan found no reference. It does not
// sync the directory, because a file that reappears after a crash is simply found unused again.
func (c *cleaner) removeUnused(ids []uint64) error {
	s, removed := c.state, 0
	for _, id := range ids {
		if c.uses[id] != nil {
			continue
		}
		s.mu.Lock()
		unused := s.linker.forget(id, c.scanned)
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
