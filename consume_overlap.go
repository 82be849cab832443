package oncemq

import (
	"time"

	"github.com/oncemq/oncemq/internal/protocol/amqp"
)

// A service's worker never waits for the broker between two messages. It asks for the next one while the database
// commits, so that message waits for a commit, but never for a handler. It need not hear the answer to its accept,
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

// acceptWithoutWaiting ends a job whose handler has succeeded, unless it reports that the job needs a commit.
func (j *job) acceptWithoutWaiting() (isAccepted bool) {
	j.tx.s.d.do(func() {
		if isAccepted = j.mayOverlap(); isAccepted {
			j.tx.inner.Abort(ErrTxDone) // it is empty, so the broker has not heard of it
			j.d.inner.Settle(&amqp.Accepted{})
			j.d.r.inner.AskAhead()
		}
	})
	return isAccepted
}

// mayOverlap is called with mu held.
func (j *job) mayOverlap() bool {
	return j.opts.forService && j.stopErr() == nil && j.d.inner.Unsettled() && j.d.uses.Owed() == nil
}
