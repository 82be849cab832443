package replica

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/storage/fsys"
	"github.com/oncemq/oncemq/internal/testing/testkit"
)

// cluster runs replicas in this process, connected by a network in memory. Its tests run in simulated time, which
// passes only while all goroutines wait. So no timeout ends because the machine is slow.
type cluster struct {
	t     testing.TB
	peers map[command.NodeID]string
	dirs  map[command.NodeID]string
	nodes map[command.NodeID]*member
	wire  *wire
	opts  func(*Options) // adjusts every member's options
}

// member is a running replica and its mailbox.
type member struct {
	*Replica
	box  *recordingMailbox
	ran  chan error
	id   command.NodeID
	mach *countingMachine
}

// recordingMailbox is a Mailbox that records everything it receives.
type recordingMailbox struct {
	mu     sync.Mutex
	got    [][]byte
	epochs []command.Epoch
	ends   []string
}

func (b *recordingMailbox) Deliver(_ uint64, effects []command.Effect) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, e := range effects {
		b.got = append(b.got, e.Payload)
	}
}

func (b *recordingMailbox) EpochBegun(e command.Epoch) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.epochs = append(b.epochs, e)
}

func (b *recordingMailbox) EpochEnded(reason string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.ends = append(b.ends, reason)
}

func (b *recordingMailbox) counts() (got, begun, ended int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return len(b.got), len(b.epochs), len(b.ends)
}

// emptyCluster returns a cluster without nodes.
func emptyCluster(t testing.TB, opts func(*Options)) *cluster {
	return &cluster{
		t: t, peers: map[command.NodeID]string{}, dirs: map[command.NodeID]string{},
		nodes: map[command.NodeID]*member{}, wire: newWire(new(memNetwork)), opts: opts,
	}
}

// place gives a node an address and a directory.
func (c *cluster) place(id command.NodeID) {
	c.peers[id], c.dirs[id] = fmt.Sprintf("node-%d:1", id), c.t.TempDir()
	c.t.Cleanup(func() { // runs before the directory is removed
		if m := c.nodes[id]; m != nil {
			_ = m.Close() // a test may have broken its disk
		}
	})
}

// newCluster bootstraps a cluster of size nodes, and waits until all are ready.
func newCluster(t testing.TB, size int, opts func(*Options)) *cluster {
	c := emptyCluster(t, opts)
	for id := range command.NodeID(size) {
		c.place(id + 1)
	}
	for id := range c.peers {
		c.start(id)
	}
	c.ready()
	return c
}

var verbose = os.Getenv("REPLICA_LOG") != ""

func (c *cluster) options(id command.NodeID, b *recordingMailbox) Options {
	out := io.Discard
	if verbose {
		out = os.Stderr
	}
	own := c.peers[id]
	listener, err := c.wire.network.listen(own)
	testkit.Must(c.t, err)
	o := Options{
		Listener: listener, FS: unsyncedFS{fsys.Default}, Limits: Limits{SegmentBytes: 256 << 10},
		Node: id, Peers: c.peers, Dir: c.dirs[id], Mailbox: b, testMachine: newCountingMachine,
		Logger: slog.New(slog.NewTextHandler(out, nil)).With("node", uint64(id)),
		Dial:   func(_ context.Context, address string) (net.Conn, error) { return c.wire.dial(own, address) },
	}
	if c.opts != nil {
		c.opts(&o)
	}
	return o
}

// start opens and runs a node.
func (c *cluster) start(id command.NodeID) *member {
	c.t.Helper()
	m := &member{box: &recordingMailbox{}, ran: make(chan error, 1), id: id}
	r, err := Open(c.options(id, m.box))
	if err != nil {
		c.t.Fatal(err)
	}
	m.Replica = r
	m.mach, _ = r.fsm.(*countingMachine)
	c.nodes[id] = m
	go func() { m.ran <- r.Run(context.Background()) }()
	return m
}

// ready waits until all running nodes are ready.
func (c *cluster) ready() {
	c.t.Helper()
	c.wait("all nodes ready", func() bool {
		for _, m := range c.nodes {
			if m.Ready() != nil {
				return false
			}
		}
		return true
	})
}

// kill stops a node as kill -9 would.
func (c *cluster) kill(id command.NodeID) {
	c.nodes[id].Close()
	delete(c.nodes, id)
}

