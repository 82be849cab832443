package replica

import (
	"context"
	"time"

	"github.com/oncemq/oncemq/internal/cluster/scrub"
	"github.com/oncemq/oncemq/internal/storage/wal"
	"github.com/oncemq/oncemq/internal/transport/throttle"
)

// A scrub reads the log and the state in the background to find corruption. A finding makes the node recover
// from its peers, but only when they can continue without it. Nothing has needed the corrupt data yet, so the
// recovery can wait, and two nodes that recover at once would stop the cluster.

// spareCheckEvery is the pause between two checks of whether the other nodes can continue without this one.
const spareCheckEvery = time.Second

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

// checkpointCorrupt handles corruption that was found while copying the state for a lagging or recovering node.
// This node must not recover yet: the other one is already out of service, and the cluster would lose its
// majority. So it transfers leadership to a node whose state may be intact, and passes err to the scrubber,
// which calls recoverWhenSpared.
func (r *Replica) checkpointCorrupt(err error) {
	r.logger.Error("a node needs a checkpoint, but this node's state is corrupt; handing leadership over", "event",
		"disk.damaged", "error", err)
	r.events.put(event{kind: evTransfer})
	r.scrubber.Suspect(err)
}

// recoverWhenSpared starts the recovery from the corruption err as soon as the other nodes can continue without
// this one. A node without peers keeps running, because it may never need the corrupt data. The scrubber has
// already logged the error for the operator.
func (r *Replica) recoverWhenSpared(ctx context.Context, err error) {
	for r.mayRecover() {
		if r.Status().MayStop {
			r.fail(err)
			return
		}
		if !throttle.Pause(ctx, spareCheckEvery) {
			return
		}
	}
}
