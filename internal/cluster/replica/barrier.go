package replica

import (
	"encoding/binary"
	"slices"
	"time"
)

// A read barrier is Raft's ReadIndex: the leader checks with a majority that it still leads, and returns its
// commit index, or the index of its last early notice if that is higher (see early_commit.go). A node that has applied
// up to that index has seen everything that was committed before it asked.
//
// A successful barrier also gives the node a lease, which allows it to write deliveries to its clients for a
// short time. A node that is cut off or paused loses its lease before the leader ends its epoch, the period in
// which it may serve clients, and gives its messages to other consumers (see epoch.go).
//
// All times in this file are monotonic, and count from the start of the replica.

const (
	// barrierRetry is how long a node waits for the answer to a read barrier before it sends another. Raft
	// drops the request while there is no leader.
	barrierRetry = 100 * time.Millisecond
	// barrierTimeout is how long a caller waits before it is told that no majority is reachable.
	barrierTimeout = 5 * time.Second
	// leaseLength is how long a node may write deliveries, counted from when it sent a barrier that succeeded
	// (see [3.8] in internal/rules.md).
	leaseLength = time.Second
	// leaseRenew is how often the lease is renewed while the node needs one.
	leaseRenew = 300 * time.Millisecond
)

// barriers tracks this node's read barriers (Raft's ReadIndex requests) and the delivery lease that they renew.
// Waiters share a barrier, but a waiter is never served by a barrier that was sent before it arrived.
type barriers struct {
	// seq is the last barrier's ID. It starts at a random value, so that answers from before a restart cannot
	// match.
	seq     uint64
	waiters []waiter      // waiting for the next barrier to be sent
	sent    []sentBarrier // unanswered barriers, oldest first
	// index is the last answer, and term is the term in which its barrier was sent.
	index, term uint64

	wanted      bool          // the node needs a lease, because it has clients
	wantedSince time.Duration // when the need began, or when the lease was last renewed
	noLeaseYet  bool          // no lease has been granted since the need began
	lease       time.Duration // when the lease expires, or 0 if there has been none
	// leaseIndex is the index that must be applied before the lease may be used. While the lease had lapsed,
	// the cluster may have ended this node's epoch and given its messages to other consumers. The node must
	// apply the log far enough to find that out before it writes another delivery.
	leaseIndex uint64
}

type waiter struct {
	since time.Duration
	done  func(bool)
}

type sentBarrier struct {
	seq     uint64
	at      time.Duration
	waiters []waiter
	term    uint64
	lead    uint64 // 0 if no leader was known, so that Raft has dropped it
	floor   uint64 // the barrierFloor when a leader sent it to itself
}

// Owes reports whether the state has put off work that may still deliver waiting messages to consumers that
// have credit. Later entries continue that work. Call Owes only from the callback of Barrier, which runs on the
// goroutine that owns the state.
func (s *steps) Owes() bool { return s.machine.DispatchPending() }

// wait adds a waiter for the next barrier. The apply step calls done with true once that barrier's index is
// applied, or with false after barrierTimeout.
func (b *barriers) wait(now time.Duration, done func(bool)) {
	b.waiters = append(b.waiters, waiter{now, done})
}

// want records whether the node needs a lease.
func (b *barriers) want(now time.Duration, wanted bool) {
	if wanted && !b.wanted {
		b.wantedSince, b.noLeaseYet = now, now >= b.lease
	}
	b.wanted = wanted
}

// due reports whether a barrier should be sent now. needed asks for one even if nobody waits and the lease is fresh.
// An unanswered barrier is repeated at once if the current leader cannot have seen it.
func (b *barriers) due(v *raftView, needed bool) bool {
	if len(b.sent) > 0 {
		last := &b.sent[len(b.sent)-1]
		unseen := v.lead != 0 && (last.lead != v.lead || last.term != v.term)
		return unseen || v.now >= last.at+barrierRetry
	}
	renews := b.wanted && v.now >= b.lease-leaseLength+leaseRenew
	return needed || len(b.waiters) > 0 || renews
}

// wake returns when the next retry or lease renewal is due, or 0 if none is. An overdue renewal gives at least
// 1, because 0 is taken.
func (b *barriers) wake() time.Duration {
	if len(b.sent) > 0 {
		return b.sent[len(b.sent)-1].at + barrierRetry
	}
	if b.wanted {
		return max(b.lease-leaseLength+leaseRenew, 1)
	}
	return 0
}

