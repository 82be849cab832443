package replica

import (
	"cmp"
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/cluster/peer"
)

// Every node forwards its clients' commands to the leader as records, which are numbered batches (see
// proposals.go). The state applies a node's records only in unbroken sequence. It ignores a repeat, and answers
// a gap with the number that it expects.

const (
	// recordsBytes is roughly the maximum size of one frame of records.
	recordsBytes = 128 << 10
	// stuckAfter is how long the oldest record may stay unapplied, while no other entry is applied either,
	// before all records are resent. Resending is harmless, whatever caused the loss.
	stuckAfter = time.Second
	// overtakenAfter is the same limit while other entries are applied. It is longer, because the record is then more
	// likely to wait in a slow log than to be lost.
	overtakenAfter = 3 * time.Second
	// expectedPause is how long repeated reports of the same gap are ignored. Records of the previous stream
	// are still passing through the log, and each of them reports the gap again.
	expectedPause = 100 * time.Millisecond
	// deferFor is how long records that no client waits for are kept back, to share the entry of the next record.
	deferFor = 100 * time.Millisecond
)

// sender tracks the stream of records from this node to the leader. A stream is one pass over the unapplied
// records, in order. The sender starts a new one, from the oldest unapplied record, in each new term and
// whenever a record may have been lost (see [1.1] in internal/rules.md).
type sender struct {
	proposals *proposalQueue

	stream  uint64 // the current stream's ID, which rises with every new stream
	rewound bool   // the next send starts a new stream
	// The stream is for this leader and term. A leader drops the records that were sent for an earlier term, even if
	// that was its own.
	lead, term uint64

	oldest     uint64        // the number of the oldest unapplied record at the last check
	since      time.Duration // when that record became the oldest, or was last resent
	appliedAt  time.Duration // when this node last applied an entry
	expectedN  uint64
	expectedAt time.Duration
	scratch    []command.Record
	// deferredUntil is when the records that are kept back must be sent, or 0 if there are none.
	deferredUntil time.Duration
}

// restart makes the next send start a new stream at the oldest unapplied record.
func (s *sender) restart(now time.Duration) { s.rewound, s.since = true, now }

// expected handles the state's report that it found a gap and expects record n. It starts a new stream, unless
// the same gap has just been reported. A record that the state has postponed did arrive, so that report is never stale.
func (s *sender) expected(now time.Duration, n uint64, postponed bool) {
	if !postponed && n == s.expectedN && now < s.expectedAt+expectedPause {
		return
	}
	s.expectedN, s.expectedAt = n, now
	s.restart(now)
}

// stuck reports whether the oldest record that was sent has been unapplied for too long.
func (s *sender) stuck(now time.Duration) bool {
	if oldest := s.proposals.oldest(); oldest == 0 || oldest != s.oldest {
		s.oldest, s.since = oldest, now
	}
	idle := now-max(s.since, s.appliedAt) > stuckAfter
	return idle || now-s.since > overtakenAfter
}

// defers reports whether the unsent records should wait for another one.
func (s *sender) defers(now time.Duration) bool {
	if s.proposals.mayWait() {
		s.deferredUntil = cmp.Or(s.deferredUntil, now+deferFor)
		if now < s.deferredUntil {
			return true
		}
	}
	s.deferredUntil = 0
	return false
}

// sendRecords forwards the unsent records of the proposal queue to the leader. l is nil on a follower.
func (s *sender) sendRecords(v *raftView, l *leader) {
	if s.lead != v.lead || s.term != v.term {
		s.lead, s.term = v.lead, v.term
		s.restart(v.now)
	}
	if v.lead == 0 || (l == nil && !v.connected[v.lead]) || l.transferring() {
		s.deferredUntil = 0
		return
	}
	s.proposals.finishTiming(v.now)
	if s.stuck(v.now) {
		v.logger.Warn("records are stuck; sending them again", "event", "raft.stuck", "oldest", s.oldest, "leader", v.lead)
		s.restart(v.now)
	}
	if s.rewound {
		s.rewound = false
		s.stream++
		s.proposals.rewind()
	}
	if s.defers(v.now) {
		return
	}
	s.proposals.startTiming(v.now)
	if l != nil {
		s.packOwnRecords(l)
		return
	}
	for {
		s.scratch = s.proposals.take(s.scratch[:0], command.NodeID(v.self), recordsBytes)
		if len(s.scratch) == 0 {
			return
		}
		size := 0
		for i := range s.scratch {
			size += len(s.scratch[i].Body) + 24
		}
		data := make([]byte, 0, size)
		for i := range s.scratch {
			data = command.AppendRecord(data, s.scratch[i])
		}
		v.out.records = append(v.out.records, outRecords{
			to: v.lead, epoch: s.scratch[0].Epoch, first: s.scratch[0].Number,
			records: peer.Records{Term: v.term, Stream: s.stream, Data: data},
		})
	}
}

// packOwnRecords moves the leader's own records straight from its proposal queue to the packer, which builds
// the entries.
func (s *sender) packOwnRecords(l *leader) {
	l.packer.isShared = s.proposals.isShared()
	own := l.packer.streams[l.self]
	if own.id != s.stream {
		own.id, own.records = s.stream, nil
	}
	if len(own.records) > 0 && l.packer.waiting(l.limits.EntryBytes) >= l.limits.EntryBytes {
		return // the next entry is full, so the rest stays in the proposal queue
	}
	s.scratch = s.proposals.take(s.scratch[:0], command.NodeID(l.self), l.limits.EntryBytes)
	for i := range s.scratch {
		own.records = append(own.records, queuedRecord{record: s.scratch[i]})
	}
}
