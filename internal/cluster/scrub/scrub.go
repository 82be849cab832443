package scrub

import (
	"context"
	"errors"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/oncemq/oncemq/internal/storage"
	"github.com/oncemq/oncemq/internal/transport/throttle"
)

// The first scrub starts after the interval divided by firstPass: one minute, for an interval of a day.
const firstPass = 24 * 60

// Target is something on disk that can be scrubbed: the log or the state.
type Target interface {
	SizeBytes() int64
	Scrub(pace storage.Pace) error
}

// Status is the progress of a Scrubber.
type Status struct {
	// Passes counts the complete passes since the start, and Bytes the bytes read.
	Passes, Bytes int64
	// Corruption describes the corruption that was found and is not repaired yet. It is empty if there is none.
	Corruption string
}

// Scrubber schedules and paces the passes. One goroutine calls Run; any may call the other methods.
type Scrubber struct {
	every   time.Duration
	minRate float64
	logger  *slog.Logger

	passes, bytes atomic.Int64
	corruption    atomic.Pointer[error]
	kick          chan struct{} // capacity 1: start the next pass now
}

// New returns a Scrubber that starts a pass at the interval every. It reads at minRate bytes per second, or
// faster if that is needed to finish within the interval.
func New(every time.Duration, minRate float64, logger *slog.Logger) *Scrubber {
	return &Scrubber{every: every, minRate: minRate, logger: logger, kick: make(chan struct{}, 1)}
}

// Status returns the progress so far.
func (s *Scrubber) Status() Status {
	status := Status{Passes: s.passes.Load(), Bytes: s.bytes.Load()}
	if err := s.corruption.Load(); err != nil {
		status.Corruption = (*err).Error()
	}
	return status
}

// Suspect records corruption that was found elsewhere, and has it confirmed or cleared as fast as the disk reads: the
// current pass and the next one, which starts at once, are not paced.
func (s *Scrubber) Suspect(err error) {
	s.corruption.Store(&err)
	select {
	case s.kick <- struct{}{}:
	default:
	}
}

// Run scrubs the targets in order, pass after pass, until ctx ends. It calls found with any corruption, and
// continues when that returns.
func (s *Scrubber) Run(ctx context.Context, found func(context.Context, error), targets ...Target) {
	for pause := s.every / firstPass; ; {
		urgent := s.wait(ctx, pause)
		if ctx.Err() != nil {
			return
		}
		began := time.Now()
		err := s.pass(ctx, targets, urgent)
		switch {
		case err == nil:
			s.passes.Add(1)
			if !s.kicked() { // after a new Suspect, this pass may predate the corruption
				s.corruption.Store(nil)
			}
		case errors.Is(err, storage.ErrCorrupt):
			s.corruption.Store(&err)
			s.logger.Error("the background scrub found corruption", "event", "disk.damaged", "error", err)
			found(ctx, err)
		case ctx.Err() == nil:
			s.logger.Warn("the background scrub can't read the log or state; it will retry", "event", "disk.damaged",
				"error", err)
		}
		pause = max(s.every-time.Since(began), s.every/firstPass)
	}
}

// kicked reports whether a call of Suspect is waiting for its pass.
func (s *Scrubber) kicked() bool { return len(s.kick) > 0 }

// wait waits until the next pass is due or ctx has ended. It reports whether Suspect has asked for the pass.
func (s *Scrubber) wait(ctx context.Context, pause time.Duration) (urgent bool) {
	timer := time.NewTimer(pause)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-s.kick:
		return true
	case <-ctx.Done():
	}
	return false
}

// pass reads all targets once.
func (s *Scrubber) pass(ctx context.Context, targets []Target, urgent bool) error {
	var size int64
	for _, target := range targets {
		size += target.SizeBytes()
	}
	limiter, before := throttle.New(max(s.minRate, float64(size)/s.every.Seconds())), 0
	pace := func(bytes int) error {
		if urgent || s.kicked() {
			before = 0
		}
		// Each read waits for the one before it, so that a short log is checked at once even at a low rate.
		if err := limiter.Wait(ctx, before); err != nil {
			return err
		}
		before = bytes
		s.bytes.Add(int64(bytes))
		return nil
	}
	for _, target := range targets {
		if err := target.Scrub(pace); err != nil {
			return err
		}
	}
	return nil
}
