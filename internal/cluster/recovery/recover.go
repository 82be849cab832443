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
	// askAgain is the pause between two questions to the same nodes; up to maxAskAgain behind what has failed.
	askAgain    = 100 * time.Millisecond
	maxAskAgain = 30 * time.Second
	// FreeRecoveries is how many may follow on each other without a pause; maxRecoverPause is the longest, in
	// Config.Pause.
	FreeRecoveries  = 2
	maxRecoverPause = 300
	// resumeFor is for how long a recovering node that starts anew tries to go on with what it was fetching.
	resumeFor = 2 * time.Second
	// complainEvery is how often the same failure is logged.
	complainEvery = 10 * time.Second
)

// Config is everything that a Recoverer uses of its node. All fields are required.
type Config struct {
	// Dir is the corrupt directory, whose log and state are closed. Path names it in messages.
	Dir  *datadir.Dir
	Path string
	// SegmentBytes is the segment size of a repaired log; 0 selects the default.
	SegmentBytes int64
	Logger       *slog.Logger

	// Peers carries the questions, and Others returns the IDs of the nodes to ask.
	Peers  *peer.Network
	Others func() []uint64
	// Fetcher downloads checkpoints. Shelf takes the checkpoint that this node offers to another recovering node.
	Fetcher *snapshot.Fetcher
	Shelf   *snapshot.Shelf

	// Random fills a slice with random bytes. Civil returns the wall-clock time in milliseconds since 1970.
	Random func([]byte)
	Civil  func() int64
	// Pause is the first delay when recoveries follow each other closely. It doubles with each further one.
	Pause time.Duration
	// LeaderWait is how long no leader must be known before any node is asked. It is longer than an election takes.
	LeaderWait time.Duration

	// Readable reports why a state cannot be loaded. Describe fills in a checkpoint's voters and digest.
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

// Run asks and fetches until the node has what it needs: from a leader, which is the cheapest for everybody, but for a
// directory that needs nobody; without one from whoever has it.
func (r *Recoverer) Run(ctx context.Context) {
	query := ConfirmQuery{}
	r.Random(query.asking[:])
	if !r.awaitTurn(ctx) {
		return
	}
	r.resume(ctx)
	said, led, rest := time.Time{}, time.Now(), askAgain
	if r.Dir.Loss()&storage.LostPromise == 0 && ctx.Err() == nil {
		if err := r.mendAlone(); err != nil {
			r.Logger.Warn("the intact data in the directory isn't enough to repair it", "event", "disk.recovering",
				"error", err)
		}
	}
	for ctx.Err() == nil {
		leads, asked := r.recoverFrom(ctx, &query)
		if leads {
			led = time.Now()
		}
		var mended error
		if time.Since(led) > r.LeaderWait && ctx.Err() == nil {
			mended = r.mendWithOthers(ctx)
		}
		if err := errors.Join(asked, mended); err != nil && ctx.Err() == nil && time.Since(said) > complainEvery {
			said = time.Now()
			r.Logger.Warn("this node can't recover yet; retrying", "event", "disk.recovering", "error", err)
		}
		if rest = min(2*rest, maxAskAgain); mended == nil {
			rest = askAgain
		}
		throttle.Pause(ctx, rest)
	}
}

// awaitTurn waits before a recovery that follows on others that didn't last, the longer the more there were: what is
// wrong is most likely the disk, and fetching again and again helps nobody. It reports false at the end of ctx.
func (r *Recoverer) awaitTurn(ctx context.Context) bool {
	n := r.Dir.Recoveries(r.Civil())
	if n < FreeRecoveries {
		return ctx.Err() == nil
	}
	rest := r.Pause << min(n-FreeRecoveries, 10)
	rest = min(rest, maxRecoverPause*r.Pause)
	why := fmt.Sprintf("the data was damaged again after %d recoveries in a row; check the disk that holds %s, "+
		"or join again with another disk; the next attempt is in %v",
		n, r.Path, rest)
	r.Logger.Error("this node's data keeps getting damaged", "event", "disk.damaged", "error", why)
	r.Paused(why)
	return throttle.Pause(ctx, rest)
}

// again ends the recovery so that the next Open finds what was installed, or installs what was fetched.
func (r *Recoverer) again(format string, args ...any) {
	if err := r.Dir.NoteRecovery(r.Civil()); err != nil {
		r.Logger.Warn("cannot record that the node has recovered", "event", "disk.recovering", "error", err)
	}
	r.Done(fmt.Sprintf(format, args...))
}

// resume goes on with the checkpoint that was being fetched when the process died.
func (r *Recoverer) resume(ctx context.Context) {
	confirmed, m, ok := r.Dir.Confirmed()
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

// recoverFrom asks every other node once for what a leader confirms. leads: somebody leads, or knows who does.
func (r *Recoverer) recoverFrom(ctx context.Context, query *ConfirmQuery) (leads bool, err error) {
	for _, id := range r.Others() {
		c, e := Ask(ctx, r.Peers, id, query)
		if e == nil {
			leads = leads || c.Term > 0 || c.Leader > 0
		}
		if e == nil && c.Offer.Index > 0 {
			if e = r.fetchConfirmed(ctx, c); e != nil {
				r.Random(query.asking[:]) // another checkpoint, since that one may be what is wrong
			}
		}
		err = errors.Join(err, e)
	}
	return leads, err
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

// maxAnswer is the longest answer to a question that is read into memory, but for one with entries.
const maxAnswer = 1 << 10

// fetchConfirmed fetches a confirmed checkpoint, and ends the recovery so that the next Open installs it.
func (r *Recoverer) fetchConfirmed(ctx context.Context, c Confirmation) error {
	r.Logger.Info("a leader has confirmed a checkpoint to recover with", "event", "disk.recovering", "leader", c.Leader,
		"term", c.Term, "entry", c.Offer.Index)
	confirmed := datadir.Confirmed{ID: c.Offer.ID, Term: c.Term, Leader: c.Leader}
	if err := r.Fetcher.Fetch(ctx, &c.Offer, func(f *datadir.Fetch) error { return f.Confirm(confirmed) }); err != nil {
		return fmt.Errorf("fetching the checkpoint of node %d: %w", c.Offer.Node, err)
	}
	r.Logger.Info("a checkpoint was fetched; reopening to install it", "event", "snapshot.progress", "entry",
		c.Offer.Index)
	r.again("up to entry %d, of node %d", c.Offer.Index, c.Offer.Node)
	return nil
}
