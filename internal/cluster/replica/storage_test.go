package replica

import (
	"errors"
	"fmt"
	"testing"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/storage"
	"github.com/oncemq/oncemq/internal/storage/wal"
)

// corruptLog is a log whose entries cannot be read.
type corruptLog struct{ Log }

// Entries implements Log.
func (r corruptLog) Entries([]wal.Entry, uint64, uint64, uint64) ([]wal.Entry, error) {
	return nil, fmt.Errorf("%w: a bit has flipped", storage.ErrCorrupt)
}

// If Raft's own read of the log hits corruption, the node stops with a corruption error rather than with Raft's
// panic.
func TestCorruptionInRaftsReadStopsTheNode(t *testing.T) {
	w := newStepped(t, 1)
	w.ready()
	leader := w.leader()
	leader.disk.log = corruptLog{leader.disk.log}
	if err := leader.Request(&command.QueueCreate{Name: "q"}, func(command.Effect, error) {}); err != nil {
		t.Fatal(err)
	}
	for range 1000 {
		leader.Raft(w.now-leader.startedAt, w.now.Milliseconds())
		if err := leader.Append(); err != nil {
			if !errors.Is(err, storage.ErrCorrupt) {
				t.Errorf("the node ends with %v", err)
			}
			return
		}
		for _, n := range w.nodes {
			if n != leader {
				n.runSteps()
			}
		}
		wire := w.wire
		w.wire = nil
		for _, f := range wire {
			if err := w.nodes[f.to-1].Receive(f.from, f.frame); err != nil {
				t.Fatal(err)
			}
		}
	}
	t.Error("the node goes on")
}
