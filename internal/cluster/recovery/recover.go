package recovery

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/oncemq/oncemq/internal/cluster/peer"
	"github.com/oncemq/oncemq/internal/cluster/snapshot"
	"github.com/oncemq/oncemq/internal/storage"
	"github.com/oncemq/oncemq/internal/storage/datadir"
	"github.com/oncemq/oncemq/internal/storage/kv"
	"github.com/oncemq/oncemq/internal/transport/throttle"
)

const (
	// retryPause is the pause between two rounds of queries. It doubles after each failed repair, up to
	// maxRetryPause.
	retryPause    = 100 * time.Millisecond
	maxRetryPause = 30 * time.Second
	// FreeRecoveries is how many recoveries in a row start without a delay. maxRecoverPause is the longest
	// delay, as a multiple of Config.Pause.
	FreeRecoveries  = 2
	maxRecoverPause = 300
	// resumeFor is how long a restarted node tries to reach the source of the checkpoint that it was fetching.
	resumeFor = 2 * time.Second
	// logRepeatEvery is how often a recurring failure is logged.
	logRepeatEvery = 10 * time.Second
)

// Config is everything that a Recoverer uses of its node. All fields are required.
type Config struct {
	// Dir is the corrupt directory, whose log and state are closed. Path names it in messages.
	Dir  *datadir.Dir
	Path string
	// SegmentBytes is the segment size of a repaired log; 0 selects the default.
	SegmentBytes int64
	Logger       *slog.Logger

	// Peers carries the queries, and Others returns the IDs of the nodes to ask.
	Peers  *peer.Network
	Others func() []uint64
	// Fetcher downloads checkpoints. Provider serves the checkpoint that this node offers to another recovering
	// node.
	Fetcher  *snapshot.Fetcher
	Provider *snapshot.Provider

	// Random fills a slice with random bytes. WallClock returns the time in milliseconds since 1970.
	Random    func([]byte)
	WallClock func() int64
	// Pause is the first delay when recoveries follow each other closely. It doubles with each further one.
	Pause time.Duration
	// LeaderWait is how long there must be no leader before a repair without one is tried. It is longer than an
	// election takes.
	LeaderWait time.Duration

	// Readable returns an error if a state cannot be loaded. Describe fills in a checkpoint's voters and
	// digest.
	Readable func(*kv.State) error
	Describe func(*datadir.Manifest, *kv.State) error
	// Paused is told why the recovery is delayed.
	Paused func(why string)
	// Done is told what was fetched or repaired. It must end the context of Run; the node then reopens the directory.
	Done func(what string)
}

// Recoverer recovers one directory. One goroutine calls Run. The methods of [Helper] may be called by any goroutine.
type Recoverer struct {
	Config
	salvaged salvage
}

// New returns a Recoverer, which does nothing until Run is called. Close it after Run has returned.
func New(config Config) *Recoverer { return &Recoverer{Config: config} }

// Close closes the files of the corrupt directory that were opened for reading.
func (r *Recoverer) Close() error { return r.salvaged.close() }

// Run recovers the directory, and returns when ctx ends. It first tries a repair that needs no other node. Then
// it asks for a leader's checkpoint, which is the cheapest way for the cluster. If there is no leader, it
// fetches the missing parts from any node that has them.
func (r *Recoverer) Run(ctx context.Context) {
	query := ConfirmQuery{}
	r.Random(query.requestID[:])
	if !r.backOff(ctx) {
		return
	}
	r.resume(ctx)
	loggedAt := time.Time{}
	leaderSeenAt := time.Now()
	pause := retryPause
	if r.Dir.Loss()&storage.LostPromise == 0 && ctx.Err() == nil {
		if err := r.repairAlone(); err != nil {
			r.Logger.Warn("the intact data in the directory isn't enough to repair it", "event", "disk.recovering",
				"error", err)
		}
	}
	for ctx.Err() == nil {
		hasLeader, askErr := r.askLeader(ctx, &query)
		if hasLeader {
			leaderSeenAt = time.Now()
		}
		var repairErr error
		if time.Since(leaderSeenAt) > r.LeaderWait && ctx.Err() == nil {
			repairErr = r.repairWithPeers(ctx)
		}
		if err := errors.Join(askErr, repairErr); err != nil && ctx.Err() == nil && time.Since(loggedAt) > logRepeatEvery {
			loggedAt = time.Now()
			r.Logger.Warn("this node can't recover yet; retrying", "event", "disk.recovering", "error", err)
		}
		pause = min(2*pause, maxRetryPause)
		if repairErr == nil {
			pause = retryPause
		}
		throttle.Pause(ctx, pause)
	}
}

