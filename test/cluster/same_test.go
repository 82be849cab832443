package cluster

import (
	"slices"
	"syscall"
	"testing"

	"github.com/oncemq/oncemq"
)

func TestDisksCompareEqualWhenOneNodeStoppedEarlier(t *testing.T) {
	t.Parallel()
	c := Start(t, 3)
	leader := c.Leader()
	early := c.Nodes[slices.IndexFunc(c.Nodes, func(n *Node) bool { return n != leader })]
	settled := c.settle()
	early.Kill()

	// A client's connection is in the log, so the other two nodes get entries that the first never sees.
	client, err := oncemq.Dial(t.Context(), c.Cluster.URLs(leader.ID-1), nil)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := client.OpenSession(t.Context(), nil); err != nil {
		t.Fatal(err)
	}
	if err := client.Close(t.Context()); err != nil {
		t.Fatal(err)
	}
	for _, n := range c.Nodes {
		if n != early {
			n.Signal(syscall.SIGTERM) // flushes the state
			n.Wait()
		}
	}
	c.compareDisks(settled)
}
