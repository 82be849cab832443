package replica

import (
	"crypto/rand"
	"slices"
	"sync"
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/buffer"
	"github.com/oncemq/oncemq/internal/cluster/fairqueue"
)

// A record is a numbered batch of commands from one node, and its body is the encoded commands. The numbers
// restart with each epoch, which is one period in which the node may serve clients (see epoch.go). The state
// applies only the next number in a node's sequence and ignores repeats, so the node can always resend a record
// safely.
//
// A body above command.MaxPartBytes is split into parts, each of which is a record of its own.

// proposalQueue holds the records that this node has proposed in its current epoch and has not applied yet. It
// numbers them without gaps, and keeps each until it is applied, so that it can be resent if Raft drops it
// [1.1]. Connections add records, the Raft step sends them to the leader, and the apply step removes them.
type proposalQueue struct {
	random func([]byte) // fills a slice with random bytes

	mu sync.Mutex // guards all fields below

	epoch    command.Epoch // 0 while the node has no epoch
	nonce    [16]byte      // random; identifies this node's request for an epoch (NodeUp) in the log
	stopping bool          // the node is stopping and accepts no more proposals

	// pending holds the unapplied records. Invariant: pending[i].number == pending[0].number+i, and next is one
	// more than the last record's number.
	pending []pendingRecord
	next    uint64
	// unsent is the number of the next record to send to the leader.
	unsent uint64
	// bytes is the total size of the bodies in pending and in the scheduler.
	bytes int
	// sinceApplied counts the bodies that were proposed since a record was last applied.
	sinceApplied int

	scheduler scheduler
	timed     timedRecord
	// rivals has the bytes of each other node that have been applied since the timed record entered the log.
	rivals map[command.NodeID]int
}

// pendingRecord is a record, or a body that waits to become one or several.
type pendingRecord struct {
	number uint64
	body   []byte
	cost   int         // how much proposalQueue.bytes falls when the record is applied
	done   func(error) // may be nil

	flow    *flow // may be nil
	hadTurn bool
	takes   int // how often take has returned it
}

func (r *pendingRecord) large() bool { return len(r.body) > command.MaxPartBytes }

// timedRecord is the record whose time in the log is being measured.
type timedRecord struct {
	number uint64 // 0 if there is none
	since  time.Duration
	load   fairqueue.Load
}

// newProposalQueue returns an empty queue that takes its nonces from random.
func newProposalQueue(random func([]byte)) *proposalQueue {
	q := &proposalQueue{random: random, rivals: map[command.NodeID]int{}}
	random(q.nonce[:])
	return q
}

// cryptoRandom is the source of random bytes outside the simulator.
func cryptoRandom(b []byte) { rand.Read(b) }

// propose queues a record body. It returns false if the node has no epoch or is stopping. Otherwise done, which
// may be nil, is called when the body has been applied or the epoch has ended.
func (q *proposalQueue) propose(body []byte, done func(error)) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.epoch == 0 || q.stopping {
		return false
	}
	q.bytes += len(body)
	q.sinceApplied++
	record := pendingRecord{body: body, cost: len(body), done: done}
	if q.scheduler.add(&record) {
		q.push(record)
	}
	q.feed()
	return true
}

// push gives p the next number and adds it to q.pending.
func (q *proposalQueue) push(p pendingRecord) {
	p.number = q.next
	q.next++
	q.pending = append(q.pending, p)
}

// feed takes the records that the scheduler releases.
func (q *proposalQueue) feed() {
	for r, ok := q.scheduler.next(); ok; r, ok = q.scheduler.next() {
		q.push(r)
	}
}

// startTiming begins to time the newest unsent record, unless another is being timed.
func (q *proposalQueue) startTiming(now time.Duration) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.timed.number == 0 && len(q.pending) > 0 && q.unsent < q.next {
		q.timed = timedRecord{q.next - 1, now, q.scheduler.busy}
		q.timed.load.Alone = q.scheduler.busy.Bytes == 0 && deferrable(q.pending[:len(q.pending)-1])
		clear(q.rivals)
	}
}

// finishTiming gives the timed record's time to the scheduler's window, if that record has been applied.
func (q *proposalQueue) finishTiming(now time.Duration) {
	q.mu.Lock()
	defer q.mu.Unlock()
	unapplied := len(q.pending) > 0 && q.pending[0].number <= q.timed.number
	if q.timed.number == 0 || unapplied {
		return
	}
	if q.next > q.timed.number+1 {
		q.timed.load.Alone = false
	}
	q.scheduler.window.Observe(now-q.timed.since, q.timed.load)
	q.timed = timedRecord{}
	q.feed()
}

