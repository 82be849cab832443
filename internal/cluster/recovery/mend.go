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

// A node whose directory has lost no promise, as repair.Salvage finds, needs no leader: what is missing are ranges of
// its log, which any node's log or what is left of one gives, and a state, which any node's is. So two nodes that are
// damaged in different places, or all three, make each other whole. A leader that is there is asked first, since what
// it sends is newer.

// salvageDir looks into the directory, once, and again behind a mend that failed. What it has found others may fetch.
func (r *Recoverer) salvageDir() (*repair.Salvage, error) {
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
	r.Logger.Info("scanned the damaged directory for intact data", "event", "disk.recovering", "leader needed",
		found.Unsure(), "offers the state of entry", found.Offers(), "took", time.Since(began))
	s.mu.Lock()
	defer s.mu.Unlock()
	s.found, s.made = found, nil
	return found, nil
}

// mendAlone mends the directory if nothing is missing.
func (r *Recoverer) mendAlone() error {
	s, err := r.salvageDir()
	if err != nil {
		return err
	}
	return r.mend(s)
}

// mend makes the directory whole, if everything for that is there, and ends the recovery.
func (r *Recoverer) mend(s *repair.Salvage) error {
	done, err := s.Mend(wal.LogOptions{Group: stored.Group, SegmentBytes: r.SegmentBytes})
	if err != nil {
		return errors.Join(err, r.salvaged.close()) // what could be read may be damaged by now
	}
	if done != nil {
		r.Logger.Info("the damaged directory was repaired", "event", "disk.recovering", "log from", done.Base+1, "to",
			done.Last, "state of entry", done.Applied, "from node", done.Node)
		r.again("repaired, with the entries %d to %d after the state of entry %d", done.Base+1, done.Last, done.Applied)
	}
	return nil
}

// mendWithOthers makes one round: it offers what others may need, and asks them for what is missing here.
func (r *Recoverer) mendWithOthers(ctx context.Context) error {
	s, err := r.salvageDir()
	if err != nil {
		return err
	}
	r.offerSalvaged(s)
	if s.Unsure() != nil {
		return nil // the warning about nobody that leads says enough
	}
	var failed error // a checkpoint may still do, if nobody that answers has the entries
	if floor, own := s.Floor(); own {
		failed = r.fetchEntries(ctx, s, floor)
	}
	if !s.Whole() {
		has, err := r.fetchState(ctx, s)
		if err == nil || has > 0 { // where nobody has a state, all entries there ever were make one
			err = r.fetchEntries(ctx, s, has)
		}
		if err != nil {
			return errors.Join(failed, err)
		}
	}
	return r.mend(s)
}

// offerSalvaged makes a checkpoint of the state of a node that recovers, if another node has asked for one.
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
	r.Shelf.Put(c)
	m := &c.Manifest
	v.mu.Lock()
	defer v.mu.Unlock()
	v.made = new(snapshot.OfferOf(m))
}

// fetchEntries asks for entries until the log goes down to entry floor, or nobody has more.
func (r *Recoverer) fetchEntries(ctx context.Context, s *repair.Salvage, floor uint64) error {
	var failed error
	for more := true; more && ctx.Err() == nil; {
		more = false
		for _, id := range r.Others() {
			q, ok := s.Wants(floor)
			if !ok {
				return nil
			}
			err := r.fetchStretch(ctx, s, id, q)
			switch {
			case errors.Is(err, errNotHere):
			case err != nil:
				failed = errors.Join(failed, fmt.Errorf("entries %d to %d of node %d: %w", q.Lowest, q.Last, id, err))
			default:
				more = true
			}
		}
	}
	if _, ok := s.Wants(floor); !ok {
		return nil
	}
	return failed
}

// errNotHere: the node that was asked hasn't what is needed.
var errNotHere = errors.New("the node doesn't have all of it")

// fetchStretch asks one node for entries.
func (r *Recoverer) fetchStretch(ctx context.Context, s *repair.Salvage, node uint64, q wal.StretchQuery) error {
	answer, err := r.Peers.Query(ctx, node, appendStretchQuery(nil, q), wal.MaxStretchBytes)
	if err != nil {
		return err
	}
	x, ok, err := decodeStretchAnswer(answer)
	switch {
	case err != nil:
		return err
	case !ok:
		return errNotHere
	}
	if err := s.Take(&x); err != nil {
		return err
	}
	r.Logger.Info("fetched entries to repair the log", "event", "disk.recovering", "first", x.Entries[0].Index, "last",
		q.Last, "node", node)
	return nil
}

// fetchState fetches a checkpoint that the log follows on, of any node. Where nobody has one it returns how far the
// newest state goes that there is.
func (r *Recoverer) fetchState(ctx context.Context, s *repair.Salvage) (has uint64, err error) {
	for _, id := range r.Others() {
		var a CheckpointAnswer
		answer, e := r.Peers.Query(ctx, id, appendCheckpointQuery(nil, s.Needs()), maxAnswer)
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
