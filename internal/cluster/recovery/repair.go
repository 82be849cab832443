package recovery

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/oncemq/oncemq/internal/cluster/snapshot"
	"github.com/oncemq/oncemq/internal/cluster/stored"
	"github.com/oncemq/oncemq/internal/storage/repair"
	"github.com/oncemq/oncemq/internal/storage/wal"
)

// A node that still has its vote and the end of its log can be repaired without a leader. It lacks only ranges
// of its log, or its state. Any node can supply those, even from the intact parts of a corrupt directory. So
// two nodes that are corrupt in different places, or all three, can repair each other. If there is a leader, it
// is asked first, because its data is newer.

// scan finds the intact data in the directory, and makes it available to other nodes. The result is cached
// until a repair fails.
func (r *Recoverer) scan() (*repair.Salvage, error) {
	s := &r.salvaged
	s.mu.RLock()
	found := s.found
	s.mu.RUnlock()
	if found != nil {
		return found, nil
	}
	if err := r.Dir.DropCheckpoints(); err != nil {
		return nil, err
	}
	began := time.Now()
	found, err := repair.Open(r.Dir, stored.Group, r.Readable)
	if err != nil {
		return nil, fmt.Errorf("scanning for intact data: %w", err)
	}
	r.Logger.Info("scanned the corrupt directory for intact data", "event", "disk.recovering", "leader needed",
		found.NeedsLeader(), "offers the state of entry", found.OfferIndex(), "took", time.Since(began))
	s.mu.Lock()
	defer s.mu.Unlock()
	s.found, s.made = found, nil
	return found, nil
}

// repairAlone repairs the directory if that needs nothing from other nodes.
func (r *Recoverer) repairAlone() error {
	s, err := r.scan()
	if err != nil {
		return err
	}
	return r.finishRepair(s)
}

// finishRepair repairs the directory and ends the recovery, if everything that it needs is there.
func (r *Recoverer) finishRepair(s *repair.Salvage) error {
	done, err := s.Repair(wal.LogOptions{Group: stored.Group, SegmentBytes: r.SegmentBytes})
	if err != nil {
		return errors.Join(err, r.salvaged.close()) // scan again, because data that was readable may be corrupt by now
	}
	if done != nil {
		r.Logger.Info("the corrupt directory was repaired", "event", "disk.recovering", "log from", done.Base+1, "to",
			done.Last, "state of entry", done.Applied, "from node", done.Node)
		r.finish("repaired, with the entries %d to %d after the state of entry %d", done.Base+1, done.Last, done.Applied)
	}
	return nil
}

// repairWithPeers makes one attempt at a repair without a leader. It offers this node's state if another node
// has asked for it, and asks the others for what is missing here.
func (r *Recoverer) repairWithPeers(ctx context.Context) error {
	s, err := r.scan()
	if err != nil {
		return err
	}
	r.offerSalvaged(s)
	if s.NeedsLeader() != nil {
		return nil // this node needs a leader, which Run keeps asking for
	}
	var failed error // if no node has the entries, a checkpoint may still be enough
	if floor, own := s.Floor(); own {
		failed = r.fetchEntries(ctx, s, floor)
	}
	if !s.Complete() {
		has, err := r.fetchState(ctx, s)
		if err == nil || has > 0 { // if no node has a state, the whole log from the first entry rebuilds one
			err = r.fetchEntries(ctx, s, has)
		}
		if err != nil {
			return errors.Join(failed, err)
		}
	}
	return r.finishRepair(s)
}

// offerSalvaged creates a checkpoint of this recovering node's state, if another node has asked for one.
func (r *Recoverer) offerSalvaged(s *repair.Salvage) {
	v := &r.salvaged
	v.mu.Lock()
	wanted := v.wanted && v.made == nil
	v.wanted = false
	v.mu.Unlock()
	if !wanted {
		return
	}
	c, err := s.Checkpoint(r.Describe)
	if err != nil {
		r.Logger.Warn("cannot offer the state to a recovering node", "event", "disk.recovering", "error", err)
		return
	}
	r.Provider.Put(c)
	m := &c.Manifest
	v.mu.Lock()
	defer v.mu.Unlock()
	v.made = new(snapshot.OfferOf(m))
}

// fetchEntries fetches missing entries until the log reaches back to entry floor, or no node has any more.
func (r *Recoverer) fetchEntries(ctx context.Context, s *repair.Salvage, floor uint64) error {
	var failed error
	for more := true; more && ctx.Err() == nil; {
		more = false
		for _, id := range r.Others() {
			q, ok := s.NextQuery(floor)
			if !ok {
				return nil
			}
			err := r.fetchRange(ctx, s, id, q)
			switch {
			case errors.Is(err, errNotHere):
			case err != nil:
				failed = errors.Join(failed, fmt.Errorf("entries %d to %d of node %d: %w", q.Lowest, q.Last, id, err))
			default:
				more = true
			}
		}
	}
	if _, ok := s.NextQuery(floor); !ok {
		return nil
	}
	return failed
}

// errNotHere means that the node that was asked does not have all of the requested entries.
var errNotHere = errors.New("the node doesn't have all of it")

// fetchRange asks one node for a range of entries.
func (r *Recoverer) fetchRange(ctx context.Context, s *repair.Salvage, node uint64, q wal.RangeQuery) error {
	answer, err := r.Peers.Query(ctx, node, appendRangeQuery(nil, q), wal.MaxRangeBytes)
	if err != nil {
		return err
	}
	x, ok, err := decodeRangeAnswer(answer)
	switch {
	case err != nil:
		return err
	case !ok:
		return errNotHere
	}
	if err := s.AddRange(&x); err != nil {
		return err
	}
	r.Logger.Info("fetched entries to repair the log", "event", "disk.recovering", "first", x.Entries[0].Index, "last",
		q.Last, "node", node)
	return nil
}

// fetchState fetches, from any node, a checkpoint from which this node's log can continue. If no node has one,
// it returns the applied index of the newest state that exists.
func (r *Recoverer) fetchState(ctx context.Context, s *repair.Salvage) (has uint64, err error) {
	for _, id := range r.Others() {
		var a CheckpointAnswer
		answer, e := r.Peers.Query(ctx, id, appendCheckpointQuery(nil, s.MinCheckpointIndex()), maxAnswer)
		if e == nil {
			a, e = decodeCheckpointAnswer(answer)
		}
		if e == nil && a.Offer.Index > 0 {
			if e = r.Fetcher.Fetch(ctx, &a.Offer, nil); e == nil {
				return 0, nil
			}
		}
		if e != nil {
			err = errors.Join(err, fmt.Errorf("the state of node %d: %w", id, e))
		}
		has = max(has, a.Has)
	}
	return has, err
}
