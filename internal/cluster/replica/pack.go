package replica

import (
	"cmp"
	"slices"
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
)

// Every node sends its clients' commands to the leader as records, which are numbered batches (see
// proposals.go). The leader packs the records of all nodes into Raft entries, so that they share one round of
// replication and one fsync.

// packer is the leader's queue of records that it has received and not yet proposed. It packs them into
// entries, and gives each node an equal share of the bytes (see [8.6] in internal/rules.md).
type packer struct {
	streams map[uint64]*stream
	order   []uint64 // the node IDs, in a fixed order
	// served is the clock of fair queueing, which counts packed bytes instead of time. It is the value at which
	// the latest packed record started.
	served uint64
	system []command.Command // the leader's own commands, such as NodeUp and Tick, which go first
	held   []byte            // an entry that Raft has refused, to be proposed again
	spare  []byte            // the last entry's buffer, which is reusable because Raft copies proposals

	window []proposal // entries that are proposed and not yet applied, by index
	// the number and size of the proposed entries that Raft has not given an index yet
	unindexed, unindexedBytes int
	synced                    uint64 // the last index of this term that is on the leader's own disk
	bytes                     int    // the total size of window

	// packed counts the records that went into entries, and finished those of them whose entries are applied.
	packed, finished int
	group            groupCommit
	// isShared is false while the leader's own floods have the log to themselves. Their records can be small too.
	isShared bool
	// hadPart is set if the last entry had the size of a large command's part. Its client waits for the rest too.
	hadPart bool
}

// stream holds the records that have arrived from one node. id rises whenever that node starts resending.
type stream struct {
	epoch   command.Epoch
	id      uint64
	records []queuedRecord
	// served is where this node's latest packed record ended, on the clock packer.served. The node with the
	// lowest value goes first. The method next raises an idle node's value to the clock's, so that idling earns
	// no extra share.
	served uint64
}

// queuedRecord is a record that waits to be packed. A peer's record is in encoded, and one of the leader's own
// is in record.
type queuedRecord struct {
	encoded []byte
	record  command.Record
}

// size returns the record's encoded size. For the leader's own record, it estimates 20 bytes for the header.
func (p *queuedRecord) size() int {
	if p.encoded != nil {
		return len(p.encoded)
	}
	return len(p.record.Body) + 20
}

// proposal is an entry that has been proposed and not yet applied.
type proposal struct {
	index  uint64
	bytes  int
	at     time.Duration
	packed int // packer.packed when the entry got its index
}

// setNodes sets the nodes that may send records. The queued records of a node that has left are dropped,
// because the replicated state machine would ignore them.
func (p *packer) setNodes(nodes []uint64) {
	former := p.streams
	p.order, p.streams = nodes, map[uint64]*stream{}
	for _, id := range nodes {
		if p.streams[id] = former[id]; p.streams[id] == nil {
			p.streams[id] = &stream{}
		}
	}
}

// receive queues the encoded records in data, and takes ownership of data. A later stream means that the node is
// resending from its oldest unapplied record, so the records of its previous stream are dropped. Records of an earlier
// stream are ignored.
//
// Streams are ordered by their records' epoch first, because a node that has restarted may use lower IDs.
func (p *packer) receive(from, id uint64, data []byte) error {
	s := p.streams[from]
	if s == nil || len(data) == 0 {
		return nil
	}
	first, _, err := command.DecodeRecord(data)
	if err != nil {
		return err
	}
	order := cmp.Or(cmp.Compare(first.Epoch, s.epoch), cmp.Compare(id, s.id))
	if order < 0 {
		return nil
	}
	if order > 0 {
		*s = stream{epoch: first.Epoch, id: id, served: s.served}
	}
	for len(data) > 0 {
		_, rest, err := command.DecodeRecord(data)
		if err != nil {
			return err
		}
		n := len(data) - len(rest)
		s.records = append(s.records, queuedRecord{encoded: data[:n:n]})
		data = rest
	}
	return nil
}

// inFlight returns how many proposed entries are above the commit index, and their size.
func (p *packer) inFlight(commit uint64) (entries, bytes int) {
	entries, bytes = p.unindexed, p.unindexedBytes
	for i := len(p.window) - 1; i >= 0 && p.window[i].index > commit; i-- {
		entries, bytes = entries+1, bytes+p.window[i].bytes
	}
	return entries, bytes
}

// full reports whether the leader must wait before it proposes another entry.
func (p *packer) full(l *Limits, commit uint64) bool {
	entries, bytes := p.inFlight(commit)
	return entries >= l.EntriesInFlight || bytes >= l.BytesInFlight || p.bytes >= l.ApplyBehindBytes
}

// idle reports whether this replica has applied every entry that it proposed.
func (p *packer) idle() bool { return len(p.window) == 0 && p.unindexed == 0 && p.held == nil }

// nextIndex predicts the index of the next entry to be packed, given this replica's applied index. The
// prediction is too low if Raft inserts entries of its own.
func (p *packer) nextIndex(applied uint64) uint64 {
	if n := len(p.window); n > 0 {
		applied = p.window[n-1].index
	}
	if p.held != nil {
		applied++
	}
	return applied + uint64(p.unindexed) + 1
}

