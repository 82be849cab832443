package server

import (
	"context"
	"errors"
	"time"

	"golang.org/x/time/rate"

	"github.com/oncemq/oncemq/internal/broker/command"
)

const (
	// paceStep is the maximum pause between ending two connections.
	paceStep = 50 * time.Millisecond
	// refuseAfterShed is how long the node keeps refusing connections after Shed has returned.
	refuseAfterShed = time.Second
	// settleTime is how long a client may need after connecting to restore its sessions.
	settleTime = time.Second

	stoppingReason = "this node is stopping: connect to another node"
)

// Drain stops accepting connections, and ends the open ones evenly over the given time, so that other nodes do
// not get them all at once. Commits in flight are answered first, and a protocol may redirect its clients. A client
// that holds messages gets no more, and may finish them for up to grace.
// Drain returns nil when all connections are gone, or the error of ctx. In both cases the node refuses
// connections until Undrain.
func (s *Server) Drain(ctx context.Context, over, grace time.Duration) error {
	s.StopAccepting()
	s.mu.Lock()
	n := s.sockets
	s.mu.Unlock()
	if err := s.end(ctx, n, over, grace, "this node is drained: connect to another node"); err != nil {
		return err
	}
	return s.waitUntil(ctx, func() bool { return s.sockets == 0 })
}

// DrainToStop is Drain for a node that is about to stop. It tells all connections at once, and returns when they are
// gone, after limit, or when the node is cut off from the majority, because no client can then finish anything.
func (s *Server) DrainToStop(ctx context.Context, limit time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	s.StopAccepting()
	s.mu.Lock()
	n := s.sockets
	s.stoppedAt = time.Now() // see tellToEnd
	s.mu.Unlock()
	if err := s.end(ctx, n, 0, limit, stoppingReason); err != nil {
		return err
	}
	return s.waitUntil(ctx, func() bool { return s.sockets == 0 || s.cutOff })
}

// StopAccepting refuses new connections as Drain does, but leaves the open ones alone.
func (s *Server) StopAccepting() {
	s.mu.Lock()
	s.drained = true
	s.updateListening()
	s.mu.Unlock()
}

// Undrain accepts connections again after Drain or StopAccepting.
func (s *Server) Undrain() {
	s.mu.Lock()
	s.drained = false
	s.updateListening()
	s.mu.Unlock()
}

// SetBarred refuses new connections while barred is set. Undrain does not override it.
func (s *Server) SetBarred(barred bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.barred != barred {
		s.barred = barred
		s.updateListening()
	}
}

// Drained reports whether Drain or StopAccepting is in effect.
func (s *Server) Drained() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.drained
}

// Shed tells n connections to end, as Drain does, and returns when they have. The node refuses
// connections meanwhile and for another second. Otherwise a client whose address list starts with this node
// would come straight back.
func (s *Server) Shed(ctx context.Context, n int, over, grace time.Duration) error {
	s.mu.Lock()
	n = min(n, s.sockets)
	s.mu.Unlock()
	if n == 0 {
		return nil
	}
	s.countShedding(1)
	defer time.AfterFunc(refuseAfterShed, func() { s.countShedding(-1) })
	err := s.end(ctx, n, over, grace, "this node has more connections than others: connect to another node")
	if err != nil {
		return err
	}
	return s.waitUntil(ctx, func() bool {
		for c := range s.all {
			if c.hasGrace {
				return false
			}
		}
		return true
	})
}

// RefuseFor refuses new connections for the given time, and returns at once.
func (s *Server) RefuseFor(d time.Duration) { time.AfterFunc(d, s.RefuseUntil()) }

// Dismiss tells all connections to end for the given reason, as Drain does with no grace. It does not affect new ones.
func (s *Server) Dismiss(ctx context.Context, over time.Duration, reason string) error {
	s.mu.Lock()
	n := s.sockets
	s.mu.Unlock()
	return s.end(ctx, n, over, 0, reason)
}

// RefuseUntil refuses new connections until the caller calls admit, which it may do once.
func (s *Server) RefuseUntil() (admit func()) {
	s.countShedding(1)
	return func() { s.countShedding(-1) }
}

func (s *Server) countShedding(by int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.shedding += by
	s.updateListening()
}

// end tells n connections to end, spread over the given time.
func (s *Server) end(ctx context.Context, n int, over, grace time.Duration, reason string) error {
	if n == 0 {
		return nil
	}
	limiter := rate.NewLimiter(rate.Every(min(over/time.Duration(n), paceStep)), 1)
	for range n {
		select {
		case <-time.After(limiter.Reserve().Delay()): // Wait would fail ahead of ctx's deadline
		case <-ctx.Done():
			return ctx.Err()
		}
		if !s.endOne(reason, grace) {
			return nil
		}
	}
	return nil
}

// endOne tells one more connection to end. It returns false if all have been told.
func (s *Server) endOne(reason string, grace time.Duration) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	for c := range s.all { // map order is random, so no client is chosen by its age
		if c.toldToEnd {
			continue
		}
		c.toldToEnd = true
		c.hasGrace = grace > 0
		s.tellToEnd(c, reason, true)
		if c.hasGrace {
			time.AfterFunc(grace, func() { c.mail.stop(reason, true) })
		}
		// A commit that gets no answer must not keep the connection open forever.
		time.AfterFunc(grace+s.cfg.StopTimeout, func() { c.mail.stop(reason, true) })
		return true
	}
	return false
}

// tellToEnd ends a connection. One that has not logged in has nothing to lose, and is simply closed. The caller
// holds s.mu.
//
// The clients of HornetQ and Artemis do not notice a closed socket while they restore their sessions, and wait
// for their whole call timeout. So a new connection that may be one of theirs first gets settleTime. When the
// node stops, all of their connections get that time. If the other nodes are stopping too, they have then
// closed their listeners before the clients arrive.
func (s *Server) tellToEnd(c *conn, reason string, moved bool) {
	wait, core := settleTime-time.Since(c.acceptedAt), c.local != 0 && c.protocol == command.ProtocolCore
	if core {
		wait = max(wait, settleTime-time.Since(s.stoppedAt))
	}
	switch {
	case wait > 0 && (c.local == 0 || core):
		time.AfterFunc(wait, func() {
			s.mu.Lock()
			defer s.mu.Unlock()
			s.tellToEnd(c, reason, moved)
		})
	case c.local == 0:
		c.interrupt(errors.New(reason))
	case moved && c.hasGrace:
		c.mail.windDown(reason)
	default:
		c.mail.stop(reason, moved)
	}
}

// waitUntil polls ok, with s.mu held, until it returns true or ctx ends.
func (s *Server) waitUntil(ctx context.Context, ok func() bool) error {
	tick := time.NewTicker(5 * time.Millisecond)
	defer tick.Stop()
	for {
		s.mu.Lock()
		done := ok()
		s.mu.Unlock()
		if done {
			return nil
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}
