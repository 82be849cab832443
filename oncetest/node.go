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

	"github.com/oncemq/oncemq/internal/config"
	"github.com/oncemq/oncemq/internal/localcluster"
	"github.com/oncemq/oncemq/internal/node"
)

// Node is one node, through all its lives.
type Node struct {
	// Addr is host:port for AMQP clients, Admin for the HTTP API and the flag --admin. They never change.
	Addr, Admin string

	cluster *Cluster
	index   int
	listen  string   // where the node itself takes clients, behind Addr
	doors   []string // where each other node reaches it; in its own place where it takes them itself

	mu   sync.Mutex
	kill func() error // ends its present life; nil while it is dead
	err  error        // of lives that ended by themselves
}

// Start starts a node that was killed, over its data, and does nothing to one that runs. It doesn't wait: see Cluster.WaitReady.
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
		ended <- node.Serve(ctx, node.Options{Config: cfg, Version: "oncetest", Ready: io.Discard, Logger: slog.New(slog.DiscardHandler)})
	}()
	n.kill = func() error { cancel(node.ErrKilled); return <-ended }
	return nil
}

func (n *Node) flags() config.ServeFlags {
	var peers []string
	for _, other := range n.cluster.Nodes {
		peers = append(peers, fmt.Sprintf("%d=%s", other.index+1, other.doors[n.index]))
	}
	id := strconv.Itoa(n.index + 1)
	return config.ServeFlags{
		Node: id, Data: filepath.Join(n.cluster.dir, id), Listen: n.listen, Admin: n.Admin, Peers: strings.Join(peers, ","),
		Dev: true, Safety: config.DefaultSafety, AdvertiseFlags: config.AdvertiseFlags{Advertise: n.Addr},
		SizeFlags: config.SizeFlags{Memory: "1GiB", LogSegment: "4MiB", DiskReserve: "16MiB"},
	}
}

// Kill ends the node as kill -9 would: it says nothing to anybody, writes nothing that wasn't written, and connections to it are refused. It returns when the
// node is gone.
func (n *Node) Kill() {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.kill == nil {
		return
	}
	n.cluster.network.unplug(n)
	if err := n.kill(); err != nil {
		n.err = errors.Join(n.err, fmt.Errorf("oncetest: node %d: %w", n.index+1, err))
	}
	n.kill = nil
}

// Pause makes the node look as after kill -STOP to clients and other nodes, until Resume or Kill: connections stay, and are taken, and no byte passes. Its own
// clocks and its admin API go on.
func (n *Node) Pause() { n.cluster.network.pause(n, true) }

// Resume ends a Pause: all that was held back arrives, late.
func (n *Node) Resume() { n.cluster.network.pause(n, false) }

func (n *Node) failure() error {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.err
}

// api asks the node's admin API.
func (n *Node) api() *localcluster.Node { return &localcluster.Node{ID: n.index + 1, Admin: n.Admin} }
