package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"runtime/debug"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state"
	"github.com/oncemq/oncemq/internal/security/auth"
)

// api holds the handlers.
type api struct {
	Config
	// routes serves all operations. Diagnoses read through it.
	routes http.Handler
	// backupMu allows one backup at a time, because each reads the whole state from disk. conditionalMu
	// serializes this node's conditional changes, which the state does not check below feature level 11.
	backupMu, conditionalMu sync.Mutex
	// replayRuns counts the requests for replays that are being served.
	replayRuns atomic.Int32

	// searches has an element for each search for a chain that is running.
	searches chan struct{}

	sessions  sessionStore
	passwords *auth.Verifier
}

// maxBody is the size limit of a request's body, in bytes.
const maxBody = 1 << 20

// mount registers every operation. A method that a path does not support gets 405.
func (a *api) mount(mux *http.ServeMux) {
	paths := map[string]map[string]*operation{}
	for _, op := range operations() {
		method, path, _ := strings.Cut(op.route, " ")
		if paths[path] == nil {
			paths[path] = map[string]*operation{}
		}
		paths[path][method] = &op
	}
	for path, methods := range paths {
		allow := strings.Join(slices.Sorted(maps.Keys(methods)), ", ")
		methods[http.MethodHead] = methods[http.MethodGet]
		mux.HandleFunc(path, func(w http.ResponseWriter, r *http.Request) {
			if op := methods[r.Method]; op != nil {
				a.serve(w, r, op)
				return
			}
			w.Header().Set("Allow", allow)
			writeError(w, http.StatusMethodNotAllowed, fmt.Errorf("method %s on %s; allowed: %s", r.Method, r.URL.Path, allow))
		})
	}
}

// serve runs an operation. Every request passes through it, so it authorizes, audits and limits them all.
func (a *api) serve(w http.ResponseWriter, r *http.Request, op *operation) {
	defer a.logPanic(op)
	path := r.URL.Path
	// Browsers remove the path segments . and .., even if they are escaped, so such a name comes as a parameter.
	if name := r.URL.Query().Get("name"); name != "" && r.PathValue("name") == "$" {
		r.SetPathValue("name", name)
		path = strings.Replace(path, "$", name, 1)
	}
	r, err := a.admit(w, withStale(r), op.need)
	if err != nil {
		writeError(w, adminapi.StatusOf(err), err)
		return
	}
	r.Body = http.MaxBytesReader(w, r.Body, maxBody)
	if op.need == public {
		r.Body = http.MaxBytesReader(w, r.Body, smallBody)
	}
	if op.need.exceedsView() {
		recorder := &statusRecorder{w, http.StatusOK}
		w = recorder
		defer func() { // The query is not logged, because a selector may reveal message contents.
			a.Logger.Info("admin API request", "event", "audit.request", "user", callerOf(r).name, "peer", r.RemoteAddr,
				"source", callerOf(r).source(), "method", r.Method, "path", path, "status", recorder.status)
		}()
	}
	if err := a.runWithinLimits(w, r, op); err != nil {
		writeError(w, cmp.Or(adminapi.StatusOf(err), http.StatusServiceUnavailable), err)
	}
}

// runWithinLimits calls an operation's handler. One that streams, and needs more than view, sets its own limits.
func (a *api) runWithinLimits(w http.ResponseWriter, r *http.Request, op *operation) error {
	switch op.out.(type) {
	case stream, linesOf:
		if op.need.exceedsView() {
			if err := liftDeadlines(w); err != nil {
				return withStatus(http.StatusInternalServerError, err)
			}
			return op.handle(a, w, r)
		}
	}
	ctx, cancel := context.WithTimeout(r.Context(), a.RequestTimeout)
	defer cancel()
	release, err := a.reserveBody(ctx, r, op.need)
	if err != nil {
		return unavailable(err)
	}
	defer release()
	return op.handle(a, w, r.WithContext(ctx))
}

