// Package oncetest runs a real OncemQ node, or three, within a test's own process, and lets things go wrong with them: so that the test can show what an
// application does when its broker dies, hangs, or never answers a commit.
//
//	c := oncetest.New(t, 3)
//	app := start(c.URLs())
//	dropped := c.DropCommitReply()
//	app.PlaceOrder()
//	<-dropped
//	// the order is there once
//
// The nodes are those of "oncemq serve --dev": anybody is let in, on loopback; their data lie in a temporary directory, and are synced. Any AMQP 1.0 client can
// connect, of another process too. All methods are safe for concurrent use.
package oncetest

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/admin"
	"github.com/oncemq/oncemq/internal/localcluster"
)

// Cluster is one node or three.
type Cluster struct {
	// Nodes are all of them, the dead too. Not to be changed.
	Nodes []*Node

	dir     string
	network *network
}

// startBound is how long Start waits for nodes to be ready.
const startBound = time.Minute

// New is Start for a test, which fails if the cluster does, and at whose end it is closed.
func New(t testing.TB, nodes int) *Cluster {
	t.Helper()
	c, err := Start(nodes)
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

// Start starts 1 or 3 nodes, and returns when all serve. The caller closes the cluster.
func Start(nodes int) (*Cluster, error) {
	if nodes != 1 && nodes != 3 {
		return nil, fmt.Errorf("oncetest: a cluster of %d nodes: want 1 or 3", nodes)
	}
	addrs, err := localcluster.FreeAddrs(nodes * (3 + nodes))
	if err != nil {
		return nil, fmt.Errorf("oncetest: %w", err)
	}
	c := &Cluster{network: newNetwork()}
	if c.dir, err = os.MkdirTemp("", "oncetest-"); err != nil {
		return nil, fmt.Errorf("oncetest: %w", err)
	}
	for i := range nodes {
		own := addrs[i*(3+nodes):]
		c.Nodes = append(c.Nodes, &Node{Addr: own[0], Admin: own[1], listen: own[2], doors: own[3 : 3+nodes], cluster: c, index: i})
	}
	for _, n := range c.Nodes {
		err = errors.Join(err, n.Start())
	}
	ctx, cancel := context.WithTimeout(context.Background(), startBound)
	defer cancel()
	if err == nil {
		err = c.WaitReady(ctx)
	}
	if err != nil {
		return nil, errors.Join(err, c.Close())
	}
	return c, nil
}

// Close kills all nodes and removes their data. The error says why a node had ended by itself, if one had.
func (c *Cluster) Close() (err error) {
	for _, n := range c.Nodes {
		n.Kill()
		err = errors.Join(err, n.failure())
	}
	c.network.running.Wait()
	return errors.Join(err, os.RemoveAll(c.dir))
}

// URLs is the address list for oncemq.Dial, amqp://host:port,…; for Qpid JMS put "failover:(" and ")" around it.
func (c *Cluster) URLs() string {
	var urls []string
	for _, n := range c.Nodes {
		urls = append(urls, "amqp://"+n.Addr)
	}
	return strings.Join(urls, ",")
}

// Home is the node that a client is connected to, nil while there is none.
func (c *Cluster) Home(client *oncemq.Client) *Node {
	addr := client.Addr()
	for _, n := range c.Nodes {
		if n.Addr == addr {
			return n
		}
	}
	return nil
}

// WaitReady waits until all nodes serve that aren't killed or paused, which takes a majority; or until ctx ends.
func (c *Cluster) WaitReady(ctx context.Context) error {
	return poll(ctx, func() (err error) {
		for _, n := range c.network.acting(c.Nodes) {
			err = errors.Join(err, admin.Call(ctx, n.Admin, http.MethodGet, "/readyz", nil, nil))
		}
		return err
	})
}

// Leader waits until a node leads that isn't paused, or ctx ends.
func (c *Cluster) Leader(ctx context.Context) (leader *Node, err error) {
	err = poll(ctx, func() error {
		for _, n := range c.network.acting(c.Nodes) {
			if st, err := n.api().Status(ctx); err == nil && st.Role == "leader" {
				leader = n
				return nil
			}
		}
		return errors.New("no node leads")
	})
	return leader, err
}

// Depth counts the messages of a queue, those that somebody holds included; 0 where there is no such queue. It waits for a majority, or until ctx ends.
func (c *Cluster) Depth(ctx context.Context, queue string) (int, error) {
	var q admin.Queue
	err := poll(ctx, func() error {
		err := errors.New("no node runs")
		for _, n := range c.network.acting(c.Nodes) {
			if q, _, err = n.api().Queue(ctx, queue); err == nil {
				break
			}
		}
		return err
	})
	return int(q.Depth), err
}

// CutConnections closes the connections of all clients, as a network does: without a word of AMQP.
func (c *Cluster) CutConnections() { c.network.cut(func(l *line) bool { return l.from == nil }) }

// DropCommitReply lets the next commit or prepare of any client happen, and cuts its connection in place of the answer. The channel is closed then. Several calls
// take one commit each.
func (c *Cluster) DropCommitReply() <-chan struct{} { return c.network.arm(true) }

// DropCommit is DropCommitReply, but that the commit itself never arrives. A client can't tell the two apart.
func (c *Cluster) DropCommit() <-chan struct{} { return c.network.arm(false) }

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
