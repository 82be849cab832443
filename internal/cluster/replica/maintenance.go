package replica

import (
	"errors"
	"math"
	"time"

	"github.com/oncemq/oncemq/internal/cluster/diskspace"
	"github.com/oncemq/oncemq/internal/storage"
)

// The maintenance step runs about once a second, and frees disk space.
//
// The state is stored without a write-ahead log of its own, so after a crash it is replayed from the Raft log.
// The log can therefore be truncated only up to the index that the state has flushed. It also keeps entries
// that other nodes still need. A node that needs truncated entries gets a checkpoint, which is a copy of the
// state (see snapshot.go).

const (
	// flushEntries limits how many entries a node replays after a crash. A limit in bytes is not enough,
	// because a small entry costs nearly as much to apply as a large one.
	flushEntries = 20_000
	// reclaimEvery is the minimum time between two flushes that only serve to free disk space.
	reclaimEvery = 10 * time.Second
	// lowSpaceSegments is how many log segments are kept while disk space is low. A longer log triggers a
	// flush.
	lowSpaceSegments = 2
	// idleAfter is how long appends must stay within one segment before the log counts as idle. An idle log
	// keeps at most one spare segment, and the state is flushed so that older segments can be truncated.
	idleAfter = 30 * time.Second
)

// sizedState is a State that can estimate its size on disk, and the unused bytes in its files.
type sizedState interface {
	SizeBytes() int64
	ReclaimableBytes() int64
}

// SegmentedLog is what a Log may offer in addition, if it keeps spare segments like that of package wal.
type SegmentedLog interface {
	ActiveSegment() uint64
	SetIdle(on bool)
	SetLowDiskSpace(on bool)
}

// maintenance is the state of the maintenance step.
type maintenance struct {
	// smallState is the size, in bytes, of the largest checkpoint that is expected to fit on a full disk.
	smallState int64
	// meter measures the disk. It is nil in a Stepper without one.
	meter *diskspace.Meter

	wasLowSpace bool          // disk space was low at the last step
	segment     uint64        // the log's active segment at the last step
	segmentAt   time.Duration // when that segment was first seen
	wasIdle     bool
}

// maintain is the maintenance step. It creates a checkpoint if a peer needs one, frees the space of consumed
// messages, and asks the append step to truncate the log up to what the state has flushed. Any error stops the
// replica.
func (s *steps) maintain(now time.Duration) error {
	if s.opts.SafetyOff {
		return nil
	}
	s.checkpointFits.Store(s.checkpointHelpsFullNode())
	if err := s.maintainOffers(now); err != nil {
		return err
	}
	lowSpace, idle := s.lowSpace.Load() || s.shedsHistory(), s.logIsIdle(now)
	if (lowSpace && !s.wasLowSpace) || (idle && !s.wasIdle) {
		s.appends.put(appendJob{truncate: s.log.FirstIndex()}) // discards no entries, but removes spare segments
	}
	s.wasLowSpace, s.wasIdle = lowSpace, idle
	if err := s.flushToReclaim(now); err != nil {
		return err
	}
	// Clean before truncating. The state keeps large values in the log's segments, and the log can reuse a
	// segment only after Clean has released it.
	if err := s.state.Clean(lowSpace); err != nil {
		return err
	}
	return s.truncateLog(lowSpace, idle)
}

// maintainOffers creates a checkpoint if one has been requested, and drops one that is no longer useful.
func (s *steps) maintainOffers(now time.Duration) error {
	if s.lowSpace.Load() && s.onlyStandbysLag.Load() {
		// A checkpoint holds on to files and to the log. A standby must not cost the last of the space, so it waits.
		s.offers.forget(s.offers.made.Load())
		return nil
	}
	if err := s.offers.step(now, s.state.AppliedIndex(), s.logger); err != nil {
		return err
	}
	limits := &s.opts.Limits
	syncedByAll := s.syncedByAll.Load()
	applied := s.state.AppliedIndex()
	retained := s.log.SizeBytes() <= limits.RetainBytes || syncedByAll >= s.log.SuffixStart(limits.RetainBytes)
	s.offers.expire(now, limits.OfferFor, syncedByAll, applied, retained)
	if state, ok := s.state.(sizedState); ok && s.offers.sent != nil && s.offers.made.Load() != nil {
		// creating a checkpoint reads the whole state, so drop one only if the state has shrunk a lot
		slack := int64(math.MaxInt64)
		if s.lowSpace.Load() {
			slack = s.smallState
		}
		unusedFor := limits.OfferFor / 2
		if s.checkpointFits.Load() {
			unusedFor = 0 // a full node is waiting, and a new checkpoint of a small state is cheap
		}
		// A checkpoint has whole files, so it also shrinks when the last values are moved out of sparse ones.
		s.offers.dropOutsized(now, unusedFor, state.SizeBytes()+state.ReclaimableBytes(), slack)
		if s.checkpointFits.Load() && now-s.offers.usedAt > limits.OfferFor/4 {
			s.offers.forget(s.offers.made.Load()) // the sizes are estimates, and a slightly smaller one may fit
		}
	}
	return nil
}

