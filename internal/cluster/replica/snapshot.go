package replica

import (
	"encoding/binary"
	"errors"
	"log/slog"
	"math"
	"sync/atomic"
	"time"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/oncemq/oncemq/internal/cluster/snapshot"
	"github.com/oncemq/oncemq/internal/storage"
)

// A node that needs entries which the leader has truncated gets a checkpoint instead: a copy of the stored
// state at one index. Raft plays only a small part in that. The leader's MsgSnap carries no state, only an
// offer that names the checkpoint, and the lagging node hides that message from its own Raft instance.
//
// The node fetches and verifies the files in the background, and then stops with ErrInstalled. The next Open
// replaces its log and state with the checkpoint, and the node rejoins like one that was restarted. The leader
// simply repeats the offer until the node can follow its log again.

// Offer identifies a checkpoint that a node has created for lagging nodes.
type Offer = snapshot.Offer

// appendOffer encodes the data of a MsgSnap: the first index of the sender's log, the node that has the
// checkpoint, and the checkpoint's ID. docs/format/peer.md describes the format.
func appendOffer(dst []byte, o *Offer, first uint64) []byte {
	dst = binary.AppendUvarint(binary.AppendUvarint(dst, first), o.Node)
	return append(dst, o.ID[:]...)
}

// decodeOffer returns the offer in a MsgSnap, and the first index of the sender's log.
func decodeOffer(m *pb.Message) (o Offer, first uint64, ok bool) {
	meta, b := m.GetSnapshot().GetMetadata(), m.GetSnapshot().GetData()
	first, n := binary.Uvarint(b)
	if n <= 0 {
		return o, 0, false
	}
	node, k := binary.Uvarint(b[n:])
	if k <= 0 || len(b) != n+k+len(o.ID) {
		return o, 0, false
	}
	o = Offer{ID: [16]byte(b[n+k:]), Node: node, Index: meta.GetIndex(), Term: meta.GetTerm()}
	return o, first, o.Index > 0 && o.Term > 0
}

// onSnapshot handles the leader's offer of a checkpoint, and reports whether to pass m, which it may have
// modified, on to Raft. Raft may only see an offer that it will decline, and its reply then tells the leader
// how far this node's log goes. If Raft accepted an offer, it would discard the log before the checkpoint is
// here.
func (g *logGuard) onSnapshot(m *pb.Message) (step bool) {
	status := g.node.BasicStatus()
	o, first, ok := decodeOffer(m)
	switch {
	case m.GetTerm() < status.GetTerm():
		return true // Raft knows how to answer a deposed leader
	case !ok || m.GetTerm() > status.GetTerm() || status.RaftState != raft.StateFollower:
		return false // a heartbeat will update the term, and the offer will be repeated
	case g.capacity.own.stuckAt != 0 && o.Index >= g.capacity.own.stuckAt:
		g.fetch(o) // Raft would also count the entries that wait in memory
		return false
	case o.Index <= status.GetCommit():
		return true
	}
	if term, err := g.termAt(o.Index); err == nil && term == o.Term {
		return true // the log already has that entry, so Raft only learns that it is committed
	}
	if status.GetCommit()+1 >= first {
		// The leader's log still has the entries that this node needs, but the leader does not know that. Lower
		// the offer's index, so that Raft declines it and reports its own position.
		older := proto.Clone(m.Snapshot).(*pb.Snapshot)
		older.Metadata.Index = proto.Uint64(status.GetCommit())
		m.Snapshot = older
		return true
	}
	g.fetch(o)
	return false
}

// fetch has the node fetch an offered checkpoint.
func (g *logGuard) fetch(o Offer) {
	g.out.fetch = &o
	// count this as lag; heartbeats do not reveal it, because their commit index stops at this node's log
	g.lag.known = max(g.lag.known, o.Index)
}

// offers manages the checkpoint that this node offers to others. There is at most one at a time, in made. The
// fields that are not atomic belong to the maintenance step (maintenance.go), which runs about once a second.
type offers struct {
	log  Log
	make func() (Offer, error) // nil if this node creates no checkpoints
	drop func(Offer)
	// onCorrupt is called if corruption prevents creating a checkpoint. If it is nil, such corruption stops the
	// node.
	onCorrupt func(error)
	wake      chan struct{} // capacity 1; signals that a checkpoint has been requested

	made      atomic.Pointer[Offer]
	wanted    atomic.Bool
	need      atomic.Uint64 // the index that the next checkpoint must reach, or 0 if none is requested
	touched   atomic.Bool   // a node has requested or fetched the checkpoint since the last step
	idleSince time.Duration // when the checkpoint was last requested or fetched, or the slowest node last advanced
	// syncedByAll is the index that every node had on disk at the last step.
	syncedByAll uint64
	// recentApplied holds this node's applied index at the last three steps, oldest first.
	recentApplied [3]uint64
	loggedAt      time.Duration // when a failure was last logged

	// sent, if not nil, returns how many bytes of files other nodes have fetched, and lastSent is its result at
	// the last step. usedAt is the last time that bytes were fetched, the checkpoint was created, or the
	// slowest node advanced. Unlike idleSince, it ignores mere requests.
	sent     func() int64
	lastSent int64
	usedAt   time.Duration
	// largest is the largest size of the state since the checkpoint was created, in bytes.
	largest int64
}

