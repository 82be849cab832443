// Package cluster runs nodes of the real binary for tests. It wraps package localcluster so that errors fail the
// test, and adds what tests share: one build of the binary, proxies, polling, and the command line.
//
// A node dies with the test that started it, and one that exits unexpectedly fails that test. Methods are safe for
// concurrent use on different nodes.
package cluster

import (
	"context"
	"os"
	"slices"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/localcluster"
	"github.com/oncemq/oncemq/internal/testing/testkit"
	"github.com/oncemq/oncemq/internal/transport/faultproxy"
)

// Cluster is a set of nodes with one static list of peers.
type Cluster struct {
	*localcluster.Cluster
	Nodes []*Node

	tb          testing.TB
	peerProxies map[[2]int]*faultproxy.Proxy // by the IDs of the dialling and the dialled node
}

// Start starts n nodes and waits until all are ready.
func Start(tb testing.TB, n int) *Cluster {
	tb.Helper()
	return StartWith(tb, localcluster.Config{Dir: tb.TempDir(), Nodes: n})
}

// StartWith is like Start, with settings. If cfg.Binary is empty, it runs the current binary. A failed test logs the
// end of each node's log, and the longest stalls; see [WatchHost].
func StartWith(tb testing.TB, cfg localcluster.Config) *Cluster {
	tb.Helper()
	if cfg.Binary == "" {
		cfg.Binary = Binary(tb)
		if cfg.Data == nil { // otherwise the test has disks of its own
			cfg.Flags = append(DiskFlags(tb), cfg.Flags...)
		}
	}
	WatchHost(tb, cfg.Dir)
	inner, err := localcluster.Start(cfg)
	c := &Cluster{Cluster: inner, tb: tb}
	c.Check(err)
	for _, n := range inner.Nodes() {
		c.Nodes = append(c.Nodes, &Node{Node: n, tb: tb})
	}
	tb.Cleanup(c.finish)
	for _, node := range c.Nodes {
		node.WaitReady()
	}
	return c
}

// DiskFlags returns the flags that make an empty node take about a quarter of its usual 400 MiB, because the fast
// form runs dozens of nodes at once. The long form and benchmarks get none, and so run with the defaults.
func DiskFlags(tb testing.TB) []string {
	if _, benchmark := tb.(*testing.B); benchmark || testkit.Long() {
		return nil
	}
	return []string{"--disk-reserve=16MiB"}
}

// finish stops all nodes, and fails the test if one exited unexpectedly or does not stop cleanly.
func (c *Cluster) finish() {
	if err := c.Close(); err != nil {
		c.tb.Error(err)
	}
	for len(c.Unexpected()) > 0 {
		c.tb.Error((<-c.Unexpected()).Err)
	}
	if !c.tb.Failed() {
		return
	}
	for _, n := range c.Nodes {
		if text, err := os.ReadFile(n.LogPath); err == nil {
			c.tb.Logf("log of node %d:\n%s", n.ID, text[max(0, len(text)-8000):])
			c.tb.Logf("node %d's longest stall or pause: %s", n.ID, longestStallIn(text))
		}
	}
}

// Check fails the test if err is not nil.
func (c *Cluster) Check(err error) {
	c.tb.Helper()
	if err != nil {
		c.tb.Fatal(err)
	}
}

// URLs returns the address list for clients, in the form amqp://host:port,amqp://host:port.
func (c *Cluster) URLs() string { return c.Cluster.URLs(0) }

// Dial connects a Go client, and closes it when the test ends.
func (c *Cluster) Dial(urls string, cfg *oncemq.Config) *oncemq.Client {
	c.tb.Helper()
	ctx, cancel := context.WithTimeout(c.tb.Context(), testkit.Patience)
	defer cancel()
	client, err := oncemq.Dial(ctx, urls, cfg)
	c.Check(err)
	c.tb.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), time.Second)
		defer cancel()
		_ = client.Close(ctx) // its node may be gone
	})
	return client
}

// Leader returns the leader. It waits up to testkit.Patience for one.
func (c *Cluster) Leader() *Node {
	c.tb.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), testkit.Patience)
	defer cancel()
	n, err := c.Cluster.Leader(ctx)
	c.Check(err)
	return c.Nodes[n.ID-1]
}

// Follower returns the ith node after the leader, counted from 0.
func (c *Cluster) Follower(i int) *Node {
	c.tb.Helper()
	return c.Nodes[(c.Leader().ID+i)%len(c.Nodes)]
}

// Others returns all nodes except n.
func (c *Cluster) Others(n *Node) []*Node {
	return slices.DeleteFunc(slices.Clone(c.Nodes), func(other *Node) bool { return other == n })
}

// StopAll sends a signal to all nodes at once, and waits until they have exited.
func (c *Cluster) StopAll(sig syscall.Signal) {
	var stopping sync.WaitGroup
	for _, n := range c.Nodes {
		stopping.Go(func() { n.Stop(sig) })
	}
	stopping.Wait()
}

// StartAll starts all nodes, which must be stopped, and waits until they are ready.
func (c *Cluster) StartAll() {
	c.tb.Helper()
	for _, n := range c.Nodes {
		n.Start()
	}
	for _, n := range c.Nodes {
		n.WaitReady()
	}
}

// Await is [testkit.Await] with the limit testkit.Patience.
func (c *Cluster) Await(what string, cond func() bool) {
	c.tb.Helper()
	testkit.Await(c.tb, what, cond)
}
