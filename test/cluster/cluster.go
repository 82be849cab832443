// Package cluster is package localcluster for tests: nodes of the real oncemq binary
// as child processes on loopback, whose faults are the test's. It adds what only tests
// need: the binary built once, disturbances, and proxies.
//
// A child dies with the test process and with the test that started it; a node that
// ends without having been told to fails the test. Methods are safe for concurrent
// use on different nodes.
package cluster

import (
	"context"
	"os"
	"syscall"
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/cli/localcluster"
)

// ReadyBound is how long a node may take from its start to being ready.
const ReadyBound = 60 * time.Second

// Cluster is a set of nodes with one static list of peers.
type Cluster struct {
	*localcluster.Cluster
	Nodes []*Node
	tb    testing.TB
}

// Node is one child process, which may be killed and started again over the same
// directory and addresses.
type Node struct {
	*localcluster.Node
	tb testing.TB
}

// Start starts n nodes and waits until all are ready.
func Start(tb testing.TB, n int) *Cluster {
	tb.Helper()
	return StartWith(tb, localcluster.Config{Dir: tb.TempDir(), Nodes: n})
}

// StartWith is Start with settings, of which Binary may be empty. The test fails where
// a node ended by itself or did not stop as it should, and then shows the logs.
func StartWith(tb testing.TB, cfg localcluster.Config) *Cluster {
	tb.Helper()
	if cfg.Binary == "" {
		cfg.Binary = Binary(tb)
	}
	inner, err := localcluster.Start(cfg)
	if err != nil {
		tb.Fatal(err)
	}
	c := &Cluster{Cluster: inner, tb: tb}
	for _, n := range inner.Nodes() {
		c.Nodes = append(c.Nodes, &Node{Node: n, tb: tb})
	}
	tb.Cleanup(c.finish)
	for _, node := range c.Nodes {
		node.WaitReady()
	}
	return c
}

// finish stops all nodes and says what was wrong with them.
func (c *Cluster) finish() {
	if err := c.Close(); err != nil {
		c.tb.Error(err)
	}
	for {
		select {
		case e := <-c.Unexpected():
			c.tb.Error(e.Err)
			continue
		default:
		}
		break
	}
	if !c.tb.Failed() {
		return
	}
	for _, n := range c.Nodes {
		text, err := os.ReadFile(n.LogPath)
		if err != nil {
			continue
		}
		c.tb.Logf("log of node %d:\n%s", n.ID, text[max(0, len(text)-8000):])
	}
}

// URLs is the address list for clients, amqp://host:port,….
func (c *Cluster) URLs() string { return c.Cluster.URLs(0) }

// Leader is the node that leads; it waits up to 20 s for one.
func (c *Cluster) Leader() *Node {
	c.tb.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second)
	defer cancel()
	n, err := c.Cluster.Leader(ctx)
	if err != nil {
		c.tb.Fatal(err)
	}
	return c.Nodes[n.ID-1]
}

// Start starts the node's process, without waiting for it.
func (n *Node) Start() {
	n.tb.Helper()
	if err := n.Node.Start(); err != nil {
		n.tb.Fatal(err)
	}
}

// Signal sends a signal to the node's process; it may be gone already.
func (n *Node) Signal(sig syscall.Signal) { _ = n.Node.Signal(sig) }

// Kill is kill -9, and returns when the process is gone.
func (n *Node) Kill() {
	n.Signal(syscall.SIGKILL)
	n.Wait()
}

// WaitReady returns when /readyz answers 200, after ReadyBound at most.
func (n *Node) WaitReady() {
	n.tb.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), ReadyBound)
	defer cancel()
	if err := n.Node.WaitReady(ctx); err != nil {
		n.tb.Fatal(err)
	}
}
