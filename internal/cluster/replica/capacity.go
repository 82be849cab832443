package replica

import (
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state"
	"github.com/oncemq/oncemq/internal/cluster/diskspace"
	"github.com/oncemq/oncemq/internal/cluster/peer"
	"github.com/oncemq/oncemq/internal/cluster/stored"
	"github.com/oncemq/oncemq/internal/storage/kv"
	"github.com/oncemq/oncemq/internal/storage/wal"
)

// A node whose disk is full keeps running. Its writes wait for free space (see appender and
// kv.StateOptions.Wait), and if it is the leader it transfers leadership to a node that has space.
//
// Every node reports its free-space level (OK, low or full) to all others, and the leader proposes each change
// as a command. Once a majority is full, the state refuses operations that need space (see [8.5] in
// internal/rules.md). Operations that free space can still be written, because a full node releases its
// reserve: a file that only holds space for this case. Nodes report their memory budgets in the same way, and
// the state enforces the smallest.

const (
	// capacityEvery is how often a node reports its capacity to the others.
	capacityEvery = time.Second
	// capacityStale is the age at which a capacity report is ignored.
	capacityStale = 3 * time.Second
	// fullTransferEvery is how often a leader with a full disk tries to transfer leadership.
	fullTransferEvery = 2 * time.Second
)

// capacityReport is a node's free-space level and memory budget, and when they were reported.
type capacityReport struct {
	disk      command.Capacity
	tight     bool   // see command.NodeRoom
	copyLimit uint64 // likewise
	memory    uint64
	at        time.Duration
	// stuckAt is the first index that the node's disk lacks, or 0 unless its log is stuck (see full_node.go).
	stuckAt uint64
}

// room returns the command that puts a node's report into the state.
func (r capacityReport) room(node uint64) command.NodeRoom {
	return command.NodeRoom{
		Node: command.NodeID(node), Disk: r.disk, Memory: r.memory, Tight: r.tight, CopyLimit: r.copyLimit,
	}
}

// capacityTracker holds the latest capacity report of each node and, on the leader, the last one proposed for
// each. reportAt is when this node next sends its report, and transferAt is when it may next try to transfer
// leadership.
type capacityTracker struct {
	own        capacityReport
	others     map[uint64]capacityReport
	peerSpace  peerSpace // computed whenever this node sends its own report
	reportAt   time.Duration
	transferAt time.Duration
	proposed   map[uint64]capacityReport

	logWaits      bool // a write to this node's log is waiting for space
	logWaitsSince time.Duration
}

// onDiskSpace records this node's free-space level. If the level has changed, the next report is due at once.
func (t *capacityTracker) onDiskSpace(disk command.Capacity) {
	if disk != t.own.disk {
		t.own.disk, t.reportAt = disk, 0
	}
}

// onNote records another node's capacity report.
func (t *capacityTracker) onNote(now time.Duration, from uint64, n peer.Note) {
	report, known := unpackCapacity(&n)
	if !known {
		return
	}
	if t.others == nil {
		t.others = map[uint64]capacityReport{}
	}
	report.at = now
	t.others[from] = report
}

// report sends this node's capacity to the others.
func (t *capacityTracker) report(v *raftView) {
	if v.now >= t.reportAt {
		t.reportAt, t.peerSpace = v.now+capacityEvery, t.summarize(v)
		note := t.own.pack()
		for _, other := range v.others {
			v.out.notes = append(v.out.notes, outNote{other, note})
		}
	}
}

// lead proposes the reports that differ from the state, and transfers leadership if the leader's own disk is full.
func (t *capacityTracker) lead(l *leader) {
	t.own.at = l.now
	for _, known := range l.progress.capacities {
		node := uint64(known.Node)
		report, ok := t.others[node]
		if node == l.self {
			report, ok = t.own, true
		}
		report.tight = report.tight && command.KeepsHistory.In(l.progress.level)
		if !command.CopiesFitDisks.In(l.progress.level) {
			report.copyLimit = 0
		}
		if ok && l.now-report.at < capacityStale && report.room(node) != known {
			t.propose(l, node, report)
		}
	}
	if t.own.disk == command.CapacityFull && !l.transferring() && l.now >= t.transferAt {
		t.transferAt = l.now + fullTransferEvery
		l.transfer(func(c candidate) bool {
			other, ok := t.others[c.id]
			return ok && other.disk < command.CapacityFull && l.now-other.at < capacityStale
		})
		if l.transferring() {
			l.logger.Warn("this node's disk is full; handing leadership over", "event", "disk.full")
		}
	}
}

