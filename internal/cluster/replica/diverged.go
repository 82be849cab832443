package replica

import (
	"errors"
	"fmt"
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
)

// A node whose state differs from the others' recovers like one with a corrupt directory (recover.go). But its disk is
// not to blame, so it keeps evidence for a bug report, and has an alarm until an operator clears that evidence.

// noteDivergence stores and logs what has happened. The recovery does not depend on it.
func (r *Replica) noteDivergence(cause error) {
	at := time.UnixMilli(r.opts.WallClock()).UTC().Format(time.RFC3339)
	report := fmt.Sprintf("%v (at %s, version %s, feature level %d, state loaded at entry %d)",
		cause, at, r.opts.Version, r.Level(), r.start.Applied)
	r.logger.Error("this node's state differs from the others', because of a bug or faulty memory; please report it",
		"event", "node.diverged", "error", report)
	if err := r.dir.NoteDivergence(report); err != nil {
		r.logger.Warn("cannot store the report", "event", "node.diverged", "error", err)
	}
}

// flushIfDiverged writes a diverged state to disk, because applying the log again may not reproduce it.
func (r *Replica) flushIfDiverged() {
	if f := r.failure.Load(); f == nil || !errors.Is(*f, ErrDiffers) || r.dir.Loss() == 0 {
		return
	}
	if err := r.state.Flush(); err != nil {
		r.logger.Warn("cannot write the diverged state to disk", "event", "node.diverged", "error", err)
	}
}

// keepDiverged keeps a diverged log and state if their replacement is about to be installed. Both are on the disk at
// that point, so the free space shows whether there is room.
func (r *Replica) keepDiverged() {
	if r.Divergence() == "" || !errors.Is(r.dir.CorruptionCause(), ErrDiffers) {
		return
	}
	if fetched, _ := r.dir.CompleteFetch(); fetched == nil { // Install reports any error
		return
	}
	err := errors.New("the disk has too little free space")
	if disk := r.meter.Status(); disk.Level == command.CapacityOK && !disk.Tight {
		err = r.dir.KeepDiverged()
	}
	if err != nil {
		r.logger.Warn("the diverged log and state are not kept", "event", "node.diverged", "error", err)
	}
}

// readDivergence updates the result of Divergence from the data directory.
func (r *Replica) readDivergence() { r.divergence.Store(r.dir.Divergence()) }

// Divergence describes when this node's state was found to differ from the others'. It is "" if that has not happened
// since an operator last cleared the evidence.
func (r *Replica) Divergence() string {
	report, _ := r.divergence.Load().(string)
	return report
}
