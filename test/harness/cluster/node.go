package cluster

import (
	"context"
	"fmt"
	"os"
	"strings"
	"syscall"
	"testing"

	"github.com/oncemq/oncemq/internal/localcluster"
	"github.com/oncemq/oncemq/internal/testing/testkit"
	"github.com/oncemq/oncemq/internal/transport/faultproxy"
)

// Node is one child process. It keeps its directory and addresses across restarts.
type Node struct {
	*localcluster.Node
	// Proxy forwards to the node's AMQP port. It is nil until [Cluster.WithClientProxies] is called.
	Proxy *faultproxy.Proxy

	tb testing.TB
}

// Start starts the node's process, without waiting until it is ready.
func (n *Node) Start() {
	n.tb.Helper()
	if err := n.Node.Start(); err != nil {
		n.tb.Fatal(err)
	}
}

// WaitReady waits until /readyz succeeds, and fails the test after testkit.Patience.
func (n *Node) WaitReady() {
	n.tb.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), testkit.Patience)
	defer cancel()
	if err := n.Node.WaitReady(ctx); err != nil {
		n.tb.Fatal(err)
	}
}

// StartAndWait starts the node's process and waits until it is ready.
func (n *Node) StartAndWait() {
	n.tb.Helper()
	n.Start()
	n.WaitReady()
}

// Signal sends a signal to the node's process, if it is running.
func (n *Node) Signal(sig syscall.Signal) { _ = n.Node.Signal(sig) }

// Stop sends a signal and waits until the process has exited.
func (n *Node) Stop(sig syscall.Signal) {
	n.Signal(sig)
	n.Wait()
}

// Kill is Stop with SIGKILL.
func (n *Node) Kill() { n.Stop(syscall.SIGKILL) }

// CountInLog returns how often a text occurs in the node's log.
func (n *Node) CountInLog(text string) int {
	n.tb.Helper()
	log, err := os.ReadFile(n.LogPath)
	if err != nil {
		n.tb.Fatal(err)
	}
	return strings.Count(string(log), text)
}

// AwaitDepth waits until the node reports that many messages in a queue, including those in flight.
func (n *Node) AwaitDepth(queue string, depth int) {
	n.tb.Helper()
	testkit.Await(n.tb, fmt.Sprintf("%s has %d messages", queue, depth), func() bool {
		q, _, err := n.Queue(n.tb.Context(), queue)
		return err == nil && int(q.Depth) == depth
	})
}