// noRecentApplied is the value of recentApplied for a new checkpoint. No node can have reached these indexes.
var noRecentApplied = [3]uint64{math.MaxUint64, math.MaxUint64, math.MaxUint64}

// offered returns the checkpoint for a peer that needs truncated entries. A checkpoint is usable only while the
// log still has all entries after it. If there is no usable one, offered requests one and returns nil. Raft
// keeps calling until it gets a result.
func (s *offers) offered() *Offer {
	s.touched.Store(true)
	if o := s.made.Load(); o != nil && o.Index+1 >= s.log.FirstIndex() {
		return o
	}
	s.wanted.Store(true)
	select {
	case s.wake <- struct{}{}:
	default:
	}
	return nil
}

// atLeast returns a checkpoint that includes entry index, for a recovering or a full node. If there is none it
// returns nil, and one is created as soon as that entry is applied.
func (s *offers) atLeast(index uint64) *Offer {
	s.touched.Store(true)
	if o := s.made.Load(); o != nil && o.Index >= index && o.Index+1 >= s.log.FirstIndex() {
		return o
	}
	s.need.Store(index)
	select {
	case s.wake <- struct{}{}:
	default:
	}
	return nil
}

// due reports whether a checkpoint has been requested that the current one, old, does not satisfy. It consumes
// the request, unless that waits for an entry that is not applied yet.
func (s *offers) due(old *Offer, applied uint64) bool {
	usable := old != nil && old.Index+1 >= s.log.FirstIndex()
	if need := s.need.Load(); need > 0 && applied >= need {
		s.need.Store(0)
		if !usable || old.Index < need {
			return true
		}
	}
	return s.wanted.Swap(false) && !usable
}

// step creates a checkpoint if one is due.
func (s *offers) step(now time.Duration, applied uint64, logger *slog.Logger) error {
	if s.make == nil {
		return nil
	}
	if s.touched.Swap(false) {
		s.idleSince = now
	}
	old := s.made.Load()
	if s.due(old, applied) {
		s.forget(old)
		o, err := s.make()
		if errors.Is(err, storage.ErrDisk) || (errors.Is(err, storage.ErrCorrupt) && s.onCorrupt == nil) {
			return err
		}
		if errors.Is(err, storage.ErrCorrupt) {
			s.onCorrupt(err)
		}
		if err != nil {
			// The disk is most likely full. The lagging node will ask again.
			if s.loggedAt == 0 || now-s.loggedAt > logRepeatEvery {
				s.loggedAt = now
				logger.Error("cannot create a checkpoint for a lagging node", "event", "snapshot.failed", "error", err)
			}
			return nil
		}
		s.made.Store(&o)
		s.idleSince = now
		s.usedAt = now
		s.largest = 0
		s.recentApplied = noRecentApplied
	}
	return nil
}

// expire drops the checkpoint if it has been unused for longer than after, or if all nodes are past it and have
// caught up. While a checkpoint exists, the log keeps the entries that follow it, and a node that has just
// installed it needs them.
//
// The nodes have caught up if they have everything that this node had applied three steps ago. The caller also
// sets caughtUp if the log would keep the entries that they lack even without the checkpoint.
func (s *offers) expire(now, after time.Duration, syncedByAll, applied uint64, caughtUp bool) {
	caughtUp = caughtUp || syncedByAll >= s.recentApplied[0]
	s.recentApplied = [3]uint64{s.recentApplied[1], s.recentApplied[2], applied}
	if syncedByAll != s.syncedByAll {
		s.syncedByAll = syncedByAll
		s.idleSince = now
		s.usedAt = now
	}
	if o := s.made.Load(); o != nil && (now-s.idleSince > after || (syncedByAll > o.Index && caughtUp)) {
		s.forget(o)
	}
}

// dropOutsized drops the checkpoint if nothing has been fetched for longer than after, and the state has shrunk
// by a quarter or by slack bytes. size is the state's current size.
//
// A node that has no space for a checkpoint keeps asking for it, so expire never drops it. The checkpoint's
// hard links would then keep the files of consumed messages on this disk, while a new, smaller checkpoint might
// fit on the other node.
func (s *offers) dropOutsized(now, after time.Duration, size, slack int64) {
	if sent := s.sent(); sent != s.lastSent {
		s.lastSent, s.usedAt = sent, now
	}
	if s.largest = max(s.largest, size); now-s.usedAt > after && s.largest-size > min(slack, s.largest/4) {
		s.forget(s.made.Load())
	}
}

func (s *offers) forget(o *Offer) {
	if o != nil {
		s.made.Store(nil)
		s.drop(*o)
	}
}
