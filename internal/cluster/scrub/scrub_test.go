package scrub

import (
	"context"
	"errors"
	"log/slog"
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/storage"
	"github.com/oncemq/oncemq/internal/testing/bubble"
)

// disk is a target of 10,000 blocks of 1 KiB, of which one can be corrupt.
type disk struct{ corrupt chan int }

const blocks = 10_000

func (disk) SizeBytes() int64 { return blocks << 10 }

func (d disk) Scrub(pace storage.Pace) error {
	bad := -1
	for block := range blocks {
		if err := pace(1 << 10); err != nil {
			return err
		}
		select {
		case bad = <-d.corrupt:
			defer func() { d.corrupt <- bad }() // for the next pass
		default:
		}
		if block == bad {
			return storage.ErrCorrupt
		}
	}
	return nil
}

func TestSuspectedCorruptionIsConfirmedWithoutPacing(t *testing.T) {
	const day = 24 * time.Hour
	for name, c := range map[string]struct {
		after time.Duration
		block int
	}{
		"before the first pass":   {0, blocks - 1},
		"ahead of a running pass": {time.Hour, blocks - 1},
		"behind a running pass":   {time.Hour, 0},
	} {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				s, d := New(day, 1<<10, slog.New(slog.DiscardHandler)), disk{make(chan int, 1)}
				ctx, stop := context.WithCancel(t.Context())
				defer stop()
				found := make(chan error)
				go s.Run(ctx, func(_ context.Context, err error) { stop(); found <- err }, d)
				time.Sleep(c.after)

				d.corrupt <- c.block
				s.Suspect(errors.New("a checkpoint could not be read"))
				suspected := time.Now()
				if err := <-found; !errors.Is(err, storage.ErrCorrupt) || time.Since(suspected) > time.Second {
					t.Errorf("found %v after %v, want corruption within the current read", err, time.Since(suspected))
				}
			})
		})
	}
}
