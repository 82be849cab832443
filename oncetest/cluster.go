// Package oncetest runs 1, 3 or 5 real OncemQ nodes inside a test's process and injects faults into them. A test can
// use it to show what an application does when its broker crashes, hangs, or never answers a commit.
//
//	c := oncetest.New(t, 3)
//	app := start(c.URLs())
//	dropped := c.DropCommitReply()
//	app.PlaceOrder()
//	<-dropped
//	// check that the order was stored once
//
// The nodes behave like "oncemq serve --dev": they listen on loopback and need no authentication. Their data is in a
// temporary directory and is synced to disk. Any AMQP 1.0 client can connect, also from another process. All methods
// are safe for concurrent use.
package oncetest

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/localcluster"
)

// Cluster is a cluster of one, three or five nodes.
type Cluster struct {
	// Nodes lists all nodes, including killed ones. Do not modify it.
	Nodes []*Node

	dir     string
	network *network
	options Options
	// abort ends the wait in Start, when a node has failed.
	abort context.CancelFunc
}

// Options configures a cluster. The zero value gives the cluster of [New] and [Start].
type Options struct {
	// Definitions is the path of a file for "oncemq def apply", or empty. A node applies it at each start, before it
	// admits clients, and skips its users, roles and bridges. A bad file makes the cluster's start fail.
	Definitions string
}

// startTimeout is how long Start waits for nodes to be ready.
const startTimeout = time.Minute

// New starts a cluster for a test, and closes it when the test ends. The test fails if the cluster does.
func New(t testing.TB, nodes int) *Cluster {
	t.Helper()
	return Options{}.New(t, nodes)
}

// New is like the function [New], with these options.
func (o Options) New(t testing.TB, nodes int) *Cluster {
	t.Helper()
	c, err := o.Start(nodes)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := c.Close(); err != nil {
			t.Error(err)
		}
	})
	return c
}

// Start starts 1, 3 or 5 nodes and returns once all are ready. The caller must close the cluster.
func Start(nodes int) (*Cluster, error) { return Options{}.Start(nodes) }

// Start is like the function [Start], with these options.
func (o Options) Start(nodes int) (*Cluster, error) {
	if nodes != 1 && nodes != 3 && nodes != 5 {
		return nil, fmt.Errorf("oncetest: a cluster of %d nodes: want 1, 3 or 5", nodes)
	}
	addrs, err := localcluster.FreeAddrs(nodes * (3 + nodes))
	if err != nil {
		return nil, fmt.Errorf("oncetest: %w", err)
	}
	ctx, cancel := context.WithTimeout(context.Background(), startTimeout)
	defer cancel()
	c := &Cluster{options: o, abort: cancel}
	if c.dir, err = os.MkdirTemp("", "oncetest-"); err != nil {
		return nil, fmt.Errorf("oncetest: %w", err)
	}
	for i := range nodes {
		own := addrs[i*(3+nodes):]
		c.Nodes = append(c.Nodes, &Node{
			Addr: own[0], Admin: own[1], listen: own[2], peerAddrs: own[3 : 3+nodes], cluster: c, index: i,
		})
	}
	c.network = newNetwork(c.Nodes)
	for _, n := range c.Nodes {
		err = errors.Join(err, n.Start())
	}
	if err == nil {
		err = c.WaitReady(ctx)
	}
	if err != nil {
		return nil, cmp.Or(c.Close(), err) // a node's own error is the cause
	}
	return c, nil
}

// Close kills all nodes and removes their data. It returns an error if a node had failed on its own.
func (c *Cluster) Close() (err error) {
	for _, n := range c.Nodes {
		n.Kill()
		err = errors.Join(err, n.failure())
	}
	c.network.close()
	return errors.Join(err, os.RemoveAll(c.dir))
}

// URLs returns the address list for oncemq.Dial: amqp://host:port,… For Qpid JMS, wrap it in "failover:(" and ")".
func (c *Cluster) URLs() string {
	var urls []string
	for _, n := range c.Nodes {
		urls = append(urls, "amqp://"+n.Addr)
	}
	return strings.Join(urls, ",")
}

// NodeOf returns the node that client is connected to, or nil while it is disconnected.
func (c *Cluster) NodeOf(client *oncemq.Client) *Node {
	addr := client.Addr()
	for _, n := range c.Nodes {
		if n.Addr == addr {
			return n
		}
	}
	return nil
}

// Home is another name for [Cluster.NodeOf].
func (c *Cluster) Home(client *oncemq.Client) *Node { return c.NodeOf(client) }

// WaitReady waits until every node that is not killed or paused is ready, or until ctx ends. Nodes become ready only if
// a majority is running.
func (c *Cluster) WaitReady(ctx context.Context) error {
	return poll(ctx, func() (err error) {
		for _, n := range c.network.active(c.Nodes) {
			err = errors.Join(err, adminapi.Call(ctx, n.Admin, http.MethodGet, "/readyz", nil, nil))
		}
		return err
	})
}

// Leader waits until a node that is not paused is the leader, or until ctx ends.
func (c *Cluster) Leader(ctx context.Context) (leader *Node, err error) {
	err = poll(ctx, func() error {
		for _, n := range c.network.active(c.Nodes) {
			if st, err := n.api().Status(ctx); err == nil && st.Role == "leader" {
				leader = n
				return nil
			}
		}
		return errors.New("there is no leader")
	})
	return leader, err
}

// Depth returns the number of messages in a queue, or in the subscriptions "topic::name" of all users. That includes
// those that consumers hold. It is 0 if there is no such queue or subscription. It waits for a quorum until ctx ends.
func (c *Cluster) Depth(ctx context.Context, queue string) (int, error) {
	var depth int
	err := poll(ctx, func() error {
		err := errors.New("no node is running")
		for _, n := range c.network.active(c.Nodes) {
			if depth, err = n.depth(ctx, queue); err == nil {
				break
			}
		}
		return err
	})
	return depth, err
}

// CutConnections closes all client connections as a network failure would, without an AMQP close.
func (c *Cluster) CutConnections() { c.network.cutClients() }

// DropCommitReply lets the next commit or prepare from any client take effect, but cuts the connection instead of
// delivering the reply. The returned channel is closed when that has happened. Each call affects one commit.
func (c *Cluster) DropCommitReply() <-chan struct{} { return c.network.commits.add(true) }

// DropCommit is like DropCommitReply, but the commit itself never reaches the broker. A client cannot tell the two
// faults apart.
func (c *Cluster) DropCommit() <-chan struct{} { return c.network.commits.add(false) }

// poll calls try until it succeeds.
func poll(ctx context.Context, try func() error) error {
	for {
		err := try()
		if err == nil {
			return nil
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("oncetest: %w: %w", ctx.Err(), err)
		case <-time.After(10 * time.Millisecond):
		}
	}
}
