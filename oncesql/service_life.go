package oncesql

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/oncemq/oncemq"
)

// This file starts and stops a service, and keeps its parts running in between.

const (
	// restartPause is how long a part of the service rests after it has failed.
	restartPause = 5 * time.Second
	// dialTimeout is how often the service reports that it cannot reach the broker.
	dialTimeout = 10 * time.Second
	// commitsTimeout is how long a stopping service waits for its workers after their grace.
	commitsTimeout = 3 * time.Second
	// closeTimeout is how long it then waits for each of the relay, the client and the pool.
	closeTimeout = time.Second
)

// life is the state of a service between its creation and its end.
type life struct {
	mu                 sync.Mutex
	handlers           []*handler
	isStarted, isEnded bool
	end                context.CancelFunc // nil unless Start has succeeded

	parts  sync.WaitGroup
	client atomic.Pointer[oncemq.Client]
	hangs  atomic.Bool // a handler was still running when the service stopped waiting
}

func (l *life) add(h *handler) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.isStarted {
		panic("oncesql: Handle was called after Start")
	}
	if slices.ContainsFunc(l.handlers, func(other *handler) bool { return other.address == h.address }) {
		panic(fmt.Sprintf("oncesql: the service has a handler for %q already", h.address))
	}
	name := h.subscription()
	if name != "" && slices.ContainsFunc(l.handlers, func(other *handler) bool { return other.subscription() == name }) {
		panic(fmt.Sprintf("oncesql: the service has a subscription %q to another topic: "+
			"give each its own name, as in topic://TOPIC::NAME", name))
	}
	l.handlers = append(l.handlers, h)
}

// find returns the handler of an address, or nil.
func (l *life) find(address string) *handler {
	l.mu.Lock()
	defer l.mu.Unlock()
	if i := slices.IndexFunc(l.handlers, func(h *handler) bool { return h.address == address }); i >= 0 {
		return l.handlers[i]
	}
	return nil
}

// Start prepares the tables, and starts the handlers and the relay. It waits at most 2 s for the broker. From then on,
// the service reports each error to ServiceOptions.OnError and tries again, until Stop. ctx limits only the call.
//
// Start fails if the database cannot be used within ServiceOptions.Timeout, if the pool is too small for the handlers,
// or if the outbox serves another cluster. It may then be called again. On a copy of another cluster's database, it
// takes over an empty outbox, after 3 s in which that cluster can show that the database is the original.
func (s *Service[Tx]) Start(ctx context.Context) error { return s.core.start(ctx) }

func (s *service) start(ctx context.Context) error {
	t, err := s.prepare(ctx)
	if err == nil {
		err = s.checkClaim(ctx, t)
	}
	if err != nil {
		return err
	}
	l := &s.life
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.isStarted || l.isEnded {
		return errors.New("oncesql: a service can start only once")
	}
	reserved := 1
	if !s.opts.NoRelay && t.inbox.dialect == postgres {
		reserved++ // the relay keeps one for LISTEN
	}
	if err := divide(l.handlers, s.pool, reserved); err != nil {
		return err
	}
	for _, h := range l.handlers {
		h.inbox = &Inbox{DB: s.pool.DB(), Consumer: h.opts.Inbox, Table: t.inbox.name}
		h.inbox.options = new(t.optionsFor(h.opts.Isolation, h.opts.Timeout))
		h.inbox.AcceptCrashLoss = s.opts.AcceptCrashLoss
	}
	l.isStarted = true
	ctx, l.end = context.WithCancel(withTurns(context.WithoutCancel(ctx), s.pool.Size()))
	l.parts.Go(func() { s.repeat(ctx, "connecting to the broker", func() error { return s.serve(ctx, t) }) })
	if s.opts.CleanAfter > 0 {
		l.parts.Go(func() { s.clean(ctx, t) })
	}
	return nil
}

// repeat calls part until ctx ends, and reports its errors.
func (s *service) repeat(ctx context.Context, what string, part func() error) {
	for {
		began := time.Now()
		err := part()
		if ctx.Err() != nil {
			return
		}
		s.report(fmt.Errorf("oncesql: %s: %w", what, err))
		if pause(ctx, restartPause-time.Since(began), nil) != nil {
			return
		}
	}
}

