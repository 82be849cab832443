package replica

import (
	"errors"
	"math"
	"time"

	"github.com/oncemq/oncemq/internal/storage"
	"github.com/oncemq/oncemq/internal/storage/wal"
	"github.com/oncemq/oncemq/internal/testkit/mutant"
)

const (
	// flushEntries bounds how many entries a node that was killed applies again. Bytes alone don't: a small entry costs
	// nearly as much as a large one.
	flushEntries = 20_000
	// reclaimEvery is how often the state is flushed at most in order to free space.
	reclaimEvery = 10 * time.Second
	// tightSegments is how many segments of the log are kept, and make the state be flushed, if disk space is low.
	tightSegments = 2
	// idleAfter is how long the log must stay in one segment before it gives up all others.
	idleAfter = 30 * time.Second
)

// sizedState is a State that knows about how many bytes it needs on disk.
type sizedState interface{ SizeBytes() int64 }

// keeping is what the keep step remembers.
type keeping struct {
	// smallState is the size of a checkpoint that a node with a full disk still has space for.
	smallState int64
	// lend lets the log take space from below its floor; nil if it has none.
	lend func()

	wasTight  bool          // disk space was low at the last step
	segment   uint64        // the log's active segment at the last step
	segmentAt time.Duration // when it was first seen
	wasIdle   bool
}

// keep is the keep step. It makes a checkpoint if a peer needs one, frees the space of consumed messages, and has the
// log cut below what the state has flushed. An error is final.
func (s *steps) keep(now time.Duration) error {
	if s.opts.SafetyOff {
		return nil
	}
	if err := s.keepOffers(now); err != nil {
		return err
	}
	tight, idle := s.tight.Load(), s.logIsIdle(now)
	if tight && !s.wasTight || idle && !s.wasIdle {
		s.appends.put(appendJob{cut: s.log.FirstIndex()}) // removes spare segments
	}
	s.wasTight, s.wasIdle = tight, idle
	if err := s.flushToReclaim(now); err != nil {
		return err
	}
	// This comes before the cut, because the log can reuse only segments that the state has let go of.
	if err := s.state.Clean(tight); err != nil {
		return err
	}
	return s.cutLog(tight, idle)
}

// keepOffers makes a checkpoint that is wanted, and drops one that is of no more use.
func (s *steps) keepOffers(now time.Duration) error {
	if err := s.offers.step(now, s.state.AppliedIndex(), s.logger); err != nil {
		return err
	}
	limits, everyone, applied := &s.opts.Limits, s.everyone.Load(), s.state.AppliedIndex()
	retained := s.log.SizeBytes() <= limits.RetainBytes || everyone >= s.log.Suffix(limits.RetainBytes)
	s.offers.expire(now, limits.OfferFor, everyone, applied, retained)
	if state, ok := s.state.(sizedState); ok && s.offers.sent != nil && s.offers.made.Load() != nil {
		slack := int64(math.MaxInt64) // making a checkpoint reads the whole state
		if s.tight.Load() {
			slack = s.smallState
		}
		s.offers.dropOutsized(now, limits.OfferFor/2, state.SizeBytes(), slack)
	}
	return nil
}

// logIsIdle reports whether the log has stayed in one segment for idleAfter, and tells the log.
func (s *steps) logIsIdle(now time.Duration) bool {
	log, ok := s.log.(*wal.Log)
	if !ok {
		return false
	}
	if active := log.ActiveSegment(); active != s.segment {
		s.segment, s.segmentAt = active, now
	}
	idle := now-s.segmentAt >= idleAfter
	log.Idle(idle)
	return idle
}

// flushToReclaim flushes the state after a purge or a deletion, while disk space is low, and at every step while the
// log is waiting for space. Only flushed deletions free any.
func (s *steps) flushToReclaim(now time.Duration) error {
	waiting := s.lend != nil && s.room.full.Load()
	if !waiting && (now < s.reclaimAt || !s.jobEnded.Swap(false) && !s.tight.Load()) {
		return nil
	}
	s.reclaimAt = now + reclaimEvery
	err := s.state.Flush()
	if errors.Is(err, storage.ErrFull) {
		return nil
	}
	// If the others can commit a purge without this node, it keeps its last space for the checkpoint after that.
	if err == nil && waiting && othersRoom(s.room.others.Load()) != othersHaveRoom {
		s.lend()
	}
	return err
}

// cutLog has the log cut, and flushes the state if only that keeps a large log from being cut, or a restart short.
func (s *steps) cutLog(tight, idle bool) error {
	applied := s.state.AppliedIndex()
	durable, err := s.state.DurableIndex()
	if err != nil {
		return err
	}
	if mutant.On(mutant.MemoryCut) {
		durable = applied
	}
	cut, flushAt := s.neededFrom(tight), s.opts.Limits.LogFlushBytes
	if tight {
		flushAt = min(flushAt, tightSegments*s.opts.Limits.SegmentBytes)
	}
	if at := min(durable+1, cut); at > s.log.FirstIndex() {
		s.appends.put(appendJob{cut: at})
	}
	large := s.log.SizeBytes() > flushAt || idle && durable+1 < s.log.Suffix(s.opts.Limits.SegmentBytes)
	if large && durable+1 < cut || applied > durable+flushEntries {
		if err := s.state.Flush(); !errors.Is(err, storage.ErrFull) { // the next step cuts
			return err
		}
	}
	return nil
}

// neededFrom returns the first entry that the log keeps for other nodes.
//
// What a lagging node lacks stays, up to Limits.RetainBytes. Beyond that it gets a checkpoint, so that the slowest node
// does not hold the log for ever. The entries after an offered checkpoint stay too, up to Limits.HoldBytes more,
// because it is of no use without them.
func (s *steps) neededFrom(tight bool) uint64 {
	limits, everyone, size := &s.opts.Limits, s.everyone.Load(), s.log.SizeBytes()
	cut, retain, hold := everyone, limits.RetainBytes, limits.HoldBytes
	if tight {
		retain = min(retain, tightSegments*limits.SegmentBytes)
	}
	if s.checkpointHelpsFullNode() {
		retain = min(retain, limits.SegmentBytes)
	}
	if size > retain {
		cut = max(cut, s.log.Suffix(retain))
	}
	if o := s.offers.made.Load(); o != nil && size <= retain+hold {
		cut = min(cut, max(o.Index+1, everyone))
	}
	return cut
}

// checkpointHelpsFullNode reports that another node's disk is full, and that the state is small enough for it. Such a
// node cannot write the sends that precede the purge in the log, but it can skip them.
func (s *steps) checkpointHelpsFullNode() bool {
	sized, ok := s.state.(sizedState)
	return ok && othersRoom(s.room.others.Load()) == otherIsFull && sized.SizeBytes() < s.smallState
}
