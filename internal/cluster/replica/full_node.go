package replica

import (
	"time"

	pb "go.etcd.io/raft/v3/raftpb"
)

// A node whose disk is full before the others' cannot write the sends that precede a purge in the log. It needs a
// checkpoint, but Raft cannot find that out: all its answers to appends wait behind the write that has no space, and
// the entries in its memory make it look up to date.
//
// So the node says in its capacity report where its log is stuck. The leader offers it a checkpoint without asking
// Raft, and the node compares the offer with its disk. Neither acknowledges anything, so safety is not affected.

// logStuckAfter is how long a write waits for disk space before the log counts as stuck. A shorter wait is not worth a
// checkpoint, whose installation closes the node's clients.
const logStuckAfter = 5 * time.Second

// waitsAt returns the first index that the blocked jobs have yet to write, or 0 if none is blocked. It can be below the
// end of the log, because a new leader replaces uncommitted entries, and may never get as far as they did.
func (a *appender) waitsAt() uint64 {
	if len(a.blocked) == 0 {
		return 0
	}
	index := a.log.LastIndex() + 1
	for _, job := range a.blocked {
		if entries := job.message.GetEntries(); len(entries) > 0 {
			index = min(index, entries[0].GetIndex())
		}
	}
	return index
}

// onLogWaits records the index at which a write to the log is waiting for space, or 0. If the log has become stuck or
// free, the next report is due at once.
func (t *capacityTracker) onLogWaits(now time.Duration, waitsAt uint64) {
	if waitsAt == 0 || !t.logWaits {
		t.logWaitsSince = now
	}
	t.logWaits = waitsAt != 0
	var stuckAt uint64
	if now-t.logWaitsSince >= logStuckAfter {
		stuckAt = waitsAt
	}
	if stuckAt != t.own.stuckAt {
		t.own.stuckAt, t.reportAt = stuckAt, 0
	}
}

// of returns another node's report, or the zero value if there is no recent one.
func (t *capacityTracker) of(now time.Duration, node uint64) capacityReport {
	if report := t.others[node]; now-report.at < capacityStale {
		return report
	}
	return capacityReport{}
}

// offerToStuckNodes offers a checkpoint to each node whose log is stuck, if one can help it.
func (l *leader) offerToStuckNodes() {
	for _, id := range l.others {
		stuckAt := l.capacity.of(l.now, id).stuckAt
		if stuckAt == 0 || stuckAt > l.progress.index {
			continue
		}
		if o := l.storage.offeredPast(stuckAt); o != nil {
			l.out.sends = append(l.out.sends, &pb.Message{
				Type: pb.MsgSnap.Enum(), From: new(l.self), To: new(id), Term: new(l.term), Snapshot: l.storage.snapshotOf(o),
			})
		}
	}
}

// offeredPast returns a checkpoint for a node that has no space for the entry stuckAt, or nil if none is ready yet.
// It also returns nil while the log has that entry and the state is large. Such a checkpoint would hardly fit, and
// would keep the files of consumed messages on this disk.
func (s *steps) offeredPast(stuckAt uint64) *Offer {
	if stuckAt >= s.log.FirstIndex() && !s.checkpointFits.Load() {
		return nil
	}
	return s.offers.atLeast(stuckAt)
}

// MayOutgrow reports whether an append may take extra bytes beyond a segment. While a majority has space, it may not
// go below the log's floor, so that a checkpoint that is larger than its reserve may fit too.
func (s *steps) MayOutgrow(extra int64) bool {
	if !s.peerSpace().needsThisNode() {
		return extra <= s.meter.LogSpace()
	}
	return extra <= s.meter.Available()
}