// logPanic, when deferred, logs a handler's panic and lets it continue. net/http's own report has the level debug.
func (a *api) logPanic(op *operation) {
	cause := recover()
	if cause == nil {
		return
	}
	if err, _ := cause.(error); !errors.Is(err, http.ErrAbortHandler) {
		a.Logger.Error("an admin API request failed because of a bug; please report it", "event", "node.bug",
			"path", op.route, "panic", cause, "stack", string(debug.Stack()))
	}
	panic(cause)
}

// Ask runs fn on the state through by, which is Node.Read or Node.Look, and returns its result. fn may still be
// running after ctx has ended, so it must not write to the caller's variables.
func Ask[T any](
	ctx context.Context, by func(context.Context, func(*state.View)) error, fn func(*state.View) T,
) (v T, err error) {
	found := make(chan T, 1)
	if err := by(ctx, func(v *state.View) { found <- fn(v) }); err != nil {
		return v, err
	}
	return <-found, nil
}

// read is Ask through [ReadState].
func read[T any](a *api, r *http.Request, fn func(*state.View) T) (T, error) {
	by := func(ctx context.Context, fn func(*state.View)) error { return ReadState(ctx, a.Node, fn) }
	v, err := Ask(r.Context(), by, fn)
	if err != nil {
		return v, unavailable(fmt.Errorf("%w; retry, here or on another node", err))
	}
	return v, nil
}

type optional[T any] struct {
	value  T
	exists bool
}

func asOptional[T any](fn func(*state.View) (T, bool)) func(*state.View) optional[T] {
	return func(v *state.View) (p optional[T]) {
		p.value, p.exists = fn(v)
		return p
	}
}

// find is read for an object that may not exist. If it does not, find returns notFound with the status 404.
func find[T any](a *api, r *http.Request, notFound error, fn func(*state.View) (T, bool)) (T, error) {
	p, err := read(a, r, asOptional(fn))
	if err == nil && !p.exists {
		err = withStatus(http.StatusNotFound, notFound)
	}
	return p.value, err
}

// writeFound responds with the object that [find] returns, and its ETag.
func writeFound[T any](
	a *api, w http.ResponseWriter, r *http.Request, notFound error, fn func(*state.View) (T, bool),
) error {
	found, err := find(a, r, notFound, fn)
	if err != nil {
		return err
	}
	return writeTagged(w, r, found)
}

func levelOf(v *state.View) uint32 {
	level, _ := v.Level()
	return level
}

// These sentences advise a client that cannot know whether its command was applied.
const (
	adviseRetry = "it is safe to retry, here or on another node"
	adviseCheck = "it may have taken effect: check before you retry, here or on another node"
)

// change proposes an idempotent command.
func (a *api) change(r *http.Request, c command.Command) (command.Effect, error) {
	e, err := a.Node.Request(r.Context(), c)
	return e, failureOf(e, err, adviseRetry)
}

// failureOf returns nil if a command was applied. Otherwise it returns why it was not, or may not have been.
func failureOf(e command.Effect, err error, advice string) error {
	switch {
	case errors.Is(err, auth.ErrName), errors.Is(err, auth.ErrPassword):
		return badRequest(err)
	case errors.Is(err, ErrNoJoining), errors.Is(err, ErrListOfOne):
		return withStatus(http.StatusConflict, err)
	case err != nil:
		return unavailable(fmt.Errorf("%w; %s", err, advice))
	case e.Refusal != nil:
		return withStatus(refusalStatus(e.Refusal), fmt.Errorf("%s (%s)", e.Refusal.Description, e.Refusal.Condition))
	}
	return nil
}

// refusalStatus maps an AMQP error condition to an HTTP status.
func refusalStatus(r *command.Refusal) int {
	switch r.Condition {
	case command.CondNotFound:
		return http.StatusNotFound
	case command.CondUnauthorized, command.CondNotAllowed:
		return http.StatusForbidden
	case command.CondLocked, command.CondPrecondition:
		return http.StatusConflict
	case command.CondChanged:
		return http.StatusPreconditionFailed
	case command.CondLimit:
		return http.StatusInsufficientStorage
	case command.CondNotImplemented:
		return http.StatusNotImplemented
	case command.CondInternal:
		return http.StatusInternalServerError
	}
	return http.StatusBadRequest
}
