package gateway

import (
	"cmp"
	"sync/atomic"
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/budget"
)

// Config holds the settings that all connections of a node share. A zero field selects its default.
type Config struct {
	// Dev gives the principal Anonymous every permission. Without it, Anonymous has none.
	Dev bool
	// Denied is told of each confirmed denial. It may be nil, and must be quick.
	Denied func(principal string, right command.Permission, address string)
	// Deleted is told of each queue or topic that a client deletes, except temporary ones. It may be nil, and must be
	// quick.
	Deleted func(principal, address string)
	// Browsed is told of each browser that a client opens on an existing address. It may be nil, and must be quick.
	Browsed func(principal, address string)
	// Decided is told how long each transaction lasted, and how long its decision took. It may be nil, and must be quick.
	Decided func(total, decision time.Duration)
	// Slow reports whether this node is so much slower than the others that clients should move. It may be nil, and must
	// be quick.
	Slow func() bool
	// ClusterTime converts a time of this node's clock to the cluster's. It may be nil, and must be quick.
	ClusterTime func(time.Time) time.Time
	// ClusterID returns an ID that outlasts restores and promotions. It may be nil, and must be quick.
	ClusterID func() [16]byte
	// OpenTimeout limits the wait for a connection to be opened in the log (default 5 s).
	OpenTimeout time.Duration
	// TxIdle and TxTotal are the transaction time-outs (defaults 60 s and 15 min), counted from the first operation.
	// That default of TxIdle is for AMQP. Other protocols have none for local transactions, and 5 min for XA branches.
	TxIdle, TxTotal time.Duration
	// Budget limits the memory of all connections (default budget.Default()).
	Budget *budget.Budget
	// Authorize, if set, replaces the permissions that the state grants. It is meant for tests.
	Authorize func(principal string, right command.Permission, address string) bool
}

// Node is what the connections of a node share, whatever their protocol. It is safe for concurrent use.
type Node struct {
	cfg        Config
	txIdleSet  bool          // Config.TxIdle is the operator's choice
	xaIdle     time.Duration // replaces Config.TxIdle for XA branches
	maxMessage int           // see Conn.MaxMessageSize
	log        Log
	lastEpoch  atomic.Uint64
	liveEpoch  atomic.Uint64 // equals lastEpoch until that ends, then 0
	txCounter  atomic.Uint64 // counts transactions without a number
	stats      [statsFields]atomic.Int64
	buffers    bufferPool
	recent     atomic.Pointer[recentMessages] // of the latest epoch
	schedules  sendSchedules
	branches   branchTable
	moves      moveCounts
}

// NewNode returns a node that proposes to log. It starts nothing.
func NewNode(cfg Config, log Log) *Node {
	cfg.OpenTimeout = cmp.Or(cfg.OpenTimeout, 5*time.Second)
	txIdleSet := cfg.TxIdle != 0
	// Artemis gives a branch 5 min. Its client sends acknowledgements in batches, so a busy branch can look idle.
	xaIdle := cmp.Or(cfg.TxIdle, 5*time.Minute)
	cfg.TxIdle = cmp.Or(cfg.TxIdle, 60*time.Second)
	cfg.TxTotal = cmp.Or(cfg.TxTotal, 15*time.Minute)
	cfg.Budget = cmp.Or(cfg.Budget, budget.Default())
	if cfg.ClusterTime == nil {
		cfg.ClusterTime = func(t time.Time) time.Time { return t }
	}
	if cfg.ClusterID == nil {
		cfg.ClusterID = func() [16]byte { return [16]byte{} }
	}
	if cfg.Denied == nil {
		cfg.Denied = func(string, command.Permission, string) {}
	}
	n := &Node{cfg: cfg, txIdleSet: txIdleSet, xaIdle: xaIdle, log: log, buffers: make(bufferPool, maxPooled)}
	n.maxMessage = int(min(MaxMessageSize, cfg.Budget.Limits().Message))
	n.branches.init(n)
	n.recent.Store(new(recentMessages))
	return n
}

// EpochBegun sets the node's epoch. Connections are accepted afterwards.
func (n *Node) EpochBegun(epoch command.Epoch) {
	n.recent.Store(new(recentMessages)) // the node may have joined another cluster, which uses the same numbers
	n.lastEpoch.Store(uint64(epoch))
	n.liveEpoch.Store(uint64(epoch))
}

// EpochEnded stops all deliveries at once, even on connections that have not seen Endpoint.EndEpoch yet: their messages
// now belong to others [3.8]. Call it before the log can grant a lease for the entry that ended the epoch.
func (n *Node) EpochEnded() { n.liveEpoch.Store(0) }

// EndOrphan ends a connection that the log opened after its socket was given up. It ignores other effects.
func (n *Node) EndOrphan(e *command.Effect) {
	detail, ok := e.Detail.(*command.ConnOpened)
	if e.Kind == command.EffectConnOpened && ok && e.Refusal == nil {
		n.log.Propose(command.Append(nil, &command.ConnEnd{Conn: detail.Conn, Cause: command.EndForced}))
	}
}

// Log returns the log that the node's connections propose to.
func (n *Node) Log() Log { return n.log }

// Budget returns the memory budget of the node's connections.
func (n *Node) Budget() *budget.Budget { return n.cfg.Budget }

const (
	maxPooled      = 16 // about as many as connections work at one time
	pooledSize     = 4 << 10
	maxPooledBytes = 2 * command.MaxPartBytes
)

// bufferPool keeps the buffers in which records are gathered.
type bufferPool chan []byte

func (p bufferPool) get() []byte {
	select {
	case b := <-p:
		return b
	default:
		return make([]byte, 0, pooledSize)
	}
}

func (p bufferPool) put(b []byte) {
	if cap(b) > maxPooledBytes {
		return
	}
	select {
	case p <- b[:0]:
	default:
	}
}
