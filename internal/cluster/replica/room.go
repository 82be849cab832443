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

// A node whose disk is full doesn't end. What is to be written waits until there is room (appender,
// kv.StateOptions.Wait), leadership goes to a node that has some, and all nodes are told; the leader makes a command of
// it, and state refuses what needs room once a majority has none [8.5]. What frees room is written all the same: the
// reserve, a file, is given back for it. So is a node's memory told, for the count against the smallest budget.

const (
	// roomEvery is how often the room is told to the other nodes.
	roomEvery = time.Second
	// roomStale is for how long what a node said of its room says something of now.
	roomStale = 3 * time.Second
	// moveEvery is how often a full leader tries to hand over.
	moveEvery = 2 * time.Second
)

// said is what a node has said of its room.
type said struct {
	disk   command.Room
	memory uint64
	at     time.Duration
}

// rooms is what the nodes have said, and what this leader has proposed of it.
type rooms struct {
	own      said
	others   map[uint64]said
	ofOthers othersRoom // as of the last time that this node told its own
	tellAt   time.Duration
	moveAt   time.Duration
	proposed map[uint64]said
}

// ownRoom takes what this node has found out about itself.
func (c *core) ownRoom(disk command.Room) {
	if disk != c.rooms.own.disk {
		c.rooms.own.disk, c.rooms.tellAt = disk, 0
	}
}

// roomSaid takes what another node says of itself.
func (c *core) roomSaid(from uint64, n peer.Note) {
	if n.Number > uint64(command.RoomFull) {
		return // a newer version's
	}
	if c.rooms.others == nil {
		c.rooms.others = map[uint64]said{}
	}
	c.rooms.others[from] = said{command.Room(n.Number), n.Index, c.now}
}

// roomTimer tells the others this node's room, and has a leader propose what state doesn't know yet, and leave a full
// disk.
func (c *core) roomTimer() {
	r := &c.rooms
	if c.now >= r.tellAt {
		r.tellAt, r.ofOthers = c.now+roomEvery, c.othersRoom()
		for _, other := range c.others {
			c.out.notes = append(c.out.notes, outNote{
				other,
				peer.Note{Kind: peer.NoteRoom, Number: uint64(r.own.disk), Index: r.own.memory},
			})
		}
	}
	if !c.leads() {
		return
	}
	r.own.at = c.now
	for _, known := range c.progress.rooms {
		node := uint64(known.Node)
		now, ok := r.others[node]
		if node == c.self {
			now, ok = r.own, true
		}
		if ok && c.now-now.at < roomStale && (now.disk != known.Disk || now.memory != known.Memory) {
			c.proposeRoom(node, now)
		}
	}
	if r.own.disk == command.RoomFull && !c.transferring() && c.now >= r.moveAt {
		r.moveAt = c.now + moveEvery
		c.transfer(func(id uint64) bool {
			other, ok := r.others[id]
			return ok && other.disk < command.RoomFull && c.now-other.at < roomStale
		})
		if c.transferring() {
			c.logger.Warn("this node's disk is full; handing leadership over", "event", "disk.full")
		}
	}
}

// othersRoom sums up what the other nodes say of their disks.
type othersRoom uint32

const (
	othersUnknown  othersRoom = iota // there are none, or one is silent
	othersHaveRoom                   // none is full, so the cluster can do without this node
	otherIsFull
)

// othersRoom returns what the other nodes have said lately.
func (c *core) othersRoom() othersRoom {
	heard := 0
	for _, id := range c.others {
		if other, ok := c.rooms.others[id]; ok && c.now-other.at < roomStale {
			if heard++; other.disk == command.RoomFull {
				return otherIsFull
			}
		}
	}
	if heard == 0 || heard < len(c.others) {
		return othersUnknown
	}
	return othersHaveRoom
}

