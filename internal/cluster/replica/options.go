package replica

import (
	"cmp"
	"context"
	"log/slog"
	"net"
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/cluster/peer"
	"github.com/oncemq/oncemq/internal/storage/fsys"
	"github.com/oncemq/oncemq/internal/transport/nowait"
)

// Mailbox receives the effects for this node's connections. An effect is one result of applying a log entry,
// such as an acknowledgement or a delivery. The methods are called on the goroutine that applies entries, one
// at a time and in log order. They must not block, and must call no method of the Replica except Propose.
type Mailbox interface {
	// Deliver passes on the effects for the connection with the ID local, in order. It is called once per
	// connection for each group of entries. The slice is reused afterwards, so Deliver must copy it.
	Deliver(local uint64, effects []command.Effect)
	// EpochBegun reports the start of an epoch, a period in which the cluster allows this node to serve
	// clients.
	EpochBegun(epoch command.Epoch)
	// EpochEnded reports that the node's epoch is over, after all earlier effects have been delivered. The
	// mailbox must close all clients with amqp:connection:forced and the given reason. Unanswered commands may
	// or may not have been applied. The Replica asks for a new epoch by itself.
	EpochEnded(reason string)
}

// EagerMailbox is a Mailbox that can handle one connection's effects on the apply goroutine, to save a wake-up.
type EagerMailbox interface {
	// DeliverLast replaces Deliver for the last connection of a small group of entries. If the result is not nil, the
	// connection handles the effects only when the Replica calls the result's Finish method. Unlike the
	// Mailbox's methods, Finish may call any method of the Replica that a connection may call.
	DeliverLast(local uint64, effects []command.Effect) interface{ Finish() }
}

// Options configures a Replica. Node, Dir and Mailbox are required. Peers is required too if the directory is
// empty.
type Options struct {
	// Node is this node's Raft ID.
	Node command.NodeID
	// Peers holds the peer addresses of the 1, 3 or 5 nodes that bootstrap the cluster, including this one.
	// Once the directory belongs to a cluster, Peers may be empty or hold only this node's address. A longer
	// list must name the same nodes as at bootstrap, and overrides the addresses that those nodes announce.
	Peers map[command.NodeID]string
	// PeerHints are further addresses, by node ID, to try if a member is not at its known address.
	PeerHints map[uint64]string
	// Name is the node's display name; if it is empty, the node keeps its current one. Addresses are where
	// clients and peers reach the node. Addresses.Peer defaults to the node's entry in Peers.
	Name      string
	Addresses command.Addresses
	// Dir is the path of the data directory in FS, which defaults to the operating system's file system.
	Dir string
	FS  fsys.FS
	// Activity answers another node's [Replica.AskActivity], and must be safe for concurrent use. If it is nil,
	// such requests are refused.
	Activity func(ctx context.Context, list string) ([]byte, error)
	// WrongPort is [peer.Config.WrongPort].
	WrongPort func(client net.Addr, text string)
	// SafetyOff makes the node answer before replication and fsync, for the demo only (see safety.go). The
	// directory must be empty, or must have been created with this option.
	SafetyOff bool
	// AvoidLeading makes the node lead only if no other can, or if leadership is transferred to it.
	AvoidLeading bool

	// Mailbox receives the effects. It is not called before Run.
	Mailbox Mailbox
	// CutOff is called with true when the node has lost contact with a majority or is stopping, and with false
	// when it has contact again. It must not block. It may be nil.
	CutOff func(bool)
	// Fatal is called once, on any goroutine, when the node cannot continue: after a failed write or fsync
	// (rule C14 in internal/rules.md), corruption that it cannot recover from, or a panic in the state
	// machine. It must end the process. If it is nil, the replica stops writing and Run returns the error.
	Fatal func(error)
	// Version is the binary's version, for messages. It is shortened to command.MaxVersion bytes.
	Version string
	// Logger defaults to slog.Default().
	Logger *slog.Logger

	// Listener accepts connections from peers, and the Replica closes it. If it is nil, Open listens at this
	// node's address in Peers. A single node does not, so it needs a Listener if others are to join it.
	Listener net.Listener
	// Security protects the connections between nodes. If it is nil they use plaintext, which is meant for
	// loopback.
	Security peer.Security
	// Joiner admits new nodes, and needs Security. If it is nil, no node can join through this one.
	Joiner peer.Joiner
	// Dial connects to a peer. The default uses TCP.
	Dial func(ctx context.Context, address string) (net.Conn, error)
	// WallClock returns the time in milliseconds since 1970. The default uses time.Now.
	WallClock func() int64
	// CPUTime returns the CPU time that the process has used, to tell a busy node from a slow one. It may be nil.
	CPUTime func() time.Duration
	// NewTimer makes the Raft step's timer. The default is nowait.RuntimeTimer, which follows a test's fake clock.
	NewTimer func(fire func()) nowait.Timer

	// Synced is called after each append to the log, with its duration including the fsync, its number of
	// entries and their size. It must be quick, and may be nil.
	Synced func(took time.Duration, entries, bytes int)

	Limits Limits

	testMachine func(State) (machine, error) // replaces the state machine
	testFault   func() error                 // makes a write to the log fail
	testAnyDisk bool                         // accepts a new directory on a disk that is too small
	testDrop    func(entry []byte) bool      // drops an entry on the leader [1.1]
}