// peerSpace summarises the free space that the other nodes have reported.
type peerSpace uint32

const (
	noPeers         peerSpace = iota
	peersHaveSpace            // no peer is full, so the cluster can do without this node
	fewPeersAreFull           // a peer is full, but the voters with space are a majority without this node
	peerIsSilent              // no peer is known to be full, but one has not reported recently
	peerIsFull                // a peer is full, and the cluster may need this node
)

func (p peerSpace) anyIsFull() bool     { return p == fewPeersAreFull || p == peerIsFull }
func (p peerSpace) needsThisNode() bool { return p != peersHaveSpace && p != fewPeersAreFull }

// peerSpace returns the summary as of the last Raft step.
func (s *steps) peerSpace() peerSpace { return peerSpace(s.capacity.peers.Load()) }

// summarize combines the recent reports of the other nodes, except standbys.
func (t *capacityTracker) summarize(v *raftView) peerSpace {
	others := slices.DeleteFunc(slices.Clone(v.others), v.standsBy)
	var silent, full, votersWithSpace int
	for _, id := range others {
		switch other, ok := t.others[id]; {
		case !ok || v.now-other.at >= capacityStale:
			silent++
		case other.disk == command.CapacityFull:
			full++
		case v.isVoter(id):
			votersWithSpace++
		}
	}
	switch {
	case len(others) == 0:
		return noPeers
	case full > 0 && votersWithSpace > len(v.config.Voters)/2 && !v.config.Joint():
		return fewPeersAreFull
	case full > 0:
		return peerIsFull
	// Just after the start, the first reports are still to come. Space that the log takes meanwhile does not come back.
	case silent > 0 && v.now >= capacityStale:
		return peerIsSilent
	}
	return peersHaveSpace
}

// propose proposes a node's capacity, unless the same values were proposed within capacityEvery.
func (t *capacityTracker) propose(l *leader, node uint64, report capacityReport) {
	if last, ok := t.proposed[node]; ok && last.room(node) == report.room(node) && l.now-last.at < capacityEvery {
		return
	}
	if t.proposed == nil {
		t.proposed = map[uint64]capacityReport{}
	}
	report.at = l.now
	t.proposed[node] = report
	l.proposeSystem(new(report.room(node)))
}

// CapacityStatus describes the capacity of the cluster and of this node's disk.
type CapacityStatus struct {
	// Cluster is the disk and memory capacity of the cluster, as this replica has applied it.
	Cluster state.CapacityInfo
	// Heaviest names the address that uses the most room, while the cluster is short of it.
	Heaviest string
	// Disk is the free-space level of this node's disk at the last measurement.
	Disk command.Capacity
	// Total is the size of the disk and Free its free space, in bytes, or 0 if the system does not report them.
	// Reserve is the size of the reserve file, whether or not it exists now.
	Total, Free, Reserve uint64
	// Reclaimable is how many bytes in the state's files are no longer needed.
	Reclaimable uint64
	// Held reports whether the reserve file exists.
	Held bool
	// Waiting reports whether a write is waiting for disk space.
	Waiting bool
	// ShedsHistory reports whether the cluster drops history because of this node's disk.
	ShedsHistory bool
}

// sharedCapacity holds values that are read from several goroutines, including those of connections. All but
// level concern capacity.
type sharedCapacity struct {
	cluster atomic.Uint32                      // the cluster's capacity level, as applied
	detail  atomic.Pointer[state.CapacityInfo] // the figures behind cluster
	full    atomic.Bool                        // an append is waiting for disk space
	waitsAt atomic.Uint64                      // the first index that such an append has yet to write, or 0
	peers   atomic.Uint32                      // a peerSpace, as of the last Raft step
	blocked atomic.Pointer[blockedAddresses]
	short   atomic.Pointer[state.Shortage]
	level   atomic.Uint32 // the feature level, as applied
}

// blockedAddresses lists the queues and topics whose senders get no credit, as of the applied index. generation
// is the state's counter of changes to that list.
type blockedAddresses struct {
	generation uint64
	all        []command.Incarnation // ascending
	names      map[string]bool
}

// Holds reports whether the senders of an address get no credit, because the address is full and its policy
// blocks them. inc identifies the address. If inc is 0, Holds reports whether any address is blocked.
func (s *steps) Holds(inc command.Incarnation) bool {
	h := s.capacity.blocked.Load()
	if h == nil || inc == 0 {
		return h != nil && len(h.all) > 0
	}
	_, found := slices.BinarySearch(h.all, inc)
	return found
}

