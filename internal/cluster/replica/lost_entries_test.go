package replica

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/oncemq/oncemq/internal/storage"
	"github.com/oncemq/oncemq/internal/testing/testdisk"
)

// A node that has lost acknowledged entries finds that out even from a new leader, which has no acknowledgement
// from it. That leader repeats the index that its predecessor announced as being on every disk (C14).
func TestLostEntriesAreDetectedUnderANewLeader(t *testing.T) {
	w := newStepped(t, 1)
	w.ready()
	leader := w.leader()
	f, third := w.nodes[leader.id%3], w.nodes[(leader.id+1)%3]
	old := testdisk.CrashFS(f.files, 0, 100)
	for i := range 20 {
		w.create(leader, fmt.Sprint("queue ", i))
	}
	lacks := leader.Status().Commit
	w.until("everybody knows that everybody has it", func() bool {
		return !slices.ContainsFunc(w.nodes, func(n *steppedNode) bool { return n.consensus.syncedByAll < lacks })
	})
	f.crash()
	f.files, f.mayFail = old, true
	leader.Transfer(0)
	w.until("another leads", func() bool { return third.Status().Role == roleLeader })
	f.start()
	w.until("it finds out", func() bool { return f.ended != nil })
	if !errors.Is(f.ended, storage.ErrCorrupt) || !strings.Contains(f.ended.Error(), "this node acknowledged entry") {
		t.Errorf("it ends with %v", f.ended)
	}
}
