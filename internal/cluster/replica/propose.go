package replica

import (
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
	// expectedPause is how long repeated reports of the same gap are ignored. Records of the previous stream
	// are still passing through the log, and each of them reports the gap again.
	expectedPause = 100 * time.Millisecond
)

// sender tracks the stream of records from this node to the leader. A stream is one pass over the unapplied
// records, in order. The sender starts a new one, from the oldest unapplied record, for each new leader and
// whenever a record may have been lost (see [1.1] in docs/internals/rules.md).
type sender struct {
	stream  uint64 // the current stream's ID, which rises with every new stream
	rewound bool   // the next send starts a new stream

	oldest     uint64 // the number of the oldest unapplied record at the last check
	since      time.Duration
	expectedN  uint64
	expectedAt time.Duration
	scratch    []command.Record
}

// restart makes the next send start a new stream at the oldest unapplied record.
func (s *sender) restart(now time.Duration) { s.rewound, s.since = true, now }

// expected handles the state's report that it found a gap and expects record n. It starts a new stream, unless
// the same gap has just been reported.
func (s *sender) expected(now time.Duration, n uint64) {
	if n == s.expectedN && now < s.expectedAt+expectedPause {
		return
	}
	s.expectedN, s.expectedAt = n, now
	s.restart(now)
}

// progress restarts the stuckAfter timer when any entry is applied, so that a slow log is not mistaken for a
// lost record.
func (s *sender) progress(now time.Duration) { s.since = now }

// sendRecords forwards the unsent records of the proposal queue to the leader.
func (c *consensus) sendRecords() {
	s := &c.sender
	if c.lead == 0 || !c.isLeader() && !c.failover.up[c.lead] || c.transferring() {
		return
	}
	if oldest := c.proposals.oldest(); oldest == 0 || oldest != s.oldest {
		s.oldest, s.since = oldest, c.now
	} else if c.now-s.since > stuckAfter {
		c.logger.Warn("records are stuck; sending them again", "event", "raft.stuck", "oldest", oldest, "leader", c.lead)
		s.restart(c.now)
	}
	if s.rewound {
		s.rewound = false
		s.stream++
		c.proposals.rewind()
	}
	if c.isLeader() {
		c.packOwnRecords()
		return
	}
	for {
		s.scratch = c.proposals.take(s.scratch[:0], command.NodeID(c.self), recordsBytes)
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
		c.out.records = append(c.out.records, outRecords{
			to: c.lead, epoch: s.scratch[0].Epoch, first: s.scratch[0].Number,
			records: peer.Records{Term: c.term, Stream: s.stream, Data: data},
		})
	}
}

// packOwnRecords moves the leader's own records straight from its proposal queue to the packer, which builds
// the entries.
func (c *consensus) packOwnRecords() {
	own := c.packer.streams[c.self]
	if own.id != c.sender.stream {
		own.id, own.records = c.sender.stream, nil
	}
	if len(own.records) > 0 && c.packer.waiting(c.limits.EntryBytes) >= c.limits.EntryBytes {
		return // the next entry is full, so the rest stays in the proposal queue
	}
	c.sender.scratch = c.proposals.take(c.sender.scratch[:0], command.NodeID(c.self), c.limits.EntryBytes)
	for i := range c.sender.scratch {
		own.records = append(own.records, queuedRecord{record: c.sender.scratch[i]})
	}
}

// onRecords queues a peer's records if this node leads the term that they were sent for. Otherwise it drops
// them, and the peer resends them once it knows the new leader.
func (c *consensus) onRecords(e *event) {
	c.notices.markEager(e.from, c.now)
	if !c.isLeader() || e.term != c.term {
		return
	}
	if err := c.packer.receive(e.from, e.stream, e.data); err != nil {
		c.logger.Error("bad records from a peer", "event", "cluster.peer", "peer", e.from, "error", err)
	}
}
