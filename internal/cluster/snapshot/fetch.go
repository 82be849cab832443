package snapshot

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/cluster/peer"
	"github.com/oncemq/oncemq/internal/cluster/stored"
	"github.com/oncemq/oncemq/internal/storage"
	"github.com/oncemq/oncemq/internal/storage/datadir"
	"github.com/oncemq/oncemq/internal/transport/throttle"
)

const (
	// RetryPause is the pause after a fetch that failed.
	RetryPause = 200 * time.Millisecond
	// stallTimeout is how long a fetch is retried without receiving any data. The caller then tries the newest
	// offer.
	stallTimeout = 15 * time.Second
)

// Space provides the disk space for a fetch. The meter of package diskspace implements it.
type Space interface {
	// BeforeFetch may free space for a checkpoint of the given bytes.
	BeforeFetch(bytes int64)
	// FetchFailed takes that space back.
	FetchFailed()
}

// Fetcher downloads checkpoints of other nodes into the data directory, where [datadir.Dir.Install] finds them. One
// goroutine uses it at a time.
type Fetcher struct {
	Dir    *datadir.Dir
	Space  Space
	Peers  *peer.Network
	Logger *slog.Logger
	// Applied returns the applied index of this node's state. A fetch stops when that reaches the checkpoint.
	Applied func() uint64

	fetched atomic.Int64 // bytes received so far
}

// ErrOvertaken means that the log has brought the node past the checkpoint that it was fetching.
var ErrOvertaken = errors.New("the checkpoint isn't needed any more")

// Fetch downloads and verifies a checkpoint, and resumes after a broken connection. If annotate is not nil, it
// is called on each attempt before any file is fetched, and can store additional data with the checkpoint.
func (r *Fetcher) Fetch(ctx context.Context, o *Offer, annotate func(*datadir.Fetch) error) error {
	err := r.fetchWithRetries(ctx, o, annotate)
	if err != nil {
		r.Space.FetchFailed()
	}
	return err
}

func (r *Fetcher) fetchWithRetries(ctx context.Context, o *Offer, annotate func(*datadir.Fetch) error) error {
	began := time.Now()
	moved := time.Now()
	have := int64(-1)
	for {
		f, err := r.fetchMissing(ctx, o, annotate)
		if err == nil {
			r.Logger.Info("a checkpoint was fetched and verified", "event", "snapshot.progress", "entry", o.Index,
				"bytes", f.Bytes(), "took", time.Since(began))
			return nil
		}
		switch {
		case errors.Is(err, storage.ErrFetched), errors.Is(err, command.ErrNewer), errors.Is(err,
			ErrOvertaken), errors.Is(err, syscall.ENOSPC), errors.Is(err, syscall.EDQUOT):
			return errors.Join(err, r.Dir.DropFetch())
		case errors.Is(err, peer.ErrRefused), errors.Is(err, storage.ErrForeign), errors.Is(err,
			storage.ErrVersion), ctx.Err() != nil:
			return err
		}
		if now := r.fetched.Load(); now != have {
			moved, have = time.Now(), now
		}
		if time.Since(moved) > stallTimeout {
			return err
		}
		r.Logger.Debug("a fetch was interrupted", "event", "snapshot.failed", "entry", o.Index, "node", o.Node, "error",
			err)
		throttle.Pause(ctx, RetryPause)
	}
}

// fetchMissing fetches the missing parts of a checkpoint over one connection, and then verifies all of it.
func (r *Fetcher) fetchMissing(ctx context.Context, o *Offer,
	annotate func(*datadir.Fetch) error,
) (*datadir.Manifest, error) {
	conn, err := r.Peers.Fetch(ctx, o.Node)
	if err != nil {
		return nil, err
	}
	defer func() { _ = conn.Close() }()
	var manifest []byte
	err = conn.Get(o.ID, 0, 0, func(b []byte) error {
		if manifest = append(manifest, b...); len(manifest) > datadir.MaxManifestBytes {
			return fmt.Errorf("%w: a manifest of more than %d bytes", storage.ErrFetched, datadir.MaxManifestBytes)
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	if m, err := datadir.DecodeManifest(manifest); err == nil { // BeginFetch reports an invalid one
		r.Space.BeforeFetch(m.Bytes())
	}
	f, err := r.Dir.BeginFetch(manifest)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	if m := &f.Manifest; m.ID != o.ID || m.Index != o.Index || m.Term != o.Term {
		return nil, fmt.Errorf("%w: it is for entry %d, term %d, but the offer was for entry %d, term %d",
			storage.ErrFetched, m.Index, m.Term, o.Index, o.Term)
	}
	if annotate != nil {
		if err := annotate(f); err != nil {
			return nil, err
		}
	}
	for {
		file, offset, err := f.Next()
		if err != nil {
			return nil, err
		}
		if file == 0 {
			_ = conn.Close()
			return &f.Manifest, f.Finish(stored.Group, stored.CheckDigest)
		}
		err = conn.Get(o.ID, file, offset, func(b []byte) error {
			r.fetched.Add(int64(len(b)))
			if r.Applied() >= o.Index {
				return ErrOvertaken
			}
			return f.Write(b)
		})
		if err == nil {
			err = f.Done()
		}
		if err != nil {
			return nil, err
		}
	}
}
