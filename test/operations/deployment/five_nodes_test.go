package deployment

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/localcluster"
	"github.com/oncemq/oncemq/internal/testing/testkit"
)

// Under load, three nodes grow to five, lose two at once, and shrink back one node at a time. Every message that was
// accepted is there once. One of the two returns corrupt and is repaired while the other is down.
func TestFiveVotersUnderLoad(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	dep := newDeployment(t)
	m1 := dep.bootstrap()
	m2, m3 := dep.join(m1, 2), dep.join(m1, 3)
	m1.await("three voters", voters(1, 2, 3))
	l := dep.load()
	m4, m5 := dep.join(m1, 4), dep.join(m1, 5)
	m1.await("five voters", voters(1, 2, 3, 4, 5))
	l.awaitProgress(t, "growing")

	m1.ok("transfer", "mq2")
	m1.stop(syscall.SIGKILL)
	m2.stop(syscall.SIGKILL)
	l.awaitProgress(t, "kill -9 of the leader and another node")
	if _, err := m3.cluster("await-quorum", "--timeout", "100ms"); err == nil {
		t.Error("await-quorum lets a third node stop")
	}
	flip(t, filepath.Join(m1.data(), "STAMP"), 30)
	m1.serve()
	m1.await("node 1 back while node 2 is down", func(c *adminapi.Cluster) bool { return c.Members[0].Up })
	m2.serve()
	m1.await("five again", voters(1, 2, 3, 4, 5))

	if _, err := m1.cluster("remove", "3", "4", "5"); err == nil || !strings.Contains(err.Error(), "two voters") {
		t.Errorf("removing three of five: %v", err)
	}
	m1.ok("transfer", "mq5")
	m1.ok("remove", "mq5")
	m1.await("three voters and a learner", func(c *adminapi.Cluster) bool {
		learner := func(m adminapi.Member) bool { return m.Role == "learner" }
		return len(c.Members) == 4 && slices.ContainsFunc(c.Members, learner)
	})
	l.awaitProgress(t, "the leader's removal")
	m1.ok("remove", "mq4")
	m1.await("three again", voters(1, 2, 3))
	if a, b := m4.waitExit(), m5.waitExit(); a != 1 || b != 1 {
		t.Errorf("the removed nodes end with %d and %d", a, b)
	}
	l.awaitProgress(t, "shrinking")
	l.check(dep)
}

// All nodes restart on new peer addresses, and one is told where the others are. Afterwards no hint is needed.
func TestAllNodesMove(t *testing.T) {
	t.Parallel()
	dep := newDeployment(t)
	m1 := dep.bootstrap()
	all := []*machine{m1, dep.join(m1, 2), dep.join(m1, 3)}
	m1.await("three voters", voters(1, 2, 3))
	moved := must(localcluster.FreeAddrs(3))(t)
	for i, m := range all {
		m.stop(syscall.SIGKILL)
		m.peer = moved[i]
	}
	all[1].serve()
	all[2].serve()
	dep.wrap = []string{"env", fmt.Sprintf("ONCEMQ_PEER_HINTS=2=%s,3=%s", moved[1], moved[2])}
	m1.serve()
	dep.wrap = nil
	for _, m := range all {
		m.await("all at their new addresses", func(c *adminapi.Cluster) bool {
			stale := func(x adminapi.Member) bool { return x.Peer != moved[x.Node-1] }
			return voters(1, 2, 3)(c) && !slices.ContainsFunc(c.Members, stale)
		})
	}
	for _, m := range all {
		m.stop(syscall.SIGTERM)
	}
	for _, m := range all {
		m.serve()
	}
	m1.await("three voters without a hint", voters(1, 2, 3))
	if b, _ := os.ReadFile(m1.log); !strings.Contains(string(b), "found a node at a new address") {
		t.Error("node 1 does not log where it found the others")
	}
}
