package replica

import (
	"context"
	"time"

	"github.com/oncemq/oncemq/internal/cluster/scrub"
	"github.com/oncemq/oncemq/internal/storage/wal"
	"github.com/oncemq/oncemq/internal/transport/throttle"
)

// Corruption that a scrub finds makes the node recover from the others, but only while they can continue without it.
// Corruption that nobody has hit can wait, and two nodes that recover at once would stop the cluster.

// scrubAgain is the pause between two checks whether the others can continue alone.
const scrubAgain = time.Second

// ScrubStatus is the progress of the background scrub.
type ScrubStatus = scrub.Status

// ScrubStatus returns the progress of the background scrub.
func (r *Replica) ScrubStatus() ScrubStatus { return r.scrubber.Status() }

// scrubLoop is the scrub goroutine. With safety off the files are not trusted anyway, so it does nothing.
func (r *Replica) scrubLoop(ctx context.Context) {
	if log, onDisk := r.log.(*wal.Log); onDisk && !r.opts.SafetyOff {
		r.scrubber.Run(ctx, r.recoverWhenSpared, log, r.files)
	}
}

// damagedForOthers takes damage that was met when another node asked for a checkpoint. Now isn't the time to recover:
// the other one is away, and two would have no majority. Leadership goes to a node that may have a sound state for it;
// then it is this one's turn.
func (r *Replica) damagedForOthers(err error) {
	r.logger.Error("a node needs a checkpoint, but this node's state is damaged; handing leadership over", "event",
		"disk.damaged", "error", err)
	r.events.put(event{kind: evTransfer})
	r.scrubber.Suspect(err)
}

// recoverWhenSpared has the node recover from damage that was found, as soon as the others can go on without it. A node
// that nothing could be fetched for goes on: what is damaged may never be needed, and an operator is told.
func (r *Replica) recoverWhenSpared(ctx context.Context, err error) {
	for r.mayRecover() {
		if r.Status().MayStop {
			r.fail(err)
			return
		}
		if !throttle.Pause(ctx, scrubAgain) {
			return
		}
	}
}
