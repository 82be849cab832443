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

// makeCheckpoint makes a checkpoint and offers it.
func (r *Replica) makeCheckpoint() (Offer, error) {
	began := time.Now()
	c, err := r.dir.MakeCheckpoint(r.files, r.describe)
	if err != nil {
		return Offer{}, err
	}
	r.shelf.Put(c)
	m := &c.Manifest
	r.logger.Info("created a checkpoint for a lagging node", "event", "snapshot.progress", "entry", m.Index, "bytes",
		m.Bytes(), "files", len(m.Files), "took", time.Since(began))
	return snapshot.OfferOf(m), nil
}

// describe says of a checkpoint what the data directory doesn't know.
func (r *Replica) describe(m *datadir.Manifest, in *kv.State) (err error) {
	if m.Term, err = r.log.Term(m.Index); err != nil {
		return err
	}
	return r.describeState(m, in)
}

// describeState says of a checkpoint what is in its state.
func (r *Replica) describeState(m *datadir.Manifest, in *kv.State) (err error) {
	if m.Voters, err = votersOf(in, r.roster.stamp().Voters); err == nil {
		m.Digest, err = stored.Digest(in)
	}
	return err
}

// fetchLoop fetches the checkpoint that this node needs: the fetch goroutine. With all of it there and verified it ends
// the replica, whose clients are moved on first: effects of what the checkpoint skips are never delivered [1.3].
func (r *Replica) fetchLoop(ctx context.Context) {
	ticker := time.NewTicker(r.opts.Limits.Tick)
	defer ticker.Stop()
	for {
		select {
		case <-ticker.C:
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
			r.finish(fmt.Errorf("%w: up to entry %d, of node %d", ErrInstalled, o.Index, o.Node))
			return
		case errors.Is(err, command.ErrNewer):
			r.fail(err) // the cluster has gone on to a level that this binary doesn't know [7.1]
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

// endEpoch has the apply goroutine give the clients up, and waits for it.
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
