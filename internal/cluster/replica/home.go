package replica

import (
	"crypto/rand"
	"sync"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/testkit/mutant"
)

// partsAhead is how many parts of a large command are in flight at once. The limit lets other records go
// between the parts [5.2]. It is a little above Limits.EntriesInFlight: with fewer parts the disks would idle
// while parts are applied, and more would only delay other records.
const partsAhead = 6

// proposalQueue holds the records that this node has proposed in its current epoch and has not applied yet. It
// numbers them without gaps, and keeps each until it is applied, so that it can be resent if Raft drops it
// [1.1]. Connections add records, the Raft step sends them to the leader, and the apply step removes them.
type home struct {
	random func([]byte) // fills a slice with random bytes

	mu sync.Mutex // guards all fields below

	epoch command.Epoch // 0 while the node has no epoch
	nonce [16]byte      // identifies this node's pending or applied NodeUp command
	shut  bool          // the node is stopping and accepts no more proposals

	// pending holds the unapplied records. Invariant: pending[i].number == pending[0].number+i, and next is one
	// more than the last record's number.
	pending []pendingRecord
	next    uint64
	// unsent is the number of the first record that has not been sent on the current stream.
	unsent uint64
	// bytes is the total size of the bodies in pending and waiting.
	bytes int

	// waiting holds large bodies, and later bodies of the same connections, which must not overtake them. The
	// first is being split into parts, and its first offset bytes have been moved to pending.
	waiting  []waitingBody
	offset   int
	commands uint64 // the sequence number of the latest large command
	partsOut int    // the number of parts in pending
}

type pendingRecord struct {
	number uint64
	body   []byte
	cost   int // how much proposalQueue.bytes falls when the record is applied
	part   bool
	done   func(error) // may be nil
}

type waitingBody struct {
	conn command.ConnID
	body []byte
	done func(error)
}

// newProposalQueue returns an empty queue that takes its nonces from random.
func newHome(random func([]byte)) *home {
	h := &home{random: random}
	random(h.nonce[:])
	return h
}

// cryptoRandom is the source of random bytes outside the simulator.
func cryptoRandom(b []byte) { rand.Read(b) }

// propose queues a record body. It returns false if the node has no epoch or is stopping. Otherwise done, which
// may be nil, is called when the body has been applied or the epoch has ended.
func (h *home) propose(body []byte, done func(error)) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.epoch == 0 || h.shut {
		return false
	}
	h.bytes += len(body)
	if len(body) > command.MaxPlain || h.mustWait(body) {
		h.waiting = append(h.waiting, waitingBody{command.BodyConn(body), body, done})
		h.feed()
		return true
	}
	h.push(pendingRecord{body: body, cost: len(body), done: done})
	return true
}

// mustWait reports whether an earlier body of the same connection is still in waiting.
func (h *home) mustWait(body []byte) bool {
	if len(h.waiting) == 0 {
		return false
	}
	conn := command.BodyConn(body)
	for i := range h.waiting {
		if conn != 0 && h.waiting[i].conn == conn {
			return true
		}
	}
	return false
}

func (h *home) push(p pendingRecord) {
	p.number = h.next
	h.next++
	h.pending = append(h.pending, p)
}

// feed moves bodies from waiting to pending, until partsAhead parts are in flight.
func (h *home) feed() {
	for len(h.waiting) > 0 {
		w := &h.waiting[0]
		if len(w.body) <= command.MaxPlain {
			h.push(pendingRecord{body: w.body, cost: len(w.body), done: w.done})
			h.popWaiting()
			continue
		}
		if h.partsOut >= partsAhead {
			return
		}
		if h.offset == 0 {
			h.commands++
		}
		// Leave 64 bytes for the Part command's own fields, so that the record stays below MaxPlain.
		data := w.body[h.offset:min(h.offset+command.MaxPlain-64, len(w.body))]
		part := command.Part{Command: h.commands, Offset: uint64(h.offset), Data: data}
		h.offset += len(data)
		part.Last = h.offset == len(w.body)
		p := pendingRecord{body: command.Append(make([]byte, 0, len(data)+64), &part), cost: len(data), part: true}
		h.partsOut++
		if part.Last {
			p.done = w.done
			h.popWaiting()
		}
		h.push(p)
	}
}

