package replica

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/cluster/snapshot"
	"github.com/oncemq/oncemq/internal/cluster/stored"
	"github.com/oncemq/oncemq/internal/storage/datadir"
	"github.com/oncemq/oncemq/internal/storage/kv"
	"github.com/oncemq/oncemq/internal/transport/throttle"
)

// makeCheckpoint creates a checkpoint, a copy of the stored state, and lets other nodes fetch it. A node needs
// one when the entries that it lacks have been truncated from the log (see snapshot.go).
func (r *Replica) makeCheckpoint() (Offer, error) {
	began := time.Now()
	c, err := r.dir.MakeCheckpoint(r.files, r.describe)
	if err != nil {
		return Offer{}, err
	}
	r.provider.Put(c)
	m := &c.Manifest
	r.logger.Info("created a checkpoint for a lagging node", "event", "snapshot.progress", "entry", m.Index, "bytes",
		m.Bytes(), "files", len(m.Files), "took", time.Since(began))
	return snapshot.OfferOf(m), nil
}

// describe fills in the fields of a checkpoint's manifest that package datadir cannot know: the term from the
// log, and the rest through describeState.
func (r *Replica) describe(m *datadir.Manifest, in *kv.State) (err error) {
	if m.Term, err = r.log.Term(m.Index); err != nil {
		return err
	}
	return r.describeState(m, in)
}

// describeState fills in the voters and the digest of a manifest, from the checkpoint's state in.
func (r *Replica) describeState(m *datadir.Manifest, in *kv.State) (err error) {
	if m.Voters, err = votersOf(in, r.roster.identity().Voters); err == nil {
		m.Digest, err = stored.Digest(in)
	}
	return err
}

// fetchLoop is the goroutine that fetches a checkpoint when this node needs one. Once the checkpoint is
// complete and verified, it closes the node's clients and stops the replica, so that the next Open installs it.
// The clients must be closed because this node never applies the entries that the checkpoint covers, so they
// would wait forever for the answers in those entries (see [1.3] in internal/rules.md).
func (r *Replica) fetchLoop(ctx context.Context) {
	for {
		select {
		case <-r.fetches:
		case <-ctx.Done():
			return
		}
		o := r.wanted.Swap(nil)
		if o == nil || o.Index <= r.state.AppliedIndex() {
			continue
		}
		err := r.fetcher.Fetch(ctx, o, nil)
		switch {
		case ctx.Err() != nil:
			return
		case err == nil:
			r.endEpoch("this node was lagging and is installing a newer state; connect again")
			r.logger.Info("a checkpoint was fetched; reopening to install it", "event", "snapshot.progress", "entry",
				o.Index)
			r.stopWith(fmt.Errorf("%w: up to entry %d, of node %d", ErrInstalled, o.Index, o.Node))
			return
		case errors.Is(err, command.ErrNewer):
			r.fail(err) // the cluster is at a feature level that this binary does not know [7.1]
			return
		case errors.Is(err, snapshot.ErrOvertaken):
			r.logger.Info("the log has overtaken the checkpoint", "event", "snapshot.failed", "entry", o.Index)
		default:
			r.logger.Warn("fetching a checkpoint failed; waiting for the next offer", "event", "snapshot.failed",
				"entry", o.Index, "node", o.Node, "error", err)
			throttle.Pause(ctx, snapshot.RetryPause)
		}
	}
}

// endEpoch makes the apply goroutine close the node's clients, and waits until it has done so. The barrier job,
// which has index 0 and so is answered at once, only signals that the first job is done.
func (r *Replica) endEpoch(reason string) {
	ended := make(chan struct{})
	r.applies.put(
		applyJob{kind: jobEndEpoch, reason: reason},
		applyJob{kind: jobBarrier, waiters: []waiter{{done: func(bool) { close(ended) }}}},
	)
	select {
	case <-ended:
	case <-r.done:
	}
}
