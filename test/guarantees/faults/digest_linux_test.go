package faults

import (
	"bytes"
	"fmt"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2"

	"github.com/oncemq/oncemq/internal/testing/testkit"
	"github.com/oncemq/oncemq/test/harness/cluster"
)

// One node's state differs from the others', as after a flipped bit in memory. The test changes a counter in
// the stored state of a stopped node, which only the comparison of digests can detect. The node must report it
// and fetch another node's state, while the others continue.
//
// Row 66.
func TestDivergedReplicaIsDetectedAndReplaced(t *testing.T) {
	testkit.LongOnly(t)
	sc := New(t, Options{Rate: 1000})
	sc.Run(func() {
		n := sc.Follower(0)
		n.Signal(syscall.SIGTERM) // flushes the state
		sc.ExitsWith(n, 0, failover)
		changeCounter(t, n)
		sc.Note("changed a counter in the state of node %d", n.ID)
		n.Start()
		sc.differs[n.ID] = true
		sc.Recovered(n) // digests are compared every 4,096 entries
		sc.Commits(100, failover)
	})
	for _, n := range sc.Nodes {
		if sc.differs[n.ID] && n.CountInLog(differsMessage) == 0 {
			t.Errorf("node %d did not log that its state differs", n.ID)
		}
	}
}

// changeCounter flips a bit of the last counter in the clock's value. It is the byte before the 8-byte digest.
func changeCounter(t *testing.T, n *cluster.Node) {
	t.Helper()
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	db, err := pebble.Open(filepath.Join(n.Dir, "state"),
		&pebble.Options{FormatMajorVersion: pebble.FormatTableFormatV6, Logger: quiet{}})
	must(err)
	clock := []byte{0, 0, 1} // group 0, kind 1
	value, closer, err := db.Get(clock)
	must(err)
	changed := bytes.Clone(value)
	must(closer.Close())
	changed[len(changed)-9] ^= 1
	must(db.Set(clock, changed, pebble.NoSync))
	must(db.Flush())
	must(db.Close())
}

// quiet is a pebble.Logger that discards messages.
type quiet struct{}

func (quiet) Infof(string, ...any)      {}
func (quiet) Errorf(string, ...any)     {}
func (quiet) Fatalf(f string, a ...any) { panic(fmt.Sprintf(f, a...)) }
