package server

import (
	"context"
	"time"

	"golang.org/x/time/rate"

	"github.com/oncemq/oncemq/internal/broker/command"
)

const (
	// paceStep is the most time between two connections that are told to end.
	paceStep = 50 * time.Millisecond
	// awayFor is how long after a Shed the node still refuses connections.
	awayFor = time.Second
	// settleTime is how long a client may need from its connect until its sessions are restored.
	settleTime = time.Second
)

// Drain admits no more connections, and ends the open ones evenly over a time, so that other nodes do not get them all
// at once. Decisions in flight are answered first, and a protocol may redirect its clients. It returns nil when all are
// gone, or ctx's error. The node stays closed in both cases, until Revive.
func (s *Server) Drain(ctx context.Context, over time.Duration) error {
	s.Bar()
	s.mu.Lock()
	n := s.sockets
	s.mu.Unlock()
	if err := s.end(ctx, n, over, "this node is drained: connect to another node"); err != nil {
		return err
	}
	return s.gone(ctx, func() bool { return s.sockets == 0 })
}

// Bar lets no connection in from now on, as Drain does, and ends none yet.
func (s *Server) Bar() {
	s.mu.Lock()
	s.drained = true
	s.updateListening()
	s.mu.Unlock()
}

// Revive lets connections in again.
func (s *Server) Revive() {
	s.mu.Lock()
	s.drained = false
	s.updateListening()
	s.mu.Unlock()
}

// Drained says whether Drain was called, and no Revive since.
func (s *Server) Drained() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.drained
}

// Shed tells n connections to end, as Drain does, and returns when all have been told. Meanwhile, and for a second
// more, the node refuses connections: a client whose list of addresses begins with it would else be back at once.
func (s *Server) Shed(ctx context.Context, n int, over time.Duration) error {
	s.mu.Lock()
	n = min(n, s.sockets)
	s.mu.Unlock()
	if n == 0 {
		return nil
	}
	s.countShedding(1)
	defer time.AfterFunc(awayFor, func() { s.countShedding(-1) })
	return s.end(ctx, n, over, "this node has more connections than others: connect to another node")
}

func (s *Server) countShedding(by int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.shedding += by
	s.updateListening()
}

// end tells n connections to end, one after the other.
func (s *Server) end(ctx context.Context, n int, over time.Duration, reason string) error {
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
		if !s.endOne(reason) {
			return nil
		}
	}
	return nil
}

// endOne tells a connection that wasn't told yet to end; false: there is none.
func (s *Server) endOne(reason string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	for c := range s.all { // in no order: no client is chosen for its age
		if c.told {
			continue
		}
		c.told = true
		s.tellToEnd(c, reason, true)
		// A commit that gets no answer must not hold the connection for ever.
		time.AfterFunc(s.cfg.StopTimeout, func() { c.mail.stop(reason, true) })
		return true
	}
	return false
}

// tellToEnd ends a connection. One that is not logged in has nothing to lose, and is just closed. s.mu is held.
//
// The clients of HornetQ and Artemis do not notice a closed socket while they restore their sessions, and wait for
// their whole call time-out. So a new connection that may be one of theirs first gets settleTime. At a stop, all
// of theirs do: if the other nodes are stopping too, they have then closed their listeners before the clients come.
func (s *Server) tellToEnd(c *conn, reason string, moved bool) {
	wait, core := settleTime-time.Since(c.came), c.local != 0 && c.protocol == command.ProtocolCore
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
		c.cancel()
		_ = c.socket.Close()
	default:
		c.mail.stop(reason, moved)
	}
}

// gone waits for a condition under s.mu.
func (s *Server) gone(ctx context.Context, ok func() bool) error {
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