// waiting estimates the size in bytes of the next entry, with rough allowances for headers and system commands.
// It stops counting at limit, and returns 0 if nothing is queued.
func (p *packer) waiting(limit int) int {
	size := 64 * len(p.system)
	for _, id := range p.order {
		s := p.streams[id]
		for i := 0; i < len(s.records) && size < limit; i++ {
			size += s.records[i].size() + 16
		}
	}
	return size
}

// next removes the system commands and as many records as fit into limit bytes from the queues, and returns
// them as one entry. A larger record gets an entry of its own.
func (p *packer) next(limit int, header command.EntryHeader) []byte {
	buffer := p.spare[:0]
	p.spare = nil
	if size := p.waiting(limit) + 32; cap(buffer) < size {
		buffer = make([]byte, 0, size)
	}
	entry := command.AppendEntry(buffer, header)
	count := 0
	for _, c := range p.system {
		entry = command.AppendRecord(entry, command.Record{Body: command.Append(nil, c)})
		count++
	}
	p.system = p.system[:0]
	for s := p.nextStream(); s != nil; s = p.nextStream() {
		r := &s.records[0]
		if count > 0 && len(entry)+r.size() > limit {
			break
		}
		p.served = max(p.served, s.served)
		s.served = p.served + uint64(r.size())
		if r.encoded != nil {
			entry = append(entry, r.encoded...)
		} else {
			entry = command.AppendRecord(entry, r.record)
		}
		*r = queuedRecord{}
		s.records = s.records[1:]
		p.packed++
		count++
	}
	p.hadPart = len(entry) >= partBytes
	return entry
}

// nextStream returns the non-empty stream that has been served least, or nil if all are empty. This is
// start-time fair queueing (Goyal et al. 1996).
func (p *packer) nextStream() (due *stream) {
	for _, id := range p.order {
		if s := p.streams[id]; len(s.records) > 0 && (due == nil || s.served < due.served) {
			due = s
		}
	}
	return due
}

// onSynced records that the leader's own disk has the entries up to index.
func (p *packer) onSynced(index uint64, now time.Duration) {
	p.synced = max(p.synced, index)
	for i := len(p.window) - 1; i >= 0 && p.window[i].index >= index; i-- {
		if p.window[i].index == index {
			p.group.synced(now, now-p.window[i].at, i == len(p.window)-1 && p.unindexed == 0)
		}
	}
}

// flooded reports whether the unapplied records are, on average, too large to be those of quiet connections. A small
// record that waited for more of them would share their slow entry, and save little beside their cost.
func (p *packer) flooded() bool {
	records := p.packed - p.finished
	return records > 0 && p.bytes+p.unindexedBytes > records*quietBytes
}

// hasQuietRecord reports whether a queued record is small enough to be a quiet connection's.
func (p *packer) hasQuietRecord() bool {
	return slices.ContainsFunc(p.order, func(id uint64) bool {
		return slices.ContainsFunc(p.streams[id].records, func(r queuedRecord) bool { return r.size() <= quietBytes })
	})
}

// hold reports whether the next entry should wait for more records. size is its size in bytes so far, and limit is
// that of a full entry.
func (p *packer) hold(now time.Duration, commit uint64, size, limit int) bool {
	if p.flooded() && (p.hadPart || p.isShared && p.hasQuietRecord()) {
		return false
	}
	uncommitted, _ := p.inFlight(commit)
	work := pendingWork{
		unapplied:   p.packed - p.finished,
		uncommitted: uncommitted > 0 && size < limit/2,
		enough:      size >= limit/3 || len(p.system) > 0,
	}
	for _, id := range p.order {
		work.queued += len(p.streams[id].records)
	}
	return p.group.hold(now, work)
}

// pack proposes entries while records are queued, until too much is uncommitted or unapplied. drop is nil except
// in tests.
func (l *leader) pack(drop func(entry []byte) bool) {
	p := l.packer
	p.group.until = 0
	for !l.transferring() && !p.full(&l.limits, l.commit) {
		entry := p.held
		if entry == nil {
			waiting := p.waiting(l.limits.EntryBytes)
			if waiting == 0 || (l.safety && p.hold(l.now, l.commit, waiting, l.limits.EntryBytes)) {
				return
			}
			header, ok := l.clock.nextHeader(l.raftView, l.termStart != 0 && l.progress.index >= l.termStart)
			if !ok {
				return
			}
			entry = p.next(l.limits.EntryBytes, header)
		}
		if drop != nil && drop(entry) {
			continue
		}
		if err := l.node.Propose(entry); err != nil {
			// Raft can refuse one proposal and accept the next. Keep this entry, so that later records cannot
			// overtake the ones in it [1.1].
			p.held = entry
			return
		}
		p.held, p.spare = nil, entry
		p.unindexed, p.unindexedBytes = p.unindexed+1, p.unindexedBytes+len(entry)
		p.group.proposed(l.now)
	}
}

// appended adds an entry that Raft has put into this leader's log to the window.
func (p *packer) appended(index uint64, bytes int, now time.Duration) {
	p.window = append(p.window, proposal{index, bytes, now, p.packed})
	p.unindexed, p.unindexedBytes = max(0, p.unindexed-1), max(0, p.unindexedBytes-bytes)
	p.bytes += bytes
}

// applied removes the entries up to index from the window.
func (p *packer) applied(index uint64) {
	n := 0
	for n < len(p.window) && p.window[n].index <= index {
		p.bytes, p.finished = p.bytes-p.window[n].bytes, p.window[n].packed
		n++
	}
	p.window = p.window[n:]
}
