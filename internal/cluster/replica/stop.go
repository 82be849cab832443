package replica

import (
	"context"
	"time"
)

// stopPhaseTimeout limits each phase of an orderly stop, and a transfer of leadership.
const stopPhaseTimeout = 2 * time.Second

// Stop shuts the node down in order. It refuses new proposals, waits for those in flight, has the cluster end
// the node's epoch (which closes its clients), transfers leadership, flushes the state and closes the files. If
// ctx ends, Stop skips the waiting but still flushes. Run then returns.
func (r *Replica) Stop(ctx context.Context) error {
	r.proposals.shutDown()
	r.waitUntil(ctx, func() bool { return r.proposals.backlog() == 0 })
	if r.leave() {
		r.waitUntil(ctx, func() bool { epoch, _, _ := r.proposals.currentEpoch(); return epoch == 0 })
	}
	if st := r.Status(); st.Role == roleLeader && !st.Alone {
		r.events.put(event{kind: evTransfer})
		r.waitUntil(ctx, func() bool { return r.Status().Role != roleLeader })
	}
	r.flush.Store(true)
	return r.Close()
}

// waitUntil polls ok until it returns true, stopPhaseTimeout has passed, ctx ends or the replica stops.
func (r *Replica) waitUntil(ctx context.Context, ok func() bool) {
	deadline := time.After(stopPhaseTimeout)
	ticker := time.NewTicker(2 * time.Millisecond)
	defer ticker.Stop()
	for !ok() {
		select {
		case <-ticker.C:
		case <-deadline:
			return
		case <-ctx.Done():
			return
		case <-r.done:
			return
		}
	}
}
