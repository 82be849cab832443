package recovery

import (
	"errors"
	"fmt"
	"sync"

	"github.com/oncemq/oncemq/internal/cluster/peer"
	"github.com/oncemq/oncemq/internal/cluster/snapshot"
	"github.com/oncemq/oncemq/internal/storage/repair"
	"github.com/oncemq/oncemq/internal/storage/wal"
	"github.com/oncemq/oncemq/internal/varint"
)

// Helper answers the queries of recovering nodes. A healthy replica implements it, and so does a [Recoverer].
type Helper interface {
	// Confirm answers the node from, which asks the leader for a checkpoint that holds everything it ever
	// acknowledged. requestID stays the same when the request is repeated.
	Confirm(from uint64, requestID [16]byte) (Confirmation, error)
	// Checkpoint answers a request for a state whose applied index is at least least.
	Checkpoint(least uint64) CheckpointAnswer
	// Stretch answers a request for a range of entries. ok is false if this node lacks some of them.
	ReadRange(q wal.RangeQuery) (s wal.EntryRange, ok bool, err error)
}

// Answer decodes a query from the recovering node from, lets h answer it, and returns the encoded answer.
func Answer(h Helper, from uint64, request []byte) ([]byte, error) {
	q := varint.NewReader(request, peer.ErrFrame)
	switch kind := q.Byte(); kind {
	case queryConfirm:
		var query ConfirmQuery
		q.Fill(query.requestID[:])
		if err := q.End(); err != nil {
			return nil, err
		}
		c, err := h.Confirm(from, query.requestID)
		if err != nil {
			return nil, err
		}
		return c.appendTo(nil), nil
	case queryCheckpoint:
		least := q.Uint()
		if err := q.End(); err != nil {
			return nil, err
		}
		a := h.Checkpoint(least)
		return a.appendTo(nil), nil
	case queryRange:
		s := wal.RangeQuery{Lowest: q.Uint(), Last: q.Uint(), Anchor: q.Uint()}
		if err := q.End(); err != nil {
			return nil, err
		}
		return answerRange(h, s)
	default:
		return nil, fmt.Errorf("unknown request kind %d; run the same release on all nodes", kind)
	}
}

// errNotScanned means that a recovering node has not yet looked for intact data in its directory.
var errNotScanned = errors.New("the directory has not been scanned yet")

// answerRange encodes the answer of h to a query for entries.
func answerRange(h Helper, q wal.RangeQuery) ([]byte, error) {
	s, ok, err := h.ReadRange(q)
	switch {
	case errors.Is(err, errNotScanned):
		return []byte{answerLater}, nil
	case err != nil || !ok:
		return []byte{answerElsewhere}, err
	}
	return s.AppendTo([]byte{answerOffer}), nil
}

// salvage holds the intact data that a recovering node has found in its own directory. The node answers other
// nodes from it, because a repair needs only intact bytes, not a healthy node.
type salvage struct {
	mu     sync.RWMutex
	found  *repair.Salvage // guarded by mu, which readers hold while they use it
	wanted bool            // another node has asked for a checkpoint; guarded by mu
	made   *snapshot.Offer // guarded by mu
}

// close closes the result of the scan, if there is one.
func (s *salvage) close() (err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.found != nil {
		err = s.found.Close()
	}
	s.found = nil
	return err
}

// Confirm implements Helper. A recovering node does not lead, and knows no leader.
func (*Recoverer) Confirm(uint64, [16]byte) (Confirmation, error) { return Confirmation{}, nil }

// Checkpoint implements Helper. Run creates the checkpoint, so the first answer tells the other node to ask
// again.
func (r *Recoverer) Checkpoint(least uint64) CheckpointAnswer {
	s := &r.salvaged
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.found == nil {
		return CheckpointAnswer{Later: true}
	}
	if has := s.found.OfferIndex(); has < least || has == 0 {
		return CheckpointAnswer{Has: has}
	}
	if s.made != nil {
		return CheckpointAnswer{Offer: *s.made}
	}
	s.wanted = true
	return CheckpointAnswer{Later: true}
}

// ReadRange implements Helper, with the readable parts of the corrupt log.
func (r *Recoverer) ReadRange(q wal.RangeQuery) (s wal.EntryRange, ok bool, err error) {
	r.salvaged.mu.RLock()
	defer r.salvaged.mu.RUnlock()
	if r.salvaged.found == nil {
		return s, false, errNotScanned
	}
	return r.salvaged.found.ReadRange(q)
}