// backOff delays a recovery that closely follows earlier ones, the longer the more there were. The cause is
// then most likely the disk, and fetching the data again would only load the cluster. It returns false if ctx
// ends.
func (r *Recoverer) backOff(ctx context.Context) bool {
	n := r.Dir.Recoveries(r.WallClock())
	if n < FreeRecoveries {
		return ctx.Err() == nil
	}
	pause := r.Pause << min(n-FreeRecoveries, 10)
	pause = min(pause, maxRecoverPause*r.Pause)
	if errors.Is(r.Dir.CorruptionCause(), storage.ErrDiffers) {
		r.Paused(fmt.Sprintf("after %d recoveries in a row, the next attempt is in %v", n, pause))
		return throttle.Pause(ctx, pause)
	}
	why := fmt.Sprintf("the data was corrupted again after %d recoveries in a row; check the disk that holds %s, "+
		"or join again with another disk; the next attempt is in %v",
		n, r.Path, pause)
	r.Logger.Error("this node's data keeps getting corrupted", "event", "disk.damaged", "error", why)
	r.Paused(why)
	return throttle.Pause(ctx, pause)
}

// finish ends the recovery. The node then reopens its directory, and finds it repaired or installs the fetched
// checkpoint.
func (r *Recoverer) finish(format string, args ...any) {
	if err := r.Dir.NoteRecovery(r.WallClock()); err != nil {
		r.Logger.Warn("cannot record that the node has recovered", "event", "disk.recovering", "error", err)
	}
	r.Done(fmt.Sprintf(format, args...))
}

// resume continues to fetch the confirmed checkpoint that was in progress when the process last stopped.
func (r *Recoverer) resume(ctx context.Context) {
	confirmed, m, ok := r.Dir.Confirmation()
	if !ok {
		return
	}
	short, cancel := context.WithTimeout(ctx, resumeFor)
	_, err := r.Peers.Ask(short, m.Node)
	cancel()
	if err == nil {
		err = r.fetchConfirmed(ctx, Confirmation{
			Offer: snapshot.OfferOf(&m), Term: confirmed.Term, Leader: confirmed.Leader,
		})
	}
	if err != nil {
		r.Logger.Info("the checkpoint that was being fetched is gone; asking for another", "event", "disk.recovering",
			"error", err)
	}
}

// askLeader asks every other node once for a confirmed checkpoint, and fetches one if it is offered. hasLeader
// reports whether any node is the leader or knows one.
func (r *Recoverer) askLeader(ctx context.Context, query *ConfirmQuery) (hasLeader bool, err error) {
	for _, id := range r.Others() {
		c, e := Ask(ctx, r.Peers, id, query)
		if e == nil {
			hasLeader = hasLeader || c.Term > 0 || c.Leader > 0
		}
		if e == nil && c.Offer.Index > 0 {
			if e = r.fetchConfirmed(ctx, c); e != nil {
				r.Random(query.requestID[:]) // make a new request, because that checkpoint may be the problem
			}
		}
		err = errors.Join(err, e)
	}
	return hasLeader, err
}

// Ask asks one node for a confirmed checkpoint.
func Ask(ctx context.Context, peers *peer.Network, node uint64, query *ConfirmQuery) (c Confirmation, err error) {
	answer, err := peers.Query(ctx, node, query.appendTo(nil), maxAnswer)
	if err == nil {
		c, err = decodeConfirmation(answer)
	}
	if err == nil && c.Offer.Index > 0 && (c.Leader != node || c.Offer.Node != node) {
		err = fmt.Errorf("%w: node %d confirms for %d and %d", peer.ErrFrame, node, c.Leader, c.Offer.Node)
	}
	if err != nil {
		return Confirmation{}, fmt.Errorf("node %d: %w", node, err)
	}
	return c, nil
}

// maxAnswer is the maximum size of an answer that carries no entries.
const maxAnswer = 1 << 10

// fetchConfirmed fetches a confirmed checkpoint, and ends the recovery so that the next Open installs it.
func (r *Recoverer) fetchConfirmed(ctx context.Context, c Confirmation) error {
	r.Logger.Info("a leader has confirmed a checkpoint to recover with", "event", "disk.recovering", "leader", c.Leader,
		"term", c.Term, "entry", c.Offer.Index)
	confirmed := datadir.Confirmation{ID: c.Offer.ID, Term: c.Term, Leader: c.Leader}
	if err := r.Fetcher.Fetch(ctx, &c.Offer, func(f *datadir.Fetch) error { return f.Confirm(confirmed) }); err != nil {
		return fmt.Errorf("fetching the checkpoint of node %d: %w", c.Offer.Node, err)
	}
	r.Logger.Info("a checkpoint was fetched; reopening to install it", "event", "snapshot.progress", "entry",
		c.Offer.Index)
	r.finish("up to entry %d, of node %d", c.Offer.Index, c.Offer.Node)
	return nil
}