// timer fails the waiters that have timed out, and sends a barrier if one is due. l is nil on a follower.
func (b *barriers) timer(v *raftView, l *leader) {
	b.expire(v)
	// An index from an earlier leader may be beyond the end of the new leader's log. Only a new answer can tell.
	doubtful := v.lead != 0 && b.term < v.term && max(b.index, v.lag.known) > v.commit
	if !b.due(v, doubtful) || commitIndexStale(v, l) {
		return
	}
	b.seq++
	sent := sentBarrier{seq: b.seq, at: v.now, waiters: b.waiters, term: v.term, lead: v.lead}
	if l != nil {
		sent.floor = l.early.barrierFloor()
	}
	b.sent = append(b.sent, sent)
	b.waiters = nil
	var ctx [8]byte
	binary.LittleEndian.PutUint64(ctx[:], b.seq)
	if !termIsStuck(l) {
		v.node.ReadIndex(ctx[:])
	}
}

// termIsStuck reports whether a leader has long been unable to commit its first entry, as when the others' disks are
// full. Raft would keep every barrier until then, without limit. They are dropped instead, and their nodes repeat them.
func termIsStuck(l *leader) bool {
	return l != nil && !l.hasCommitted() && l.now-l.electedAt > barrierTimeout
}

// commitIndexStale reports whether this node is the only voter and must not answer a read barrier yet.
//
// After a restart, the commit index comes from the last write to the log, so it can be lower than entries that
// the node has already acknowledged to clients. Raft normally holds a barrier until an entry of the leader's
// own term is committed, but it skips that check for a single voter. The result is also true while l is
// nil, because it is created only after events are handled, and Raft may already lead.
func commitIndexStale(v *raftView, l *leader) bool {
	return v.soleVoter() && (l == nil || !l.hasCommitted())
}

// expire fails the waiters that have waited longer than barrierTimeout, by queueing a job with index 0 for the
// apply step. It also forgets barriers that have no waiters and are too old to give a lease.
func (b *barriers) expire(v *raftView) {
	keep := func(ws []waiter) []waiter {
		n := 0
		for n < len(ws) && v.now-ws[n].since > barrierTimeout {
			n++
		}
		if n > 0 {
			v.out.applies = append(v.out.applies, applyJob{kind: jobBarrier, waiters: ws[:n:n]})
		}
		return ws[n:]
	}
	b.waiters = keep(b.waiters)
	for i := range b.sent {
		b.sent[i].waiters = keep(b.sent[i].waiters)
	}
	for len(b.sent) > 1 && len(b.sent[0].waiters) == 0 && v.now-b.sent[0].at > leaseLength {
		b.sent = b.sent[1:]
	}
}

// answered handles Raft's answer to barrier seq: every entry that was committed when it was sent is at
// or below index. The answer also serves the waiters of all earlier barriers.
//
// The entry at index may be uncommitted, and can be lost with its leader. An idle cluster would then never reach that
// index, so each answer replaces the higher ones before it.
func (b *barriers) answered(v *raftView, l *leader, seq, index uint64) {
	if l != nil {
		l.confirms.heardMajority(v.term, seq)
	}
	if at := slices.IndexFunc(b.sent, func(s sentBarrier) bool { return s.seq == seq }); at >= 0 {
		s := b.sent[at]
		// A heartbeat's commit index stops at the end of this node's log, but this index does not.
		v.lag.answered(max(index, v.commit), b.term < s.term)
		index = max(index, s.floor)
		b.leaseIndex = min(b.leaseIndex, index)
		if s.at >= b.lease {
			b.leaseIndex = index
		}
		b.lease = s.at + leaseLength
		b.wantedSince, b.noLeaseYet = v.now, false
		var waiters []waiter
		for i := range at + 1 {
			waiters = append(waiters, b.sent[i].waiters...)
		}
		if len(waiters) > 0 || index < b.index {
			v.out.applies = append(v.out.applies, applyJob{kind: jobBarrier, index: index, waiters: waiters})
		}
		b.sent = b.sent[at+1:]
		b.index = index
		b.term = s.term
	}
	b.timer(v, l)
}

// usableLease returns when the lease expires, or 0 if the applied index is too low to use it.
func (b *barriers) usableLease(applied uint64) time.Duration {
	if applied < b.leaseIndex {
		return 0
	}
	return b.lease
}

// timeWithoutLease returns how long the node has needed a lease without having one.
func (b *barriers) timeWithoutLease(now time.Duration) time.Duration {
	if !b.wanted || now < b.lease {
		return 0
	}
	return now - max(b.lease, b.wantedSince)
}
