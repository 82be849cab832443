package oncetest

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"path/filepath"
	"strconv"
	"strings"
	"sync"

	"github.com/oncemq/oncemq/internal/bench"
	"github.com/oncemq/oncemq/internal/config"
	"github.com/oncemq/oncemq/internal/localcluster"
	"github.com/oncemq/oncemq/internal/node"
)

// Node is one node of a Cluster. It stays valid across restarts.
type Node struct {
	// Addr is the host:port for AMQP clients. Admin is the host:port of the admin API, as --admin takes it. Neither
	// changes on restart.
	Addr, Admin string

	cluster *Cluster
	index   int
	listen  string // the node's own client address, to which the proxy at Addr forwards
	// peerAddrs[i] is the proxy through which node i reaches this node. peerAddrs[index] is this node's own address.
	peerAddrs []string

	mu   sync.Mutex
	kill func() error // stops the node; nil while it is not running
	err  error        // the errors with which the node has stopped
}

// Start restarts a killed node with its data, and does nothing if the node is running. It does not wait for the node to
// be ready; see Cluster.WaitReady.
func (n *Node) Start() error {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.kill != nil {
		return nil
	}
	cfg, err := n.flags().Parse()
	if err == nil {
		err = n.cluster.network.plug(n)
	}
	if err != nil {
		n.cluster.network.unplug(n)
		return fmt.Errorf("oncetest: starting node %d: %w", n.index+1, err)
	}
	ctx, cancel := context.WithCancelCause(context.Background())
	ended := make(chan error, 1)
	go func() {
		defer n.cluster.abort()
		ended <- node.Serve(ctx, node.Options{
			DevRoutes: bench.Routes,
			Config:    cfg, Version: "oncetest", Ready: io.Discard, Logger: slog.New(slog.DiscardHandler),
			StrictLogin: true, // so that a test can see credentials refused
		})
	}()
	n.kill = func() error { cancel(node.ErrKilled); return <-ended }
	return nil
}

func (n *Node) flags() config.ServeFlags {
	var peers []string
	for _, other := range n.cluster.Nodes {
		peers = append(peers, fmt.Sprintf("%d=%s", other.index+1, other.peerAddrs[n.index]))
	}
	id := strconv.Itoa(n.index + 1)
	return config.ServeFlags{
		Node: id, Data: filepath.Join(n.cluster.dir, id), Listen: n.listen, Admin: n.Admin, Peers: strings.Join(peers, ","),
		Dev: true, Safety: config.DefaultSafety, AdvertiseFlags: config.AdvertiseFlags{Advertise: n.Addr},
		SizeFlags: config.SizeFlags{Memory: "1GiB", LogSegment: "4MiB", DiskReserve: "16MiB"},

		Definitions: n.cluster.options.Definitions,
	}
}

// Kill stops the node as kill -9 would: it notifies no peer or client, flushes nothing, and new connections are
// refused. Kill returns once the node has stopped.
func (n *Node) Kill() {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.kill == nil {
		return
	}
	// If its connections closed first, the node could still count failures for clients that it takes to be lost.
	n.cluster.network.pause(n, true)
	defer n.cluster.network.unplug(n)
	if err := n.kill(); err != nil {
		n.err = errors.Join(n.err, fmt.Errorf("oncetest: node %d: %w", n.index+1, err))
	}
	n.kill = nil
}

// Pause makes the node appear frozen to clients and other nodes, as after kill -STOP, until Resume or Kill. Connections
// stay open and new ones are accepted, but no data passes. The node's own timers and its admin API keep running.
func (n *Node) Pause() { n.cluster.network.pause(n, true) }

// Resume ends a Pause. All data that was held back is delivered.
func (n *Node) Resume() { n.cluster.network.pause(n, false) }

func (n *Node) failure() error {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.err
}

// api returns a client of the node's admin API.
func (n *Node) api() *localcluster.Node { return &localcluster.Node{ID: n.index + 1, Admin: n.Admin} }
