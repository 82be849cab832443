package recovery

import (
	"errors"
	"testing"

	"github.com/oncemq/oncemq/internal/cluster/peer"
	"github.com/oncemq/oncemq/internal/cluster/snapshot"
	"github.com/oncemq/oncemq/internal/storage/wal"
)

// A confirmation survives encoding and decoding, and truncated or inconsistent ones are rejected.
func TestConfirmation(t *testing.T) {
	offer := Confirmation{
		Offer: snapshot.Offer{ID: [16]byte{7, 15: 9}, Node: 2, Index: 1 << 40, Term: 300}, Term: 301,
		Leader: 2,
	}
	for _, c := range []Confirmation{{}, {Leader: 3}, {Term: 1}, offer} {
		b := c.appendTo(nil)
		if got, err := decodeConfirmation(b); err != nil || got != c {
			t.Errorf("%+v became %+v, %v", c, got, err)
		}
		for n := range b {
			if got, err := decodeConfirmation(b[:n]); !errors.Is(err, peer.ErrFrame) {
				t.Errorf("%+v cut at %d became %+v, %v", c, n, got, err)
			}
		}
		if _, err := decodeConfirmation(append(b, 0)); !errors.Is(err, peer.ErrFrame) {
			t.Errorf("%+v with a byte more: %v", c, err)
		}
	}
	bad := offer
	bad.Term = 299 // below the term of the checkpoint's last entry
	if _, err := decodeConfirmation(bad.appendTo(nil)); !errors.Is(err, peer.ErrFrame) {
		t.Errorf("%+v: %v", bad, err)
	}
}

// The answers for a repair without a leader survive encoding and decoding, and malformed ones are rejected.
func TestRecoverAnswers(t *testing.T) {
	for _, a := range []CheckpointAnswer{
		{},
		{Has: 300},
		{Later: true},
		{Offer: snapshot.Offer{ID: [16]byte{7}, Node: 2, Index: 1 << 40, Term: 300}},
	} {
		b := a.appendTo(nil)
		if got, err := decodeCheckpointAnswer(b); err != nil || got != a {
			t.Errorf("%+v became %+v, %v", a, got, err)
		}
		for n := range b {
			if got, err := decodeCheckpointAnswer(b[:n]); !errors.Is(err, peer.ErrFrame) {
				t.Errorf("%+v cut at %d became %+v, %v", a, n, got, err)
			}
		}
	}
	for _, b := range [][]byte{nil, {0}, {answerElsewhere, 0}, {9, 9}} {
		if _, _, err := decodeRangeAnswer(b); !errors.Is(err, peer.ErrFrame) {
			t.Errorf("%x: %v", b, err)
		}
	}
	if _, _, err := decodeRangeAnswer([]byte{answerOffer, 1}); !errors.Is(err, wal.ErrBadRange) {
		t.Errorf("half an answer: %v", err)
	}
	if _, ok, err := decodeRangeAnswer([]byte{answerElsewhere}); ok || err != nil {
		t.Errorf("none: %v, %v", ok, err)
	}
}
