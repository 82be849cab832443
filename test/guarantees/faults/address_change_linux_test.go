package faults

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/oncemq/oncemq/internal/localcluster"
	"github.com/oncemq/oncemq/internal/testing/testkit"
	"github.com/oncemq/oncemq/test/harness/cluster"
)

// flags appends the contents of a file to a node's command line at each start.
type flags struct{ dir string }

// wrap can be used as Options.Wrap. If a flag is repeated, the last one counts.
func (f flags) wrap(node int) []string {
	return []string{"sh", "-c", `file=$0; if [ -s "$file" ]; then exec "$@" $(cat "$file"); fi; exec "$@"`, f.file(node)}
}

func (f flags) file(node int) string { return filepath.Join(f.dir, fmt.Sprint("flags", node)) }

// Each node in turn restarts at a new address. The others learn that address when they restart, one by one.
//
// Row 35.
func TestNodesChangeAddressesOneByOne(t *testing.T) {
	testkit.LongOnly(t)
	extra := flags{t.TempDir()}
	sc := New(t, Options{Wrap: extra.wrap})
	sc.Run(func() {
		fresh, err := localcluster.FreeAddrs(nodes)
		if err != nil {
			t.Fatal(err)
		}
		for i, moved := range sc.Nodes {
			old := moved.Peer
			moved.Peer = fresh[i]
			sc.Note("node %d moves to %s", moved.ID, moved.Peer)
			for _, n := range append([]*cluster.Node{moved}, sc.Others(moved)...) {
				sc.Kill(n)
				if err := os.WriteFile(extra.file(n.ID), []byte("--peers "+sc.peersFlag()), 0o600); err != nil {
					t.Fatal(err)
				}
				n.Start()
				sc.Commits(50, 2*failover)
			}
			for _, n := range sc.Nodes {
				n.WaitReady()
			}
			if listens(old) || !listens(moved.Peer) {
				t.Fatalf("node %d is still at %s, not at %s", moved.ID, old, moved.Peer)
			}
		}
		for _, n := range sc.Others(sc.Leader()) {
			sc.CatchesUp(n, sc.Leader(), failover)
		}
	})
}

func listens(addr string) bool {
	c, err := net.Dial("tcp", addr)
	if err == nil {
		_ = c.Close()
	}
	return err == nil
}

// peersFlag returns the value of --peers for the nodes' current addresses.
func (sc *Scenario) peersFlag() string {
	var list []string
	for _, n := range sc.Nodes {
		list = append(list, fmt.Sprintf("%d=%s", n.ID, n.Peer))
	}
	return strings.Join(list, ",")
}
