package node

import (
	"errors"
	"net"
	"syscall"
	"testing"

	"github.com/oncemq/oncemq/internal/testing/testkit"
)

func (r *running) refuses() bool {
	nc, err := net.Dial("tcp", r.server.Addr().String())
	if err == nil {
		_ = nc.Close()
	}
	return errors.Is(err, syscall.ECONNREFUSED)
}

// An idle node keeps its epoch when the others are gone, so the end of the epoch is not what closes its listeners.
func TestIdleNodeRefusesConnectionsOnceItHasNoMajority(t *testing.T) {
	nodes, _ := serveAll(t, t.TempDir(), 1, 2, 3)
	for _, n := range nodes {
		if n.refuses() {
			t.Fatal("a ready node refuses connections")
		}
	}
	for _, n := range nodes[1:] {
		if err := n.replica.Close(); err != nil {
			t.Fatal(err)
		}
		if !n.refuses() {
			t.Error("a node whose replica has ended accepts connections")
		}
	}
	testkit.Await(t, "the last node to refuse connections", nodes[0].refuses)
}
