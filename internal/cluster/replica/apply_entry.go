package replica

import (
	"errors"
	"fmt"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state"
	"github.com/oncemq/oncemq/internal/cluster/stored"
	"github.com/oncemq/oncemq/internal/storage/kv"
	"github.com/oncemq/oncemq/internal/storage/wal"
)

// applyEntry applies one Raft entry to the state machine, unless the operator has asked to skip it. It adds the
// changes to a.batch, and its effects to effects. An effect is a result for a connection or a node, such as a
// delivery or the answer to a commit.
func (a *applier) applyEntry(e *pb.Entry, effects []command.Effect) ([]command.Effect, error) {
	index := e.GetIndex()
	if e.GetType() == pb.EntryConfChangeV2 {
		return a.configure(e, effects)
	}
	if t := e.GetType(); t != pb.EntryNormal {
		// Ignoring an unknown entry would make the replicas diverge (see [7.1] in internal/rules.md).
		return effects, fmt.Errorf("entry %d: %w: it is of type %d, which this version doesn't know: "+
			"run the version that the other nodes run", index, command.ErrNewer, t)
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
		// Report the digest, a running hash of the state's changes, at once. A node that did not skip this
		// entry is then detected as early as possible.
		a.out.digests = append(a.out.digests, digest{index, a.machine.Digest()})
		return effects, nil
	}
	if command.BodiesInLog.In(a.level) {
		// This lets the store point into the log's files instead of copying large values, which binaries below
		// feature level 3 cannot read.
		a.batch.From(index, e.GetTerm(), e.Data)
	}
	a.proposals.countRivals(a.node, e.Data)
	return stored.Apply(a.machine, index, e.GetTerm(), e.Data, a.batch, effects)
}

// ApplyOffline applies an entry of any type to m as a running node would, but drops the effects. A panic becomes a
// *stored.ApplyPanic. After an error, m is unusable.
func ApplyOffline(m *state.Machine, e *wal.Entry, out state.Changes) error {
	a := applier{machine: m, batch: new(kv.Batch), proposals: newProposalQueue(cryptoRandom)}
	_, err := a.applyEntry(&pb.Entry{Index: &e.Index, Term: &e.Term, Type: new(pb.EntryType(e.Type)), Data: e.Data}, nil)
	a.batch.Replay(out)
	return err
}

// logIfPanic logs what a bug report needs, if err is a panic of the state machine.
func (a *applier) logIfPanic(err error) {
	if p, ok := errors.AsType[*stored.ApplyPanic](err); ok {
		a.logger.Error("applying an entry panicked", "event", "node.failed", "entry", p.Index, "term", p.Term,
			"feature level", a.level, "panic", p.Value, "command", p.Command, "stack", string(p.Stack))
	}
}

// logCheckPanic logs an EffectCheckPanicked. It leaves out quick repeats, because the client may retry without a pause.
func (a *applier) logCheckPanic(e *command.Effect) {
	bug := command.DetailOf[command.CheckPanicked](*e)
	now := a.machine.Clocks().Uptime
	if last, ok := a.bugsLogged[bug.Command]; ok && now-last < logRepeatEvery.Milliseconds() {
		return
	}
	if a.bugsLogged == nil {
		a.bugsLogged = map[command.Kind]int64{}
	}
	a.bugsLogged[bug.Command] = now
	a.logger.Error("a request was refused because of a bug; please report it", "event", "node.bug",
		"entry", bug.Index, "feature level", a.level, "panic", e.Reason, "stack", string(e.Payload))
}

// logExpiry logs the deletion of an unused subscription. A node without an epoch is silent, because it may be applying
// old entries again.
func (a *applier) logExpiry(s *command.ExpiredSubscription) {
	if a.epoch == 0 {
		return
	}
	a.logger.Warn("a subscription without a consumer was deleted by subscription-expiry",
		"event", "queue.subscription-expired", "topic", s.Topic, "subscription", s.Name, "user", s.User,
		"client_id", s.ClientID, "messages", s.Messages, "after", time.Duration(s.UnusedMillis)*time.Millisecond)
}

// persistLevel records the state's feature level in the data directory, once the cluster is bootstrapped and
// whenever the level rises. A binary that is too old for that level then refuses the directory.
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

// checkDigest returns a corruption error if an effect reports that this node's digest differs from the others'
// [7.2]. The replica reacts to that error by marking the data directory as corrupt and recovering from its
// peers.
//
// The check runs before the entry's changes and its applied index are stored. A node that crashes before its
// directory is marked therefore applies the entry again and gets the same error, so it never continues with a
// diverged state. If no two nodes agree, all of them mark their directories. No leader is then left to repair
// them, and they wait for the operator.
func (a *applier) checkDigest(effects []command.Effect) error {
	for i := range effects {
		e := &effects[i]
		if e.Kind != command.EffectDigestDiffers || e.Node != a.node {
			continue
		}
		switch d := command.DetailOf[command.DigestDiffers](*e); {
		case d.Index < a.logStart:
			// The state repeats its last comparison whenever a node goes down, and this one is about data that a
			// checkpoint may have replaced. If the digest still differs, the next comparison shows that.
		case d.Agreeing == 0:
			return fmt.Errorf("%w after entry %d, and no two nodes agree: there is no way to tell which is "+
				"right, so all have stopped participating; restore a backup, "+
				"or stop them and choose one with \"oncemq recover --force-new-cluster\"", ErrDiffers, d.Index)
		default:
			return fmt.Errorf("%w from that of %d others after entry %d", ErrDiffers, d.Agreeing, d.Index)
		}
	}
	return nil
}
