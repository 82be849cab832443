package replica

import (
	"errors"
	"slices"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/oncemq/oncemq/internal/storage"
	"github.com/oncemq/oncemq/internal/storage/datadir"
)

// Skips lists the entries that the operator has told this node not to apply, because they make the state
// machine panic (see [4.4] in internal/rules.md).
type Skips []datadir.Skip

func (s Skips) has(e *pb.Entry) bool {
	return len(s) > 0 && slices.Contains(s, datadir.Skip{Index: e.GetIndex(), Term: e.GetTerm()})
}

// loadSkips reads the list of entries to skip, and removes those that the stored state is already past.
func (r *Replica) loadSkips() error {
	all, err := r.dir.Skips()
	if err != nil || len(all) == 0 {
		return err
	}
	durable := r.state.AppliedIndex() // this index has just been read from disk, so it is durable
	left := slices.DeleteFunc(slices.Clone(all), func(s datadir.Skip) bool { return s.Index <= durable })
	if len(left) < len(all) {
		if err := r.dir.SetSkips(left); err != nil {
			return err
		}
	}
	r.skips = left
	return nil
}

// dropCorruptSkips removes the list of entries to skip if it is corrupt. It is called after a checkpoint, a
// copy of another node's state, has been installed. That state already reflects the entries that the cluster
// skipped. If the list stayed, loadSkips would find the corruption again, and the node would recover forever.
func (r *Replica) dropCorruptSkips() error {
	_, err := r.dir.Skips()
	if !errors.Is(err, storage.ErrCorrupt) {
		return err
	}
	r.logger.Warn("removing the list of skipped entries, because the checkpoint covers them", "event", "node.skipped",
		"error", err)
	return r.dir.SetSkips(nil)
}
