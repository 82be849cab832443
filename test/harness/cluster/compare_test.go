package cluster

import (
	"syscall"
	"testing"

	"github.com/oncemq/oncemq"
)

func TestDisksCompareEqualWhenOneNodeStoppedEarlier(t *testing.T) {
	t.Parallel()
	c := Start(t, 3)
	leader := c.Leader()
	early := c.Others(leader)[0]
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
	for _, n := range c.Others(early) {
		n.Stop(syscall.SIGTERM) // flushes the state
	}
	c.compareDisks(settled)
}
