package replica

import (
	"errors"
	"slices"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/oncemq/oncemq/internal/storage"
	"github.com/oncemq/oncemq/internal/storage/datadir"
)

// Skips are the entries that a node passes over [4.4].
type Skips []datadir.Skip

func (s Skips) has(e *pb.Entry) bool {
	return len(s) > 0 && slices.Contains(s, datadir.Skip{Index: e.GetIndex(), Term: e.GetTerm()})
}

// loadSkips reads which entries this node passes over, and forgets those that it has behind it for good.
func (r *Replica) loadSkips() error {
	all, err := r.dir.Skips()
	if err != nil || len(all) == 0 {
		return err
	}
	durable := r.state.AppliedIndex() // a start has just read it from the disk
	left := slices.DeleteFunc(slices.Clone(all), func(s datadir.Skip) bool { return s.Index <= durable })
	if len(left) < len(all) {
		if err := r.dir.SetSkips(left); err != nil {
			return err
		}
	}
	r.skips = left
	return nil
}

// forgetSkips drops a list that can't be read, behind a checkpoint that was installed: what this node would have passed
// over, the others have, and the checkpoint's state with them. The next look at the list would find the damage again
// otherwise, and the node recover without an end.
func (r *Replica) forgetSkips() error {
	_, err := r.dir.Skips()
	if !errors.Is(err, storage.ErrCorrupt) {
		return err
	}
	r.logger.Warn("removing the list of skipped entries, because the checkpoint covers them", "event", "node.skipped",
		"error", err)
	return r.dir.SetSkips(nil)
}