// serve runs the handlers and the relay on a new client, until ctx ends or the client gives up.
func (s *service) serve(ctx context.Context, t *preparedTables) error {
	ctx, end := context.WithCancelCause(ctx)
	defer end(nil)
	c, err := s.dial(ctx, end)
	if err != nil {
		return err
	}
	s.life.client.Store(c)
	var workers, relay sync.WaitGroup
	for _, h := range s.life.handlers {
		workers.Go(func() { s.repeat(ctx, "handling "+h.address, func() error { return h.consume(ctx, c) }) })
	}
	relaying, endRelay := context.WithCancel(context.WithoutCancel(ctx)) // it sends what the last handlers store
	if !s.opts.NoRelay {
		relay.Go(func() { s.repeat(relaying, "relaying", func() error { return t.outbox.Relay(relaying, c) }) })
	}
	<-ctx.Done()
	s.life.hangs.Store(!endsWithin(workers.Wait, s.opts.StopGrace+commitsTimeout))
	endRelay()
	endsWithin(relay.Wait, closeTimeout)
	closing, cancel := context.WithTimeout(context.WithoutCancel(ctx), closeTimeout)
	defer cancel()
	_ = c.Close(closing) // the socket is closed in any case
	return context.Cause(ctx)
}

// dial returns a client that calls giveUp if it ends by itself, as when its password is no longer valid.
func (s *service) dial(ctx context.Context, giveUp context.CancelCauseFunc) (*oncemq.Client, error) {
	cfg := s.opts.Client
	cfg.OnEvent = func(e oncemq.Event) {
		if closed, ok := e.(oncemq.Closed); ok && closed.Err != nil {
			giveUp(closed.Err)
		}
		if s.opts.Client.OnEvent != nil {
			s.opts.Client.OnEvent(e)
		}
	}
	limited, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	c, err := oncemq.Dial(limited, s.urls, &cfg)
	if err != nil && ctx.Err() != nil {
		return nil, context.Cause(ctx)
	}
	return c, err
}

// endsWithin calls wait, and reports whether it has returned in time. Otherwise it goes on in the background.
func endsWithin(wait func(), limit time.Duration) bool {
	done := make(chan struct{})
	go func() {
		defer close(done)
		wait()
	}()
	select {
	case <-done:
		return true
	case <-time.After(limit):
		return false
	}
}

// clean deletes the old IDs of all inboxes now and then, until ctx ends.
func (s *service) clean(ctx context.Context, t *preparedTables) {
	names := []string{s.name}
	for _, h := range s.life.handlers {
		names = append(names, h.opts.Inbox)
	}
	slices.Sort(names)
	names = slices.Compact(names)
	interval := min(max(s.opts.CleanAfter/10, time.Second), time.Hour)
	for ctx.Err() == nil {
		for _, name := range names {
			inbox := Inbox{DB: s.pool.DB(), Consumer: name, Table: t.inbox.name, AcceptCrashLoss: s.opts.AcceptCrashLoss}
			limited, cancel := context.WithTimeout(ctx, time.Hour) // or a silent connection would end all cleaning
			_, err := inbox.Clean(limited, time.Now().Add(-s.opts.CleanAfter))
			cancel()
			if err != nil && ctx.Err() == nil {
				s.report(fmt.Errorf("oncesql: cleaning the inbox %q: %w", name, err))
			}
		}
		_ = pause(ctx, interval, nil)
	}
}

// Stop takes no more messages, and gives running handlers ServiceOptions.StopGrace before it ends their contexts and
// transactions. It then stops the relay, and closes the client and any pool that the service has opened. Messages that
// are still stored wait for the next relay.
//
// Stop returns within 7 s after the grace, with an error if a handler is still running. If ctx ends meanwhile, it
// returns that error, and the service stops in the background. A context that has already ended sets no limit, so you
// can pass that of your signal. Further calls do nothing.
func (s *Service[Tx]) Stop(ctx context.Context) error {
	if ctx.Err() != nil {
		ctx = context.WithoutCancel(ctx)
	}
	stopped := make(chan error, 1)
	go func() { stopped <- s.core.stop() }()
	select {
	case err := <-stopped:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (s *service) stop() error {
	l := &s.life
	l.mu.Lock()
	l.isEnded = true
	end := l.end
	l.mu.Unlock()
	if end != nil {
		end()
	}
	endsWithin(l.parts.Wait, s.opts.StopGrace+commitsTimeout+2*closeTimeout)
	endsWithin(func() {
		s.notify()
		s.pool.Close()
	}, closeTimeout)
	if l.hangs.Swap(false) {
		return errors.New("oncesql: the service has stopped, but a handler ignores its context and is still running")
	}
	return nil
}

// Run is Start, and Stop once ctx has ended. Use it in a program that only handles messages.
func (s *Service[Tx]) Run(ctx context.Context) error {
	err := s.Start(ctx)
	if err == nil {
		<-ctx.Done()
	}
	return errors.Join(err, s.core.stop())
}
