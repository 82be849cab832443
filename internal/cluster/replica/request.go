package replica

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state"
)

// requests tracks the commands that the node has proposed on its own behalf, until their effects arrive. An
// effect is the result of applying a command, and carries the ID of its request.
type requests struct {
	mu      sync.Mutex
	last    uint64
	waiting map[uint64]func(command.Effect, error) // guarded by mu
}

// begin registers the callback of a new request, and returns the request's ID.
func (q *requests) begin(done func(command.Effect, error)) uint64 {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.last++
	if q.waiting == nil {
		q.waiting = map[uint64]func(command.Effect, error){}
	}
	q.waiting[q.last] = done
	return q.last
}

// forget removes a request and returns its callback, or nil if it has already been answered.
func (q *requests) forget(id uint64) (done func(command.Effect, error)) {
	q.mu.Lock()
	defer q.mu.Unlock()
	done = q.waiting[id]
	delete(q.waiting, id)
	return done
}

func (q *requests) forgetAll(cmds []command.Command) {
	for _, cmd := range cmds {
		q.forget(*cmd.Header().Request)
	}
}

// answer passes an effect to the callback of its request, if that is still waiting.
func (q *requests) answer(e command.Effect) {
	if done := q.forget(e.Request); done != nil {
		done(e, nil)
	}
}

// endAll fails all requests with ErrEpochEnded, oldest first. It is called when the node loses its epoch, the
// cluster's permission to serve clients and propose commands.
func (q *requests) endAll() {
	q.mu.Lock()
	waiting := q.waiting
	q.waiting = nil
	q.mu.Unlock()
	for _, id := range slices.Sorted(maps.Keys(waiting)) {
		waiting[id](command.Effect{}, ErrEpochEnded)
	}
}

// request proposes administrative commands that belong to no connection as one record, and sets their Request fields.
// done is called once for each on the apply goroutine, in order, with the effect or with ErrEpochEnded, and must not
// block. If request returns an error, such as ErrNoEpoch, done is not called.
func (s *steps) request(cmds []command.Command, done func(command.Effect, error)) error {
	for _, cmd := range cmds {
		if h := cmd.Header(); h.Request == nil || h.From == command.FromConn {
			return fmt.Errorf("oncemq: a node makes no requests of kind %d", h.Kind)
		}
	}
	var body []byte
	for _, cmd := range cmds {
		*cmd.Header().Request = s.requests.begin(done)
		body = command.Append(body, cmd)
	}
	if !s.Propose(body) {
		s.requests.forgetAll(cmds)
		return ErrNoEpoch
	}
	return nil
}

// Request proposes an administrative command, such as one on a queue, user or member, and waits for its effect.
// The command's Conn must be zero, and Request sets its Request field. A refusal is reported in the effect.
//
// ErrNoEpoch and ErrNoQuorum mean that nothing was proposed. After ErrEpochEnded, ErrClosed or the error of
// ctx, the command may still be applied.
func (r *Replica) Request(ctx context.Context, cmd command.Command) (command.Effect, error) {
	return r.RequestTogether(ctx, cmd)
}

// RequestTogether is Request for one or more commands that share a record, so that a failure applies all or none.
// The state still checks each by itself. The result is the first refusal, or else the first effect.
func (r *Replica) RequestTogether(ctx context.Context, cmds ...command.Command) (command.Effect, error) {
	var need uint32
	for _, cmd := range cmds {
		need = max(need, command.LevelOf(cmd))
	}
	if need > command.Level1 {
		// a cluster below that feature level would stop at the command, so check first
		level := make(chan uint32, 1)
		if err := r.Read(ctx, func(v *state.View) { at, _ := v.Level(); level <- at }); err != nil {
			return command.Effect{}, err
		}
		if <-level < need {
			return command.Effect{Refusal: &command.Refusal{
				Condition: command.CondNotImplemented,
				Description: fmt.Sprintf(`that needs feature level %d: upgrade all nodes, then run "oncemq cluster finalize"`,
					need),
			}}, nil
		}
	}
	type answer struct {
		effect command.Effect
		err    error
	}
	ch := make(chan answer, len(cmds))
	if err := r.request(cmds, func(e command.Effect, err error) { ch <- answer{e, err} }); err != nil {
		return command.Effect{}, err
	}
	var effects []command.Effect
	for range cmds {
		select {
		case a := <-ch:
			if a.err != nil || a.effect.Refusal != nil {
				return a.effect, a.err
			}
			effects = append(effects, a.effect)
		case <-ctx.Done():
			r.requests.forgetAll(cmds)
			return command.Effect{}, ctx.Err()
		case <-r.done:
			return command.Effect{}, ErrClosed
		}
	}
	return effects[0], nil
}

// Read runs fn on the apply goroutine after a read barrier, so that fn sees everything that was committed
// before the call. fn must be quick, and must not keep the view.
//
// Read returns ErrNoQuorum if the barrier fails, and ErrNoEpoch if the node is recovering. If it returns
// ErrClosed or the error of ctx, fn may still run.
func (r *Replica) Read(ctx context.Context, fn func(*state.View)) error {
	return r.read(ctx, r.Barrier, fn)
}

// ReadStale is Read without the barrier. It needs no majority, and sees only what this replica has applied.
func (r *Replica) ReadStale(ctx context.Context, fn func(*state.View)) error {
	return r.read(ctx, func(done func(bool)) {
		r.applies.put(applyJob{
			kind:    jobStaleRead,
			waiters: []waiter{{done: done}},
		})
	}, fn)
}

func (r *Replica) read(ctx context.Context, schedule func(done func(ok bool)), fn func(*state.View)) error {
	if r.corruption != nil {
		return ErrNoEpoch
	}
	answer := make(chan bool, 1)
	schedule(func(ok bool) {
		if ok {
			view := r.machine.View // a copy, so that fn cannot overwrite the original
			fn(&view)
		}
		answer <- ok
	})
	select {
	case ok := <-answer:
		if !ok && r.Status().Standby {
			return fmt.Errorf(`%w; this node is a standby: if the active site is lost, see "oncemq cluster promote"`,
				ErrNoQuorum)
		}
		if !ok {
			return ErrNoQuorum
		}
		return nil
	case <-ctx.Done():
		return ctx.Err()
	case <-r.done:
		return ErrClosed
	}
}

// RawWriter proposes encoded commands without a protocol adapter, for `oncemq bench raw`. They take the same
// path through the log as those of clients.
type RawWriter struct{ replica *Replica }

// RawWriter returns a new writer. Any number of them may be used at once.
func (r *Replica) RawWriter() *RawWriter { return &RawWriter{r} }

// Write proposes body, takes ownership of it, and waits until this replica has applied it. It returns the same
// errors as [Replica.Request].
func (w *RawWriter) Write(ctx context.Context, body []byte) error {
	done := make(chan error, 1)
	if !w.replica.propose(body, func(err error) { done <- err }) {
		return ErrNoEpoch
	}
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return ctx.Err()
	case <-w.replica.done:
		return ErrClosed
	}
}
