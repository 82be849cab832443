package recovery

import (
	"encoding/binary"
	"fmt"

	"github.com/oncemq/oncemq/internal/cluster/peer"
	"github.com/oncemq/oncemq/internal/cluster/snapshot"
	"github.com/oncemq/oncemq/internal/storage/wal"
	"github.com/oncemq/oncemq/internal/varint"
)

// The kinds of queries that a recovering node sends. docs/format/peer.md describes their bytes.
const (
	queryConfirm    = 1 // a checkpoint that the leader has confirmed
	queryCheckpoint = 2 // any node's checkpoint that reaches a given index
	queryRange      = 3 // the entries that precede one that the requester has
	// Kind 4 is taken by package replica.
)

// The kinds of answers.
const (
	answerElsewhere = 1 // this node is not the leader, or lacks the requested data
	answerLater     = 2 // ask again
	answerOffer     = 3 // the requested offer or entries follow
)

// ConfirmQuery asks the leader for a checkpoint with everything that the requester may ever have acknowledged.
type ConfirmQuery struct {
	// requestID is chosen at random after the recovery has started, so all of the node's acknowledgements
	// precede the first request with this ID.
	requestID [16]byte
}

func (q *ConfirmQuery) appendTo(dst []byte) []byte {
	return append(append(dst, queryConfirm), q.requestID[:]...)
}

// Confirmation is the answer to a ConfirmQuery.
type Confirmation struct {
	// Offer is the confirmed checkpoint. If its Index is 0, there is none yet and the requester should ask
	// again.
	Offer snapshot.Offer
	// Term and Leader identify the leader that has confirmed the offer. If the node that was asked is not the
	// leader, Term is 0 and Leader is the leader that it knows, or 0.
	Term, Leader uint64
}

func (c *Confirmation) appendTo(dst []byte) []byte {
	switch {
	case c.Term == 0:
		return binary.AppendUvarint(append(dst, answerElsewhere), c.Leader)
	case c.Offer.Index == 0:
		return append(dst, answerLater)
	}
	dst = append(append(dst, answerOffer), c.Offer.ID[:]...)
	for _, v := range []uint64{c.Offer.Node, c.Offer.Index, c.Offer.Term, c.Term, c.Leader} {
		dst = binary.AppendUvarint(dst, v)
	}
	return dst
}

func decodeConfirmation(b []byte) (c Confirmation, err error) {
	r := varint.NewReader(b, peer.ErrFrame)
	switch kind := r.Byte(); kind {
	case answerElsewhere:
		c.Leader = r.Uint()
	case answerLater:
		c.Term = 1 // the term is not sent, and any non-zero value means "a leader"
	case answerOffer:
		r.Fill(c.Offer.ID[:])
		c.Offer.Node = r.Uint()
		c.Offer.Index = r.Uint()
		c.Offer.Term = r.Uint()
		c.Term = r.Uint()
		c.Leader = r.Uint()
		if c.Offer.Node == 0 || c.Offer.Index == 0 || c.Offer.Term == 0 || c.Leader == 0 || c.Term < c.Offer.Term {
			r.Failf("an invalid confirmation")
		}
	default:
		r.Failf("an answer of kind %d", kind)
	}
	return c, r.End()
}

// appendCheckpointQuery encodes a query for a checkpoint whose index is at least least.
func appendCheckpointQuery(dst []byte, least uint64) []byte {
	return binary.AppendUvarint(append(dst, queryCheckpoint), least)
}

// CheckpointAnswer is the answer to a query for any node's checkpoint. It holds an Offer with a non-zero Index,
// or Later if the requester should ask again, or else only Has.
type CheckpointAnswer struct {
	Offer snapshot.Offer
	Later bool
	// Has is the applied index of the node's state, or 0 if it has no usable state.
	Has uint64
}

func (a *CheckpointAnswer) appendTo(dst []byte) []byte {
	switch {
	case a.Offer.Index > 0:
		dst = append(append(dst, answerOffer), a.Offer.ID[:]...)
		for _, v := range []uint64{a.Offer.Node, a.Offer.Index, a.Offer.Term} {
			dst = binary.AppendUvarint(dst, v)
		}
		return dst
	case a.Later:
		return append(dst, answerLater)
	}
	return binary.AppendUvarint(append(dst, answerElsewhere), a.Has)
}

func decodeCheckpointAnswer(b []byte) (a CheckpointAnswer, err error) {
	r := varint.NewReader(b, peer.ErrFrame)
	switch kind := r.Byte(); kind {
	case answerElsewhere:
		a.Has = r.Uint()
	case answerLater:
		a.Later = true
	case answerOffer:
		r.Fill(a.Offer.ID[:])
		a.Offer.Node = r.Uint()
		a.Offer.Index = r.Uint()
		a.Offer.Term = r.Uint()
		if a.Offer.Node == 0 || a.Offer.Index == 0 || a.Offer.Term == 0 {
			r.Failf("an invalid offer of a checkpoint")
		}
	default:
		r.Failf("an answer of kind %d", kind)
	}
	return a, r.End()
}

// appendRangeQuery encodes a query for entries.
func appendRangeQuery(dst []byte, q wal.RangeQuery) []byte {
	dst = append(dst, queryRange)
	for _, v := range []uint64{q.Lowest, q.Last, q.Anchor} {
		dst = binary.AppendUvarint(dst, v)
	}
	return dst
}

// decodeRangeAnswer decodes the answer to a query for entries. ok is false if the node does not have all of
// them.
func decodeRangeAnswer(b []byte) (s wal.EntryRange, ok bool, err error) {
	switch {
	case len(b) == 1 && (b[0] == answerElsewhere || b[0] == answerLater):
		return s, false, nil
	case len(b) > 0 && b[0] == answerOffer:
		s, err = wal.DecodeEntryRange(b[1:])
		return s, err == nil, err
	}
	return s, false, fmt.Errorf("%w: a malformed answer with entries", peer.ErrFrame)
}