func (h *home) popWaiting() {
	h.waiting[0] = waitingBody{}
	h.waiting = h.waiting[1:]
	h.offset = 0
}

// applied removes the records up to and including number, and calls their callbacks.
func (h *home) applied(epoch command.Epoch, number uint64) {
	h.mu.Lock()
	if epoch != h.epoch {
		h.mu.Unlock()
		return
	}
	n := 0
	for n < len(h.pending) && h.pending[n].number <= number {
		p := &h.pending[n]
		h.bytes -= p.cost
		if p.part {
			h.partsOut--
		}
		n++
	}
	gone := h.pending[:n]
	h.pending = h.pending[n:]
	h.unsent = max(h.unsent, number+1)
	h.feed()
	h.mu.Unlock()
	for i := range gone {
		if gone[i].done != nil {
			gone[i].done(nil)
		}
		gone[i] = pendingRecord{}
	}
}

// rewind restarts sending at the oldest unapplied record.
func (h *home) rewind() {
	h.mu.Lock()
	defer h.mu.Unlock()
	if len(h.pending) > 0 && !mutant.On(mutant.NoRewind) {
		h.unsent = h.pending[0].number
	}
}

// take appends unsent records to dst until they reach limit bytes, and marks them as sent. The last record may
// exceed the limit.
func (h *home) take(dst []command.Record, node command.NodeID, limit int) []command.Record {
	h.mu.Lock()
	defer h.mu.Unlock()
	if len(h.pending) == 0 {
		return dst
	}
	for i := int(h.unsent - h.pending[0].number); i < len(h.pending) && limit > 0; i++ {
		p := &h.pending[i]
		dst = append(dst, command.Record{Node: node, Epoch: h.epoch, Number: p.number, Body: p.body})
		limit -= len(p.body)
		h.unsent = p.number + 1
	}
	return dst
}

// markUnsent undoes take for the records from number on.
func (h *home) untake(epoch command.Epoch, number uint64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if epoch == h.epoch && len(h.pending) > 0 {
		h.unsent = max(number, h.pending[0].number)
	}
}

// oldest returns the number of the oldest record that was sent and is not applied, or 0 if there is none.
func (h *home) oldest() uint64 {
	h.mu.Lock()
	defer h.mu.Unlock()
	if len(h.pending) == 0 || h.unsent == h.pending[0].number {
		return 0
	}
	return h.pending[0].number
}

// begin starts an epoch, whose records are numbered from 1.
func (h *home) begin(epoch command.Epoch) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.epoch, h.next, h.unsent = epoch, 1, 1
}

// end ends the epoch and picks a new nonce for the next one. All queued records fail with ErrEpochEnded,
// although the cluster may have applied some of them.
func (h *home) end() {
	h.mu.Lock()
	var dones []func(error)
	for i := range h.pending {
		dones = append(dones, h.pending[i].done)
	}
	for i := range h.waiting {
		dones = append(dones, h.waiting[i].done)
	}
	h.epoch, h.pending, h.waiting = 0, nil, nil
	h.offset, h.bytes, h.partsOut, h.commands = 0, 0, 0, 0
	h.random(h.nonce[:])
	h.mu.Unlock()
	for _, done := range dones {
		if done != nil {
			done(ErrEpochEnded)
		}
	}
}

// shutDown makes propose refuse all further records.
func (h *home) shutDown() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.shut = true
}

// currentEpoch returns the node's epoch, or 0 if it has none, and the nonce of its NodeUp command. wanted is
// false once the node is stopping.
func (h *home) life() (epoch command.Epoch, nonce [16]byte, wanted bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.epoch, h.nonce, !h.shut
}

func (h *home) backlog() int {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.bytes
}