// Limits holds the sizes and intervals of a replica. A field that is zero gets its default.
type Limits struct {
	// Tick is the interval of Raft's ticks. The leader sends heartbeats on every tick, and an election starts
	// after 5 to 9 ticks without one. The default is 100 ms.
	Tick time.Duration
	// EntryBytes is the maximum size of an entry, unless it holds a single larger record (one node's batch of
	// commands). The default is 256 KiB.
	EntryBytes int
	// EntriesInFlight is how many uncommitted entries the leader may have, by default 64. BytesInFlight is the size
	// from which it adds no more, by default that of four full entries.
	EntriesInFlight, BytesInFlight int
	// ApplyBehindBytes is how many bytes the leader may have proposed and not applied before it stops
	// proposing. The default is 4 MiB.
	ApplyBehindBytes int
	// UnansweredProposals is how many proposals the node takes while none is applied. If it has had more for 10 s, it
	// closes its clients. The default is 10,000.
	UnansweredProposals int
	// PeerQueueBytes limits the send queue of each stream to a peer. When it is full, Raft messages are
	// dropped, and commands for the leader are sent later. The default is 16 MiB.
	PeerQueueBytes int
	// LogFlushBytes is the log size above which the state is flushed, so that the log can be truncated [6.2].
	// The default is 256 MiB.
	LogFlushBytes int64
	// RetainBytes is how much of the log is kept for a lagging node. A node that lags further gets a
	// checkpoint, which is a copy of the state. HoldBytes is how much more is kept while a checkpoint is on
	// offer. Each defaults to 8 GiB, or a fifth of the disk if that is less.
	RetainBytes, HoldBytes int64
	// FetchBytes limits the bytes per second sent to nodes that fetch a checkpoint. The default is 100 MiB.
	FetchBytes int64
	// ScrubEvery is how often the log and the state are checked for corruption, by default every 24 h.
	// ScrubBytes is the minimum rate of that check in bytes per second, by default 1 MiB.
	ScrubEvery time.Duration
	ScrubBytes int64
	// RecoverPause delays a recovery when corruption keeps coming back. The delay doubles with each further
	// recovery, up to 300 times this value. The default is 1 s.
	RecoverPause time.Duration
	// OfferFor is how long a checkpoint is kept after it was last requested or fetched. The default is 60 s.
	OfferFor time.Duration
	// SegmentBytes is the size of a log segment. The default is 64 MiB, or 1/128 of the disk if that is less.
	SegmentBytes int64
	// ReserveBytes is the disk space that is set aside so that a full node can still write the entries that
	// free space [8.5]. The default is a third of the headroom of a [diskspace.Plan].
	ReserveBytes int64
	// StateBytes is the node's memory budget for the state, measured by the state's own estimate of its size
	// [8.5]. With 0 the node reports no budget.
	StateBytes int64
	// CacheBytes and MemTableBytes are passed to the store, which has its own defaults.
	CacheBytes    int64
	MemTableBytes uint64
	// MessageCacheBytes is [state.Paging.CacheBytes], for tests.
	MessageCacheBytes uint64
	// MaintainEvery is the interval of the maintenance step and of the leader's housekeeping. The default is 1
	// s.
	MaintainEvery time.Duration
}

// maxSegmentBytes is the default size of a log segment on a disk that is not small.
const maxSegmentBytes = 64 << 20

// maxRetainBytes is the default for RetainBytes and HoldBytes on a large disk.
const maxRetainBytes = 8 << 30

func (l Limits) withDefaults() Limits {
	l.Tick = cmp.Or(l.Tick, 100*time.Millisecond)
	l.MaintainEvery = cmp.Or(l.MaintainEvery, time.Second)
	l.RetainBytes = cmp.Or(l.RetainBytes, maxRetainBytes)
	l.HoldBytes = cmp.Or(l.HoldBytes, maxRetainBytes)
	l.FetchBytes = cmp.Or(l.FetchBytes, 100<<20)
	l.ScrubEvery = cmp.Or(l.ScrubEvery, 24*time.Hour)
	l.ScrubBytes = cmp.Or(l.ScrubBytes, 1<<20)
	l.RecoverPause = cmp.Or(l.RecoverPause, time.Second)
	l.OfferFor = cmp.Or(l.OfferFor, time.Minute)
	l.LogFlushBytes = cmp.Or(l.LogFlushBytes, 256<<20)
	l.SegmentBytes = cmp.Or(l.SegmentBytes, maxSegmentBytes)
	l.EntryBytes = cmp.Or(l.EntryBytes, 256<<10)
	l.EntriesInFlight = cmp.Or(l.EntriesInFlight, 64)
	l.BytesInFlight = cmp.Or(l.BytesInFlight, 4*l.EntryBytes)
	l.ApplyBehindBytes = cmp.Or(l.ApplyBehindBytes, 4<<20)
	l.UnansweredProposals = cmp.Or(l.UnansweredProposals, 10_000)
	l.PeerQueueBytes = cmp.Or(l.PeerQueueBytes, 16<<20)
	return l
}
