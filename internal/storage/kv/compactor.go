package kv

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"github.com/oncemq/oncemq/internal/storage/fsys"
)

const (
	// A sweep starts every sweepSteps calls of State.Clean, or every lowSpaceSweepSteps if disk space is low.
	sweepSteps         = 15
	lowSpaceSweepSteps = 2
	// maxRefusals is how many compactions may fail for lack of space before a sweep gives up.
	maxRefusals = 3
)

// compactor frees the space of deleted keys in Pebble's tables. Pebble compacts only in response to further writes, and
// estimates what a deletion frees from average sizes. A sweep instead measures the live bytes of the spans that have
// changed, and compacts the spans whose tables are much larger than that.
type compactor struct {
	db         *pebble.DB
	tableBytes int64
	spans      spans

	step    int           // calls of run since the last sweep began
	sweep   chan struct{} // closed when the last sweep has ended; nil before the first
	err     error         // the last sweep's error
	ctx     context.Context
	cancel  context.CancelFunc
	garbage atomic.Int64 // bytes of the tables that the last sweep found unused
}

func (c *compactor) open(db *pebble.DB, tableBytes int64) {
	c.db, c.tableBytes = db, tableBytes
	c.ctx, c.cancel = context.WithCancel(context.Background())
}

// run starts a sweep if one is due. It returns the error of the previous one.
func (c *compactor) run(s *State, lowSpace bool) error {
	c.step++
	tooSoon := c.step < lowSpaceSweepSteps || (!lowSpace && c.step < sweepSteps)
	if tooSoon || c.running() {
		return nil
	}
	if c.err != nil {
		return c.err
	}
	c.step = 0
	if tablesSize(c.db) < c.tolerated(0, lowSpace) {
		c.garbage.Store(0)
		return nil
	}
	done := make(chan struct{})
	c.sweep = done
	sweep := func() {
		defer close(done)
		s.mu.Lock()
		err := s.spillAll() // an idle state keeps its last deletions in the buffer
		s.mu.Unlock()
		if err != nil {
			return // Apply reports it
		}
		if err := c.measureAndCompact(lowSpace); err != nil && !fsys.IsOutOfFiles(err) {
			c.err = s.readError(err)
		}
	}
	if s.inApply {
		sweep()
	} else {
		go sweep()
	}
	return nil
}

func (c *compactor) running() bool {
	select {
	case <-c.sweep:
		return false
	default:
		return c.sweep != nil
	}
}

// close ends a sweep, and waits for it. run must not be running.
func (c *compactor) close() {
	if c.sweep != nil {
		c.cancel()
		<-c.sweep
	}
}

// tolerated returns how many unused bytes the tables may hold in addition to live bytes of data.
func (c *compactor) tolerated(live int64, lowSpace bool) int64 {
	if lowSpace {
		return max(c.tableBytes/4, min(live/8, 16*c.tableBytes))
	}
	return max(c.tableBytes, live/2)
}

// measureAndCompact performs one sweep.
func (c *compactor) measureAndCompact(lowSpace bool) error {
	for from := []byte(firstKey); from != nil && c.ctx.Err() == nil; {
		began := time.Now()
		var err error
		if from, err = c.spans.measureNext(c.db, from, c.tableBytes); err != nil {
			return err
		}
		if took := time.Since(began); took > time.Millisecond && !lowSpace {
			time.Sleep(min(2*took, 100*time.Millisecond)) // the first sweep reads the whole state
		}
	}
	live := c.spans.liveBytes()
	c.garbage.Store(max(0, tablesSize(c.db)-live))
	if c.garbage.Load() <= c.tolerated(live, lowSpace) {
		return nil
	}
	wasteful, err := c.wasteful(lowSpace)
	refusals := 0
	for i := 0; i < len(wasteful) && refusals < maxRefusals && c.ctx.Err() == nil; i++ {
		// Pebble reports every other failure to StateOptions.Fatal.
		switch err := c.db.Compact(c.ctx, wasteful[i].from, wasteful[i].to, false); {
		case err == nil:
			c.spans.settle(wasteful[i].from)
		case errors.Is(err, errCompactionTooLarge):
			refusals++
		}
		c.garbage.Store(max(0, tablesSize(c.db)-live))
	}
	return err
}

// wasteful returns the spans that are worth compacting, those with the most unused bytes first.
func (c *compactor) wasteful(lowSpace bool) (found []spanUse, err error) {
	for _, use := range c.spans.unsettled() {
		if c.ctx.Err() != nil {
			return nil, nil
		}
		size, err := c.db.EstimateDiskUsage(use.from, use.to)
		if err != nil {
			return nil, err
		}
		use.unused = int64(size) - use.live
		switch {
		case use.unused <= use.live/16:
			c.spans.settle(use.from)
		case lowSpace || use.unused > use.live/4:
			found = append(found, use)
		}
	}
	slices.SortFunc(found, func(a, b spanUse) int {
		return cmp.Or(cmp.Compare(b.unused, a.unused), bytes.Compare(a.from, b.from))
	})
	return found, nil
}