// HoldsAt is like Holds, for the name of an address.
func (s *steps) HoldsAt(address string) bool {
	h := s.capacity.blocked.Load()
	return h != nil && h.names[address]
}

// Room returns the cluster's capacity level, as this replica has applied it.
func (s *steps) Room() command.Capacity { return command.Capacity(s.capacity.cluster.Load()) }

// RoomAt returns the capacity level of one address: see [state.Shortage.RoomAt].
func (s *steps) RoomAt(address string) command.Capacity {
	return s.capacity.short.Load().RoomAt(address)
}

// HoldsTooMuch reports whether a link should get no more messages: see [state.Shortage.HoldsTooMuch].
func (s *steps) HoldsTooMuch(conn command.ConnID, link uint32) bool {
	return s.capacity.short.Load().HoldsTooMuch(conn, link)
}

// Writable reports whether this node's disk can take bytes more, and still has the space that freeing space needs.
func (s *steps) Writable(bytes int) bool {
	return !s.capacity.full.Load() && (s.meter == nil || int64(bytes) <= s.meter.Spare())
}

// diskIsTight reports whether history must make room on this node's disk.
func (s *steps) diskIsTight() bool { return s.meter != nil && s.meter.Status().Tight }

// shedsHistory reports whether history is being dropped for this node, which must then free the space quickly.
func (s *steps) shedsHistory() bool {
	info := s.capacity.detail.Load()
	return info != nil && info.SheddingFor != 0 && s.diskIsTight()
}

// publishShortage updates the results of RoomAt.
func (s *steps) publishShortage() {
	s.capacity.short.Store(s.machine.Shortage())
}

// publishCapacity publishes the cluster's capacity. It runs before effects are delivered, because a connection
// that gets the answer to a send must see whether that send filled its address.
func (s *steps) publishCapacity() {
	if s.machine == nil {
		return
	}
	info := s.machine.CapacityInfo()
	if s.meter != nil {
		s.meter.SetCopied(info.Copied)
	}
	if info.Overall != command.CapacityOK || s.Room() != command.CapacityOK {
		s.publishShortage()
	}
	if old := s.capacity.detail.Load(); old == nil || *old != info {
		s.capacity.detail.Store(new(info))
		s.capacity.cluster.Store(uint32(info.Overall))
	}
	s.publishSenders()
}

// Level returns the feature level that this replica has applied.
func (s *steps) Level() uint32 { return s.capacity.level.Load() }

// publishSenders updates the results of Holds and Level.
func (s *steps) publishSenders() {
	level, _ := s.machine.Level()
	s.capacity.level.Store(level)
	if old, generation := s.capacity.blocked.Load(), s.machine.ThrottleGeneration(); generation > 0 &&
		(old == nil || old.generation != generation) {
		s.capacity.blocked.Store(&blockedAddresses{generation, s.machine.Throttled(), s.machine.ThrottledNames()})
		s.suspensions.report(s.logger, s.machine) // every change of a route raises the generation
	}
}

// setLogFull records whether the last append failed for lack of space, and logs the first such failure.
func (s *steps) setLogFull(full bool) {
	s.capacity.waitsAt.Store(s.appender.waitsAt())
	if s.capacity.full.Swap(full) != full && full {
		s.logger.Error("this node's disk is full; writes are waiting for free space", "event", "disk.full", "dir",
			s.opts.Dir)
	}
}

// reportDiskSpace passes this node's free-space level to the Raft step.
func (s *steps) reportDiskSpace(disk command.Capacity) {
	s.events.put(event{kind: evDiskSpace, disk: disk})
}

// planSpace chooses the sizes of log segments, state tables and the reserve to suit the disk. It refuses a disk
// that is too small, but only warns if the directory already has a log, so that existing data keeps opening, or
// if safety is off.
func (r *Replica) planSpace() (diskspace.Plan, error) {
	limits := &r.opts.Limits
	total, _ := r.dir.DiskBytes()
	segment := limits.SegmentBytes
	if segment == maxSegmentBytes {
		segment = 0
	}
	plan := diskspace.NewPlan(int64(total), limits.ReserveBytes, segment)
	limits.SegmentBytes = plan.Segment
	err := plan.Check(r.opts.Dir)
	if err != nil && (r.dir.Identity().HasLog || r.opts.SafetyOff || r.opts.testAnyDisk) {
		r.logger.Warn("this node may not recover by itself from a full disk", "event", "disk.full", "error", err)
		return plan, nil
	}
	return plan, err
}