func (c *cluster) wait(what string, ok func() bool) {
	c.t.Helper()
	deadline := time.Now().Add(testkit.Patience)
	poll := time.NewTicker(time.Millisecond)
	defer poll.Stop()
	for !ok() {
		if time.Now().After(deadline) {
			for _, m := range c.nodes {
				c.t.Logf("node %d: %+v ready %v", m.id, m.Status(), m.Ready())
			}
			c.t.Fatalf("never: %s", what)
		}
		<-poll.C
	}
}

// leader waits until all running nodes agree on a leader, and returns it.
func (c *cluster) leader() *member {
	c.t.Helper()
	var leader *member
	c.wait("a leader", func() bool {
		leader = nil
		for _, m := range c.nodes {
			if s := m.Status(); s.Role == roleLeader {
				leader = m
			}
		}
		if leader == nil {
			return false
		}
		for _, m := range c.nodes {
			if m.Status().Leader != leader.id {
				return false
			}
		}
		return true
	})
	return leader
}

// follower returns any node other than the leader.
func (c *cluster) follower() *member {
	l := c.leader()
	for _, id := range []command.NodeID{1, 2, 3} {
		if m := c.nodes[id]; m != nil && id != l.id {
			return m
		}
	}
	c.t.Fatal("no follower")
	return nil
}

// shortCtx returns a context that ends in time, so that a test fails with a message instead of hanging.
func (c *cluster) shortCtx() context.Context {
	ctx, cancel := context.WithTimeout(context.Background(), testkit.Patience)
	c.t.Cleanup(cancel)
	return ctx
}

// write proposes a body through m, and waits until m has applied it.
func (c *cluster) write(m *member, text string) {
	c.t.Helper()
	if err := m.RawWriter().Write(c.shortCtx(), body(text)); err != nil {
		c.t.Fatalf("writing %q through node %d: %v", text, m.id, err)
	}
}

// body returns an encoded command, which the counting machine only counts.
func body(text string) []byte {
	return command.Append(nil, &command.QueueCreate{Name: text})
}

// awaitSameBodies waits until all running nodes have applied the same bodies, and returns their number.
func (c *cluster) awaitSameBodies() uint64 {
	c.t.Helper()
	var n uint64
	c.wait("equal digests at equal indexes", func() bool {
		var sums, counts []uint64
		for _, m := range c.nodes {
			m.mach.mu.Lock()
			sums, counts = append(sums, m.mach.sum), append(counts, m.mach.bodies)
			m.mach.mu.Unlock()
		}
		n = counts[0]
		return len(slices.Compact(sums)) == 1 && len(slices.Compact(counts)) == 1
	})
	return n
}

// wire is the network between the members. Each direction can be cut separately.
type wire struct {
	network *memNetwork

	mu    sync.Mutex
	cut   map[string]bool // from+">"+to
	conns map[*wiredConn]struct{}
}

type wiredConn struct {
	net.Conn
	wire *wire
	way  string
}

func newWire(network *memNetwork) *wire {
	return &wire{network: network, cut: map[string]bool{}, conns: map[*wiredConn]struct{}{}}
}

func (w *wire) dial(from, to string) (net.Conn, error) {
	way := from + ">" + to
	if w.isCut(way) {
		return nil, fmt.Errorf("dialling: %w", timeoutError{})
	}
	conn, err := w.network.dial(to)
	if err != nil {
		return nil, err
	}
	c := &wiredConn{conn, w, way}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.conns[c] = struct{}{}
	return c, nil
}

func (w *wire) isCut(way string) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.cut[way]
}

// isolate cuts a node off from all others, or reconnects it.
func (c *cluster) isolate(id command.NodeID, cut bool) {
	w := c.wire
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, other := range c.peers {
		if other == c.peers[id] {
			continue
		}
		for _, way := range []string{c.peers[id] + ">" + other, other + ">" + c.peers[id]} {
			w.cut[way] = cut
			for conn := range w.conns {
				if conn.way == way && cut {
					conn.Conn.Close()
					delete(w.conns, conn)
				}
			}
		}
	}
}

type timeoutError struct{}

func (timeoutError) Error() string { return "the wire is cut: timeout" }
func (timeoutError) Timeout() bool { return true }

// breakAll closes all current connections, but allows new ones.
func (w *wire) breakAll() {
	w.mu.Lock()
	defer w.mu.Unlock()
	for conn := range w.conns {
		conn.Conn.Close()
		delete(w.conns, conn)
	}
}
