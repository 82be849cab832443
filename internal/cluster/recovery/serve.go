package recovery

import (
	"errors"
	"fmt"
	"sync"

	"github.com/oncemq/oncemq/internal/cluster/snapshot"
	"github.com/oncemq/oncemq/internal/storage/repair"
	"github.com/oncemq/oncemq/internal/storage/wal"
)

// Helper is a node as a recovering node sees it. A healthy replica is one, and so is a [Recoverer].
type Helper interface {
	// Confirm answers the node from, which asks a leader for a checkpoint that holds everything it ever acknowledged.
	// asking identifies the question when it is repeated.
	Confirm(from uint64, asking [16]byte) (Confirmation, error)
	// Checkpoint answers a node that asks for a state that has applied at least the entry least.
	Checkpoint(least uint64) CheckpointAnswer
	// Stretch answers a node that asks for entries, as [wal.Log.Stretch] does.
	Stretch(q wal.StretchQuery) (s wal.Stretch, ok bool, err error)
}

// Answer decodes a question of the recovering node from, has h answer it, and encodes the answer.
func Answer(h Helper, from uint64, question []byte) ([]byte, error) {
	q := queryReader{b: question}
	switch kind := q.byte(); kind {
	case queryConfirm:
		var query ConfirmQuery
		q.fixed(query.asking[:])
		if err := q.err("question"); err != nil {
			return nil, err
		}
		c, err := h.Confirm(from, query.asking)
		if err != nil {
			return nil, err
		}
		return c.appendTo(nil), nil
	case queryCheckpoint:
		least := q.uint()
		if err := q.err("question"); err != nil {
			return nil, err
		}
		a := h.Checkpoint(least)
		return a.appendTo(nil), nil
	case queryStretch:
		s := wal.StretchQuery{Lowest: q.uint(), Last: q.uint(), Anchor: q.uint()}
		if err := q.err("question"); err != nil {
			return nil, err
		}
		return answerStretch(h, s)
	default:
		return nil, fmt.Errorf("unknown request kind %d; run the same release on all nodes", kind)
	}
}

// errNotScanned means that a recovering node has not yet looked for intact data in its directory.
var errNotScanned = errors.New("the directory has not been scanned yet")

// answerStretch encodes the answer of h to a question for entries.
func answerStretch(h Helper, q wal.StretchQuery) ([]byte, error) {
	s, ok, err := h.Stretch(q)
	switch {
	case errors.Is(err, errNotScanned):
		return []byte{answerLater}, nil
	case err != nil || !ok:
		return []byte{answerElsewhere}, err
	}
	return s.AppendTo([]byte{answerOffer}), nil
}

// salvage is what a node that recovers has read of its own damaged directory. It answers other nodes from it: a mend
// needs sound bytes, not a sound node.
type salvage struct {
	mu     sync.RWMutex
	found  *repair.Salvage // guarded by mu: read-locked while somebody reads from it
	wanted bool            // a checkpoint is asked for; guarded by mu
	made   *snapshot.Offer // guarded by mu
}

// close closes what was found, if anything was.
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

// Checkpoint implements Helper. Run makes the checkpoint, so the first answer is to ask again.
func (r *Recoverer) Checkpoint(least uint64) CheckpointAnswer {
	s := &r.salvaged
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.found == nil {
		return CheckpointAnswer{Later: true}
	}
	if has := s.found.Offers(); has < least || has == 0 {
		return CheckpointAnswer{Has: has}
	}
	if s.made != nil {
		return CheckpointAnswer{Offer: *s.made}
	}
	s.wanted = true
	return CheckpointAnswer{Later: true}
}

// Stretch implements Helper, with the readable parts of the corrupt log.
func (r *Recoverer) Stretch(q wal.StretchQuery) (s wal.Stretch, ok bool, err error) {
	r.salvaged.mu.RLock()
	defer r.salvaged.mu.RUnlock()
	if r.salvaged.found == nil {
		return s, false, errNotScanned
	}
	return r.salvaged.found.Stretch(q)
}
