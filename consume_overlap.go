package oncemq

import (
	"context"
	"time"

	"github.com/oncemq/oncemq/internal/client/outlive"
)

// A service's worker never waits for the broker between two messages. It asks for the next one while the database
// commits, so that message waits for a commit, but never for a handler. It goes on during the broker's commit,
// because the inbox skips a message that comes again.

// askNext asks for the worker's next message, which goes back if the job fails or its commit is slow. A single worker
// does not ask yet, so that nothing in its queue can pass a message whose commit fails.
func (j *job) askNext() {
	j.tx.s.d.do(func() {
		if j.opts.Workers > 1 && j.mayOverlap() {
			j.askedAt = time.Now()
			j.d.r.inner.AskAhead()
		}
	})
}

// commitAside starts the commit of a job whose handler has succeeded, unless the worker must wait for that.
func (w *worker) commitAside(ctx context.Context, j *job) (hasStarted bool) {
	w.c.d.do(func() {
		if hasStarted = j.mayOverlap(); hasStarted {
			w.receiver.inner.AskAhead()
		}
	})
	if !hasStarted {
		return false
	}
	w.committing.Go(func() {
		ctx, cancel := outlive.Context(ctx, finishTimeout)
		defer cancel()
		if err := j.commit(ctx, nil, false); err != nil {
			j.giveBack(ctx, err)
			w.report(j.d, err)
		}
	})
	return true
}

// mayOverlap is called with mu held.
func (j *job) mayOverlap() bool {
	return j.opts.forService && j.stopErr() == nil && j.d.inner.Unsettled() && j.d.uses.Owed() == nil
}
