package snapshot

import (
	"errors"
	"io"
	"sync"
	"sync/atomic"

	"github.com/oncemq/oncemq/internal/storage/datadir"
)

// Offer identifies a checkpoint that a node has created for lagging or recovering nodes.
type Offer struct {
	// ID identifies the checkpoint, and Node is the node that has it.
	ID   [16]byte
	Node uint64
	// Index and Term identify the last entry that the checkpoint includes.
	Index, Term uint64
}

// OfferOf returns the offer of the checkpoint that m describes.
func OfferOf(m *datadir.Manifest) Offer {
	return Offer{ID: m.ID, Node: m.Node, Index: m.Index, Term: m.Term}
}

// errNotOffered is sent to a node that asks for a checkpoint which no longer exists.
var errNotOffered = errors.New("this checkpoint isn't offered here any more")

// Provider holds the checkpoint that other nodes may fetch. The zero value holds none. It is safe for
// concurrent use.
type Provider struct {
	mu         sync.Mutex
	checkpoint *datadir.Checkpoint // guarded by mu
	sent       atomic.Int64
}

// SentBytes returns how many bytes have been read from the files of all checkpoints, not counting manifests.
func (s *Provider) SentBytes() int64 { return s.sent.Load() }

// Put replaces the offered checkpoint with c, which may be nil, and deletes the previous one.
func (s *Provider) Put(c *datadir.Checkpoint) {
	s.mu.Lock()
	old := s.checkpoint
	s.checkpoint = c
	s.mu.Unlock()
	if old != nil {
		_ = old.Remove() // the next start removes any leftovers
	}
}

func (s *Provider) get(id [16]byte) *datadir.Checkpoint {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.checkpoint == nil || s.checkpoint.Manifest.ID != id {
		return nil
	}
	return s.checkpoint
}

// Open opens a file of the offered checkpoint, as [datadir.Checkpoint.Open] does. It sets inUse now and on every read,
// so that the caller can keep a checkpoint that is being fetched.
func (s *Provider) Open(id [16]byte, file uint64, offset int64, inUse *atomic.Bool) (io.ReadCloser, error) {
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
		return &trackingReader{f, inUse, new(atomic.Int64)}, nil
	}
	return &trackingReader{f, inUse, &s.sent}, nil
}

// trackingReader sets a flag on every read, and counts the bytes.
type trackingReader struct {
	io.ReadCloser
	inUse *atomic.Bool
	sent  *atomic.Int64
}

func (t *trackingReader) Read(b []byte) (int, error) {
	t.inUse.Store(true)
	n, err := t.ReadCloser.Read(b)
	t.sent.Add(int64(n))
	return n, err
}