// logIsIdle reports whether appends have stayed within one segment for idleAfter. It also tells the log, which
// then keeps fewer spare segments.
func (s *steps) logIsIdle(now time.Duration) bool {
	log, ok := s.log.(SegmentedLog)
	if !ok {
		return false
	}
	if active := log.ActiveSegment(); active != s.segment {
		s.segment, s.segmentAt = active, now
	}
	idle := now-s.segmentAt >= idleAfter
	log.SetIdle(idle)
	return idle
}

// flushToReclaim flushes the state, because deletions free disk space only once they are flushed. It does so
// after a purge or a deletion, periodically while disk space is low, and at every step while the log is waiting
// for space.
func (s *steps) flushToReclaim(now time.Duration) error {
	waiting := s.meter != nil && s.capacity.full.Load()
	due := !waiting && now >= s.reclaimAt && (s.jobEnded.Swap(false) || s.lowSpace.Load() || s.shedsHistory())
	if !waiting && !due {
		return nil
	}
	s.reclaimAt = now + reclaimEvery
	err := s.state.Flush()
	if errors.Is(err, storage.ErrFull) {
		return nil
	}
	// The log is waiting for space, so let it use the space that is left for flushes. The exception is when the
	// other nodes have space. They can then commit a purge without this node, which keeps that space for
	// the checkpoint that lets it catch up.
	if err == nil && waiting && s.peerSpace().needsThisNode() {
		s.meter.Lend()
	}
	return err
}

// truncateLog asks the append step, which owns the log, to truncate it. It also flushes the state if that would
// allow a large log to be truncated, or if a restart would have to replay too many entries.
func (s *steps) truncateLog(lowSpace, idle bool) error {
	applied := s.state.AppliedIndex()
	durable, err := s.state.DurableIndex()
	if err != nil {
		return err
	}
	cut, flushAt := s.neededFrom(lowSpace), s.opts.Limits.LogFlushBytes
	if lowSpace {
		flushAt = min(flushAt, lowSpaceSegments*s.opts.Limits.SegmentBytes)
	}
	if at := min(durable+1, cut); at > s.log.FirstIndex() {
		s.appends.put(appendJob{truncate: at})
	}
	large := s.log.SizeBytes() > flushAt || (idle && durable+1 < s.log.SuffixStart(s.opts.Limits.SegmentBytes))
	freesLog := large && durable+1 < cut
	shortensReplay := applied > durable+flushEntries
	if freesLog || shortensReplay {
		if err := s.state.Flush(); !errors.Is(err, storage.ErrFull) {
			// the next call truncates what this flush makes durable
			return err
		}
	}
	return nil
}

// neededFrom returns the index of the first entry that the log keeps for other nodes.
//
// The log keeps what a lagging node lacks, up to Limits.RetainBytes. A node that lags further gets a
// checkpoint, so that it cannot make the log grow forever. The entries after an offered checkpoint are kept
// too, up to Limits.HoldBytes more, because the checkpoint is useless without them.
func (s *steps) neededFrom(lowSpace bool) uint64 {
	limits := &s.opts.Limits
	syncedByAll := s.syncedByAll.Load()
	size := s.log.SizeBytes()
	cut := syncedByAll
	retain := limits.RetainBytes
	hold := limits.HoldBytes
	if lowSpace {
		retain = min(retain, lowSpaceSegments*limits.SegmentBytes)
	}
	if s.checkpointFits.Load() {
		retain = min(retain, limits.SegmentBytes)
	}
	if size > retain {
		cut = max(cut, s.log.SuffixStart(retain))
	}
	if o := s.offers.made.Load(); o != nil && size <= retain+hold {
		cut = min(cut, max(o.Index+1, syncedByAll))
	}
	return cut
}

// checkpointHelpsFullNode reports whether another node's disk is full while the state is small enough to fit on
// it. To reach a purge that would free its disk, such a node would first have to write all earlier entries, for
// which it has no space. Truncating the log early makes it fetch a checkpoint instead.
func (s *steps) checkpointHelpsFullNode() bool {
	sized, ok := s.state.(sizedState)
	return ok && s.peerSpace().anyIsFull() && sized.SizeBytes() < s.smallState
}