// proposeRoom proposes it, but not what is on its way.
func (c *core) proposeRoom(node uint64, now said) {
	if last, ok := c.rooms.proposed[node]; ok && last.disk == now.disk && last.memory == now.memory &&
		c.now-last.at < roomEvery {
		return
	}
	if c.rooms.proposed == nil {
		c.rooms.proposed = map[uint64]said{}
	}
	c.rooms.proposed[node] = said{now.disk, now.memory, c.now}
	c.propose(&command.NodeRoom{Node: command.NodeID(node), Disk: now.disk, Memory: now.memory})
}

// RoomStatus is what is known here of the room of the cluster and of this node.
type RoomStatus struct {
	// Cluster is the cluster's, by disks and by memory, as this replica has applied it.
	Cluster state.RoomInfo
	// Disk is this node's own disk's, as it found last.
	Disk command.Room
	// Total and Free are the bytes of the disk and of what is free of it, Reserve those of the reserve, held or not; zeros
	// where the system doesn't say.
	Total, Free, Reserve uint64
	// Reclaimable is how many bytes of the state's files hold nothing that is still needed.
	Reclaimable uint64
	// Held: the reserve is there.
	Held bool
	// Waiting: a write waits for room.
	Waiting bool
}

// nodeRoom is what the steps of a node know of its own room and of the cluster's.
type nodeRoom struct {
	cluster atomic.Uint32                  // command.Room, as applied
	detail  atomic.Pointer[state.RoomInfo] // as applied
	full    atomic.Bool                    // an append waits for room
	others  atomic.Uint32                  // othersRoom, as of the last raft step
	holding atomic.Pointer[holding]
	level   atomic.Uint32 // the feature level, as applied
}

// holding are the addresses whose senders get no credit, as applied.
type holding struct {
	turn uint64
	all  []command.Incarnation // ascending
}

// Holds says that senders of an address get no credit, since it is full and its policy says so; with 0, that there is
// such an address.
func (s *steps) Holds(inc command.Incarnation) bool {
	h := s.room.holding.Load()
	if h == nil || inc == 0 {
		return h != nil && len(h.all) > 0
	}
	_, found := slices.BinarySearch(h.all, inc)
	return found
}

// Room is the cluster's room, as this replica has applied it: low, and senders get no credit; full, and they are
// refused [8.5].
func (s *steps) Room() command.Room { return command.Room(s.room.cluster.Load()) }

// showRoom shows what the apply step has come to.
func (s *steps) showRoom() {
	if s.machine == nil {
		return
	}
	info := s.machine.RoomInfo()
	if old := s.room.detail.Load(); old == nil || *old != info {
		s.room.detail.Store(new(info))
		s.room.cluster.Store(uint32(info.Room))
	}
	s.showSenders()
}

// Level is the feature level that this replica has applied.
func (s *steps) Level() uint32 { return s.room.level.Load() }

// showSenders updates Holds and Level. A connection that gets the answer to a send must see whether it
// filled its address.
func (s *steps) showSenders() {
	if s.machine == nil {
		return
	}
	level, _ := s.machine.Level()
	s.room.level.Store(level)
	if old, turn := s.room.holding.Load(), s.machine.HoldTurn(); turn > 0 && (old == nil || old.turn != turn) {
		s.room.holding.Store(&holding{turn, s.machine.Holding()})
	}
}

// noteRoom takes the outcome of an append: no room, or done.
func (s *steps) noteRoom(full bool) {
	if s.room.full.Swap(full) != full && full {
		s.logger.Error("this node's disk is full; writes are waiting for free space", "event", "disk.full", "dir",
			s.opts.Dir)
	}
}

// roomFound hands what was found of this node's disk to the raft step.
func (s *steps) roomFound(disk command.Room) { s.events.put(event{kind: evRoom, room: disk}) }

