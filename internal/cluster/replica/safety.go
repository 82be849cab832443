package replica

import (
	"fmt"
	"slices"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"
)

// With --safety off, a node answers before replication and fsync, so that the demo's checker has losses to
// find. The differences are in this file, or are guarded by raftView.safety or Options.SafetyOff:
//
//   - The log is not synced.
//   - The leader applies an entry, and so answers its clients, as soon as it has proposed it (jobEarly). It
//     does not limit the entries in flight.
//   - Entries are sent to the other nodes only every lazyEvery.
//   - Only the leader serves clients. A follower would answer only after the commit, and so would lose nothing.
//
// A leader that is killed thus loses what it acknowledged in the last lazyEvery, because the next leader never
// got it. A leader that was only paused or cut off may find that the others continued without entries that it
// has applied. It then stops with ErrDiverged. Its state was never flushed, so after a restart it rebuilds the
// state from the cluster's log. No message is dropped or repeated on purpose.

// lazyEvery is how often entries are replicated with safety off.
const lazyEvery = 200 * time.Millisecond

// memTableSafetyOff is large enough to keep an unsafe node's state in memory, because that state must not
// survive a restart.
const memTableSafetyOff = 1 << 30

// earlyEntries tracks the entries that an unsafe leader applies before they are committed.
type earlyEntries struct {
	waiting []*pb.Entry // proposed and not applied yet, because an earlier entry still has to be applied
	first   uint64      // the index of terms[0]
	terms   []uint64    // the terms of the entries that are applied and not yet committed
}

// add queues entries that the leader has proposed. An empty slice means that it has lost leadership, and clears
// the queue.
func (x *earlyEntries) add(entries []*pb.Entry) {
	x.waiting = append(x.waiting, entries...)
	if len(entries) == 0 {
		x.waiting = nil
	}
}

// next removes and returns the entry with index taken+1, and remembers its term for needsApply. It returns nil
// if that entry is not waiting. taken is the last index that the caller has applied or is about to apply.
func (x *earlyEntries) next(taken uint64) *pb.Entry {
	for len(x.waiting) > 0 && x.waiting[0].GetIndex() <= taken {
		x.waiting = x.waiting[1:]
	}
	if len(x.waiting) == 0 || x.waiting[0].GetIndex() != taken+1 {
		return nil
	}
	e := x.waiting[0]
	x.waiting = x.waiting[1:]
	if len(x.terms) == 0 {
		x.first = e.GetIndex()
	}
	x.terms = append(x.terms, e.GetTerm())
	return e
}

// needsApply reports whether a committed entry still has to be applied, given that all entries up to taken have
// been. It returns ErrDiverged if a different entry was applied early at that index.
func (x *earlyEntries) needsApply(taken uint64, e *pb.Entry) (bool, error) {
	index := e.GetIndex()
	if index > taken {
		return true, nil
	}
	if len(x.terms) == 0 || index < x.first {
		return false, nil
	}
	if x.terms[0] != e.GetTerm() {
		return false, fmt.Errorf("%w: entry %d of term %d; start it again", ErrDiverged, index, e.GetTerm())
	}
	x.terms, x.first = x.terms[1:], index+1
	return false, nil
}

// lazySends delays the Raft messages that carry entries.
type lazySends struct {
	held []*pb.Message
	at   time.Duration
}

// filter returns the messages to send now, and keeps the others for a later call.
func (l *lazySends) filter(now time.Duration, sends []*pb.Message) []*pb.Message {
	kept := sends[:0]
	for _, m := range sends {
		// Size exceeds this overhead only if an entry has data. Empty entries are not delayed, because a new
		// leader announces itself with one.
		if m.GetType() == pb.MsgApp && (payload{m}).Size() > 64+16*len(m.Entries) {
			l.held = append(l.held, m)
			continue
		}
		kept = append(kept, m)
	}
	if now < l.at+lazyEvery {
		return kept
	}
	l.at = now
	kept = append(kept, l.held...)
	l.held = slices.Delete(l.held, 0, len(l.held))
	return kept
}