// countRivals notes the records in an entry that are not those of the node self.
func (q *proposalQueue) countRivals(self command.NodeID, entry []byte) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.timed.number == 0 {
		return
	}
	_, rest, err := command.DecodeEntry(entry) // applying the entry reports any error
	for err == nil && len(rest) > 0 {
		var r command.Record
		r, rest, err = command.DecodeRecord(rest)
		if r.Node != self {
			q.rivals[r.Node] += len(r.Body)
			q.timed.load.Rival = max(q.timed.load.Rival, q.rivals[r.Node])
		}
	}
}

// applied removes the records up to and including number, and calls their callbacks.
func (q *proposalQueue) applied(epoch command.Epoch, number uint64) {
	q.mu.Lock()
	if epoch != q.epoch {
		q.mu.Unlock()
		return
	}
	n := 0
	for n < len(q.pending) && q.pending[n].number <= number {
		p := &q.pending[n]
		q.bytes -= p.cost
		q.scheduler.applied(p)
		q.sinceApplied = 0
		n++
	}
	gone := q.pending[:n]
	q.pending = q.pending[n:]
	q.unsent = max(q.unsent, number+1)
	q.feed()
	q.mu.Unlock()
	for i := range gone {
		if gone[i].done != nil {
			gone[i].done(nil)
		}
		if gone[i].takes == 1 { // after a resend, the Raft step may still hold the body
			buffer.Put(gone[i].body)
		}
		gone[i] = pendingRecord{}
	}
}

// share notes that the log has answered another node's client, which waits behind this node's records too.
func (q *proposalQueue) share() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.scheduler.window.Share(0)
}

// isShared reports whether any client but those of this node's floods has recently waited for the log.
func (q *proposalQueue) isShared() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.scheduler.window.IsShared()
}

// rewind restarts sending at the oldest unapplied record.
func (q *proposalQueue) rewind() {
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.pending) > 0 {
		q.unsent = q.pending[0].number
	}
}

// mayWait reports whether there are unsent records, and all of them are deferrable.
func (q *proposalQueue) mayWait() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.pending) == 0 || q.unsent == q.next || q.stopping {
		return false
	}
	return deferrable(q.pending[q.unsent-q.pending[0].number:])
}

// deferrable reports whether no client waits for any of the records, because they only let the state forget results.
func deferrable(records []pendingRecord) bool {
	return !slices.ContainsFunc(records, func(p pendingRecord) bool {
		// A record that has had a turn takes up room in the scheduler's window, for which others may wait.
		return p.hadTurn || !command.BodyHasOnly(p.body, command.KindForget)
	})
}

// take appends unsent records to dst until they reach limit bytes, and marks them as sent. The last record may
// exceed the limit.
func (q *proposalQueue) take(dst []command.Record, node command.NodeID, limit int) []command.Record {
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.pending) == 0 {
		return dst
	}
	for i := int(q.unsent - q.pending[0].number); i < len(q.pending) && limit > 0; i++ {
		p := &q.pending[i]
		dst = append(dst, command.Record{Node: node, Epoch: q.epoch, Number: p.number, Body: p.body})
		p.takes++
		limit -= len(p.body)
		q.unsent = p.number + 1
	}
	return dst
}

// markUnsent undoes take for the records from number on.
func (q *proposalQueue) markUnsent(epoch command.Epoch, number uint64) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if epoch == q.epoch && len(q.pending) > 0 {
		q.unsent = max(number, q.pending[0].number)
	}
}

// oldest returns the number of the oldest record that was sent and is not applied, or 0 if there is none.
func (q *proposalQueue) oldest() uint64 {
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.pending) == 0 || q.unsent == q.pending[0].number {
		return 0
	}
	return q.pending[0].number
}

// begin starts an epoch, whose records are numbered from 1.
func (q *proposalQueue) begin(epoch command.Epoch) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.epoch = epoch
	q.next = 1
	q.unsent = 1
}

// end ends the epoch and picks a new nonce for the next one. All queued records fail with ErrEpochEnded,
// although the cluster may have applied some of them.
func (q *proposalQueue) end() {
	q.mu.Lock()
	failed := slices.Concat(q.pending, q.scheduler.reset())
	q.epoch = 0
	q.pending = nil
	q.bytes = 0
	q.sinceApplied = 0
	q.timed = timedRecord{}
	q.random(q.nonce[:])
	q.mu.Unlock()
	for i := range failed {
		if done := failed[i].done; done != nil {
			done(ErrEpochEnded)
		}
	}
}

// shutDown makes propose refuse all further records.
func (q *proposalQueue) shutDown() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.stopping = true
}

// currentEpoch returns the node's epoch, or 0 if it has none, and the nonce of its NodeUp command. wanted is
// false once the node is stopping.
func (q *proposalQueue) currentEpoch() (epoch command.Epoch, nonce [16]byte, wanted bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.epoch, q.nonce, !q.stopping
}

// unanswered returns how many bodies were proposed since a record was last applied.
func (q *proposalQueue) unanswered() int {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.sinceApplied
}

func (q *proposalQueue) backlog() int {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.bytes
}

func (q *proposalQueue) largeBacklog() int {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.scheduler.largeBytes
}