// openMeter measures the disk, and releases the reserve if the disk is full. It must run before the log and the
// state are opened, because opening them needs space.
func (r *Replica) openMeter(plan diskspace.Plan) *diskspace.Meter {
	return diskspace.Open(diskspace.Config{
		Dir: r.dir, Path: r.opts.Dir, Plan: plan, NoReserve: r.opts.SafetyOff, Logger: r.logger,
		LogWaits: r.capacity.full.Load, Changed: r.diskSpaceChanged, Done: r.done,
	})
}

// openLogAndState opens the log and the stored state. On a full disk it first removes spare log segments and
// other unneeded files, because opening the state writes to disk.
func (r *Replica) openLogAndState(plan diskspace.Plan, logOptions wal.LogOptions) error {
	o, level := &r.opts, r.meter.Status().Level
	logOptions.NewSegmentLimit, logOptions.MayOutgrow = r.meter.NewSegmentLimit, r.MayOutgrow
	logOptions.Synced = r.appendBusy.exclude
	log, err := r.dir.OpenLog(logOptions)
	if err != nil {
		return err
	}
	r.log = log
	r.smallState = r.meter.SmallState()
	log.SetLowDiskSpace(level != command.CapacityOK)
	if level == command.CapacityFull {
		log.SetIdle(true)
		if err := log.Cut(log.FirstIndex()); err != nil {
			return err
		}
		_ = r.dir.RemoveLeftovers(group) // opening the state reports any problem
	}
	stateOptions := kv.StateOptions{
		Group: group, Fatal: r.fail, Wait: r.meter.Await, CacheBytes: o.Limits.CacheBytes,
		MemTableBytes: o.Limits.MemTableBytes, Layout: stored.Layout(), Log: log, Space: r.meter, TableBytes: plan.Table,
		BufferInBackground: true,
	}
	if o.SafetyOff {
		stateOptions.MemTableBytes, stateOptions.TableBytes = memTableSafetyOff, 0
	}
	disk, err := r.dir.OpenState(stateOptions)
	if err == nil {
		r.state, r.files = disk, disk
	}
	return err
}

// diskSpaceChanged passes a new free-space level to the Raft step, the log and the maintenance step.
func (s *steps) diskSpaceChanged(level command.Capacity) {
	s.reportDiskSpace(level)
	if log, ok := s.log.(SegmentedLog); ok {
		log.SetLowDiskSpace(level != command.CapacityOK)
	}
	s.lowSpace.Store(level != command.CapacityOK)
}

// diskLoop is the goroutine that measures free space and detects hung writes to the log.
func (r *Replica) diskLoop(stop <-chan struct{}) {
	r.reportDiskSpace(r.meter.Status().Level)
	if hung := r.meter.Run(stop, &r.watchdog); hung {
		r.fence()
	}
}

// ErrHung means that a write to the log has not returned. The process must exit, although the kernel may keep
// it alive until the disk responds.
var ErrHung = errors.New("oncemq: the disk is not responding")

// fence stops a node whose disk hangs, without waiting for the disk. Its connections to clients and peers must
// be closed before the process exits, because a process that is stuck on its disk keeps its sockets open.
func (r *Replica) fence() {
	err := fmt.Errorf("%w: a write to the log in %s hasn't returned for %d s; the node is exiting",
		ErrHung, r.opts.Dir, diskspace.HungSeconds)
	r.logger.Error("fatal error; the node is exiting", "event", "node.failed", "error", err)
	r.stopWith(err)
}

// CapacityStatus returns the capacity of the cluster and of this node's disk.
func (r *Replica) CapacityStatus() CapacityStatus {
	m := r.meter.Status()
	status := CapacityStatus{
		Disk: m.Level, Total: m.Total, Free: m.Free, Reserve: m.Reserve, Held: m.Held,
		Waiting:      m.Waiting,
		ShedsHistory: r.shedsHistory(),
	}
	if r.files != nil {
		status.Reclaimable = uint64(r.files.ReclaimableBytes())
	}
	if detail := r.capacity.detail.Load(); detail != nil {
		status.Cluster = *detail
	}
	if short := r.capacity.short.Load(); short != nil {
		status.Heaviest = short.Heaviest
	}
	return status
}
