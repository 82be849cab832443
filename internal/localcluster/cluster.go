package localcluster

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"time"
)

// Config describes the nodes to start.
type Config struct {
	// Binary is the oncemq executable.
	Binary string
	// Dir receives the data directories node1, node2 and so on, and the logs node1.log, node2.log and so on.
	Dir string
	// Nodes is 1, 3 or 5.
	Nodes int
	// SafetyOff gives every node --safety off.
	SafetyOff bool
	// Flags are added to the command line of every node.
	Flags []string
	// Data, if set, returns a node's data directory, instead of the one under Dir.
	Data func(node int) string
	// Dial, if set, returns the address that the node from dials to reach the node to, whose peer address is
	// addr. Use it to put a proxy between them.
	Dial func(from, to int, addr string) string
	// Network, if set, returns the flags that replace --node, --listen and --peers.
	Network func(n *Node, all []*Node) []string
	// Wrap, if set, returns a prefix for a node's command line, such as setpriv with its flags. That command
	// must exec the node, because signals go to its process.
	Wrap func(node int) []string
}

// peers returns the value of --peers for one node.
func (cfg *Config) peers(from int, all []*Node) string {
	var list []string
	for _, to := range all {
		addr := to.Peer
		if to.ID != from && cfg.Dial != nil {
			addr = cfg.Dial(from, to.ID, addr)
		}
		list = append(list, fmt.Sprintf("%d=%s", to.ID, addr))
	}
	return strings.Join(list, ",")
}

// node returns a node that is not started yet.
func (cfg *Config) node(id int, addrs []string) *Node {
	n := &Node{
		ID: id, AMQP: addrs[0], Peer: addrs[1], Admin: addrs[2],
		Dir:     filepath.Join(cfg.Dir, fmt.Sprintf("node%d", id)),
		LogPath: filepath.Join(cfg.Dir, fmt.Sprintf("node%d.log", id)),
	}
	if cfg.Data != nil {
		n.Dir = cfg.Data(id)
	}
	return n
}

// commandLine returns the program and arguments that start n as a member of all.
func (cfg *Config) commandLine(n *Node, all []*Node) []string {
	var line []string
	if cfg.Wrap != nil {
		line = append(line, cfg.Wrap(n.ID)...)
	}
	line = append(line, cfg.Binary, "serve", "--dev", "--data", n.Dir, "--admin", n.Admin)
	if cfg.Network != nil {
		line = append(line, cfg.Network(n, all)...)
	} else {
		line = append(line, "--node", strconv.Itoa(n.ID), "--listen", n.AMQP, "--peers", cfg.peers(n.ID, all))
	}
	if cfg.SafetyOff {
		line = append(line, "--safety", "off")
	}
	return append(line, cfg.Flags...)
}

// Cluster is a set of nodes. Its methods are safe for concurrent use.
type Cluster struct {
	nodes      []*Node
	spawner    *spawner
	unexpected chan Ended
	closed     sync.Once
	err        error // the result of Close
}

// Start starts the nodes without waiting until they are ready. Unless it fails, the caller must close the
// cluster.
func Start(cfg Config) (*Cluster, error) {
	addrs, err := FreeAddrs(3 * cfg.Nodes)
	if err != nil {
		return nil, err
	}
	c := &Cluster{spawner: newSpawner(), unexpected: make(chan Ended, 16)}
	for i := range cfg.Nodes {
		n := cfg.node(i+1, addrs[3*i:3*i+3])
		n.cluster = c
		c.nodes = append(c.nodes, n)
	}
	for _, n := range c.nodes {
		n.line = cfg.commandLine(n, c.nodes)
		if err := n.Start(); err != nil {
			return nil, errors.Join(err, c.Close())
		}
	}
	return c, nil
}

// Nodes returns the nodes in the order of their IDs, which start at 1.
func (c *Cluster) Nodes() []*Node { return c.nodes }

// URLs returns a client's address list. It starts at the node with index first and wraps around, so that
// clients can be spread over the nodes.
func (c *Cluster) URLs(first int) string {
	var urls []string
	for i := range c.nodes {
		urls = append(urls, "amqp://"+c.nodes[(first+i)%len(c.nodes)].AMQP)
	}
	return strings.Join(urls, ",")
}

// Ended reports a node whose process exited unexpectedly.
type Ended struct {
	Node *Node
	Err  error // names the node, its exit status and its log
}

// Unexpected returns a channel that reports each node that exits without SIGKILL, SIGTERM or ExpectEnd from
// this package.
func (c *Cluster) Unexpected() <-chan Ended { return c.unexpected }

// WaitReady waits until every node's /readyz succeeds.
func (c *Cluster) WaitReady(ctx context.Context) error {
	for _, n := range c.nodes {
		if err := n.WaitReady(ctx); err != nil {
			return err
		}
	}
	return nil
}

// Leader polls until a node reports that it is the leader. If several do, it returns the one with the highest
// term.
func (c *Cluster) Leader(ctx context.Context) (*Node, error) {
	for {
		var leader *Node
		var term uint64
		for _, n := range c.nodes {
			if st, err := n.Status(ctx); err == nil && st.Role == "leader" && st.Term >= term {
				leader, term = n, st.Term
			}
		}
		if leader != nil {
			return leader, nil
		}
		select {
		case <-ctx.Done():
			return nil, fmt.Errorf("waiting for a leader: %w", ctx.Err())
		case <-time.After(20 * time.Millisecond):
		}
	}
}

// ByAMQP returns the node with this client address, or nil.
func (c *Cluster) ByAMQP(addr string) *Node {
	for _, n := range c.nodes {
		if n.AMQP == addr {
			return n
		}
	}
	return nil
}

// stopGrace is how long a node may take to exit after SIGTERM. All nodes stop at once, so its shutdown steps
// have no majority and time out after about 6 s. It then flushes, which is slow on a busy disk.
const stopGrace = 30 * time.Second

// Close sends SIGTERM to all nodes, and kills those that have not exited after 30 s. Its error names the nodes
// that did not stop cleanly.
func (c *Cluster) Close() error {
	c.closed.Do(func() {
		var wg sync.WaitGroup
		errs := make([]error, len(c.nodes))
		for i, n := range c.nodes {
			wg.Go(func() { errs[i] = n.stop(stopGrace) })
		}
		wg.Wait()
		c.spawner.close()
		c.err = errors.Join(errs...)
	})
	return c.err
}
