package replica

import (
	"errors"
	"fmt"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/cluster/stored"
	"github.com/oncemq/oncemq/internal/storage"
)

// applyEntry applies one entry to the state machine, unless the operator has asked to skip it.
func (a *applier) applyEntry(e *pb.Entry, effects []command.Effect) ([]command.Effect, error) {
	index := e.GetIndex()
	if e.GetType() == pb.EntryConfChangeV2 {
		return a.configure(e, effects)
	}
	if t := e.GetType(); t != pb.EntryNormal {
		// Ignoring an unknown entry would make the replicas diverge [7.1].
		return effects, fmt.Errorf("entry %d: %w: it is of type %d, which this version doesn't know: run the version that the other nodes run", index, command.ErrNewer, t)
	}
	if len(e.Data) == 0 {
		return effects, nil
	}
	if a.skips.has(e) {
		if err := a.machine.Skip(index, e.Data, a.batch); err != nil {
			return effects, err
		}
		a.logger.Warn("an entry was skipped, as requested by oncemq recover skip", "event", "node.skipped", "entry",
			index, "term", e.GetTerm(), "bytes", len(e.Data))
		// Report a digest now, so that the nodes are compared as soon as the others reach this entry.
		a.out.digests = append(a.out.digests, digest{index, a.machine.Digest()})
		return effects, nil
	}
	if a.level >= command.Level3 { // earlier releases cannot follow a reference into the log
		a.batch.From(index, e.GetTerm(), e.Data)
	}
	effects, err := stored.Apply(a.machine, index, e.GetTerm(), e.Data, a.batch, effects)
	if p := (*stored.ApplyPanic)(nil); errors.As(err, &p) {
		a.logger.Error("applying an entry panicked", "event", "node.failed", "entry", index, "term", p.Term, "panic", p.Value,
			"stack", string(p.Stack))
	}
	return effects, err
}

// persistLevel records the state's feature level in the data directory, after bootstrap and whenever it rises.
func (a *applier) persistLevel() error {
	level, version := a.machine.Level()
	if _, _, bootstrapped := a.machine.Cluster(); !bootstrapped || level == a.level {
		return nil
	}
	if a.saveLevel != nil {
		if err := a.saveLevel(level, version); err != nil {
			return err
		}
	}
	a.level = level
	return nil
}

// checkDigest returns an error if an effect reports that this node's digest differs from the others' [7.2]. The
// error marks the data directory as corrupt.
//
// The check runs before the changes are stored. A node that crashes before the mark is written therefore
// applies the entry again and gets the same error, so it never continues with a diverged state. If no two nodes
// agree, all of them are marked. No leader is then left to repair them, and they wait for the operator.
func (a *applier) checkDigest(effects []command.Effect) error {
	for i := range effects {
		e := &effects[i]
		switch {
		case e.Kind != command.EffectDigestDiffers || e.Node != a.node:
		case e.Count == 0:
			return fmt.Errorf("%w: %w after entry %d, and no two nodes agree: there is no way to tell which is "+
				"right, so all have stopped participating; restore a backup, "+
				"or stop them and choose one with \"oncemq recover --force-new-cluster\"", storage.ErrCorrupt, ErrDiffers,
				e.Number)
		default:
			return fmt.Errorf("%w: %w from that of %d others after entry %d", storage.ErrCorrupt, ErrDiffers, e.Count, e.Number)
		}
	}
	return nil
}
