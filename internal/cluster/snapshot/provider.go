package snapshot

import (
	"errors"
	"io"
	"sync"
	"sync/atomic"

	"github.com/oncemq/oncemq/internal/storage/datadir"
)

// Offer is a checkpoint that a node has made for those that are too far behind.
type Offer struct {
	// ID is the checkpoint's, Node the one that made it and has it.
	ID   [16]byte
	Node uint64
	// Index is the entry up to which it goes, Term that entry's.
	Index, Term uint64
}

// OfferOf returns the offer of the checkpoint that m describes.
func OfferOf(m *datadir.Manifest) Offer {
	return Offer{ID: m.ID, Node: m.Node, Index: m.Index, Term: m.Term}
}

// errNotOffered is told to a node that asks for a checkpoint which is gone.
var errNotOffered = errors.New("this checkpoint isn't offered here any more")

// Shelf is the checkpoint that others may fetch. The zero value is empty. It is safe for concurrent use.
type Shelf struct {
	mu         sync.Mutex
	checkpoint *datadir.Checkpoint // guarded by mu
	sent       atomic.Int64
}

// SentBytes is how many bytes have been read from the files of all checkpoints, without their manifests.
func (s *Shelf) SentBytes() int64 { return s.sent.Load() }

// Put offers another checkpoint, or none, and removes the one before.
func (s *Shelf) Put(c *datadir.Checkpoint) {
	s.mu.Lock()
	old := s.checkpoint
	s.checkpoint = c
	s.mu.Unlock()
	if old != nil {
		_ = old.Remove() // what stays is removed by the next start
	}
}

func (s *Shelf) get(id [16]byte) *datadir.Checkpoint {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.checkpoint == nil || s.checkpoint.Manifest.ID != id {
		return nil
	}
	return s.checkpoint
}

// Open opens a file of the offered checkpoint, as [datadir.Checkpoint.Open] does. It sets inUse now and on every read,
// so that the caller can keep a checkpoint that is being fetched.
func (s *Shelf) Open(id [16]byte, file uint64, offset int64, inUse *atomic.Bool) (io.ReadCloser, error) {
	c := s.get(id)
	if c == nil {
		return nil, errNotOffered
	}
	inUse.Store(true)
	f, err := c.Open(file, offset)
	if err != nil {
		return nil, err
	}
	if file == 0 {
		return &touching{f, inUse, new(atomic.Int64)}, nil
	}
	return &touching{f, inUse, &s.sent}, nil
}

// touching sets a flag on every read, and counts the bytes.
type touching struct {
	io.ReadCloser
	inUse *atomic.Bool
	sent  *atomic.Int64
}

func (t *touching) Read(b []byte) (int, error) {
	t.inUse.Store(true)
	n, err := t.ReadCloser.Read(b)
	t.sent.Add(int64(n))
	return n, err
}