// planSpace sizes segments, tables and the reserve for the disk. It refuses a disk that is too small, unless the
// directory has been used before: its data must keep opening.
func (r *Replica) planSpace() (diskspace.Plan, error) {
	limits := &r.opts.Limits
	total, _ := r.dir.DiskBytes()
	segment := limits.SegmentBytes
	if segment == maxSegmentBytes {
		segment = 0
	}
	plan := diskspace.NewPlan(int64(total), limits.ReserveBytes, segment)
	limits.SegmentBytes, r.smallState = plan.Segment, plan.Headroom/12
	err := plan.Check(r.opts.Dir)
	if err != nil && (r.dir.Stamp().HasLog || r.opts.SafetyOff || r.opts.testAnyDisk) {
		r.logger.Warn("this node may not recover by itself from a full disk", "event", "disk.full", "error", err)
		return plan, nil
	}
	return plan, err
}

// openMeter measures the disk. It runs before log and state are opened, so that a full disk has its reserves released
// by then.
func (r *Replica) openMeter(plan diskspace.Plan) *diskspace.Meter {
	return diskspace.Open(diskspace.Config{
		Dir: r.dir, Path: r.opts.Dir, Plan: plan, NoReserve: r.opts.SafetyOff, Logger: r.logger,
		LogWaits: r.room.full.Load, Changed: r.roomChanged, Done: r.done,
	})
}

// openLogAndState opens both. On a full disk it first removes what they do not need, because opening the state writes.
func (r *Replica) openLogAndState(plan diskspace.Plan, logOptions wal.LogOptions) error {
	o, level := &r.opts, r.meter.Status().Level
	logOptions.Allowance = r.meter.LogAllowance
	log, err := r.dir.OpenLog(logOptions)
	if err != nil {
		return err
	}
	r.log, r.lend = log, r.meter.Lend
	log.Tight(level != command.RoomOK)
	if level == command.RoomFull {
		log.Idle(true)
		if err := log.Cut(log.FirstIndex()); err != nil {
			return err
		}
		_ = r.dir.RemoveLeftovers(group) // opening the state reports what is wrong with it
	}
	stateOptions := kv.StateOptions{
		Group: group, Fatal: r.fail, Wait: r.meter.Await, CacheBytes: o.Limits.CacheBytes,
		MemTableBytes: o.Limits.MemTableBytes, Layout: stored.Layout(), Log: log, Space: r.meter, TableBytes: plan.Table,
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

// roomChanged passes a new level of this node's disk on to Raft, the log and the keep step.
func (s *steps) roomChanged(level command.Room) {
	s.roomFound(level)
	if log, ok := s.log.(*wal.Log); ok && log != nil {
		log.Tight(level != command.RoomOK)
	}
	s.tight.Store(level != command.RoomOK)
}

// roomLoop measures the free space and watches the writes to the log: the room goroutine.
func (r *Replica) roomLoop(stop <-chan struct{}) {
	r.roomFound(r.meter.Status().Level)
	if hung := r.meter.Run(stop, &r.watchdog); hung {
		r.fence()
	}
}

// ErrHung is what ends a node whose write to the log didn't return. The process has to end, and may not be able to: the
// system waits for the disk with it.
var ErrHung = errors.New("oncemq: the disk is not responding")

// fence ends a node whose disk hangs: its clients and peers are let go now, whatever the disk does. Only then the
// process ends, for the sockets of one that waits for its disk outlive it.
func (r *Replica) fence() {
	err := fmt.Errorf("%w: a write to the log in %s hasn't returned for %d s; the node is exiting",
		ErrHung, r.opts.Dir, diskspace.HungSeconds)
	r.logger.Error("fatal error; the node is exiting", "event", "node.failed", "error", err)
	r.finish(err)
}

// RoomStatus is what is known here of the room.
func (r *Replica) RoomStatus() RoomStatus {
	m := r.meter.Status()
	room := RoomStatus{Disk: m.Level, Total: m.Total, Free: m.Free, Reserve: m.Reserve, Held: m.Held, Waiting: m.Waiting}
	if r.files != nil {
		room.Reclaimable = uint64(r.files.ReclaimableBytes())
	}
	if detail := r.room.detail.Load(); detail != nil {
		room.Cluster = *detail
	}
	return room
}
