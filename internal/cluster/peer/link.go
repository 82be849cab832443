package peer

import (
	"context"
	"errors"
	"net"
	"sync"
	"syscall"
	"time"
)

const (
	minRedial = 20 * time.Millisecond
	maxRedial = 250 * time.Millisecond
	// A process that is exiting can still accept a connection and then close it. Such a dial is retried every
	// quickRedial, up to quickRedials times, before the peer is reported as gone.
	quickRedial  = 5 * time.Millisecond
	quickRedials = 20
	// refusalPause is the pause after a refused handshake. It is long, because only an operator can fix the
	// cause.
	refusalPause = time.Second
)

// link is the outgoing side of the connection to one peer. Its two streams open and close together.
type link struct {
	net    *Network
	peer   uint64
	kick   chan struct{} // capacity 1; ends the pause between dials when the peer is known to be up
	ctx    context.Context
	cancel context.CancelFunc

	mu     sync.Mutex
	urgent *queue // nil while the link is down; guarded by mu
	bulk   *queue // guarded by mu
}

func (l *link) queue(urgent bool) *queue {
	l.mu.Lock()
	defer l.mu.Unlock()
	if urgent {
		return l.urgent
	}
	return l.bulk
}

func (l *link) set(urgent, bulk *queue) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.urgent, l.bulk = urgent, bulk
}

// run keeps the streams open until ctx ends.
func (l *link) run(ctx context.Context) {
	var failures dialFailures
	for ctx.Err() == nil {
		urgent, bulk, err := l.dial(ctx)
		if err != nil {
			if ctx.Err() == nil {
				l.pause(ctx, failures.failed(l, err))
			}
			continue
		}
		failures = dialFailures{}
		l.serve(ctx, urgent, bulk)
	}
}

// serve runs both streams until one of them breaks.
func (l *link) serve(ctx context.Context, urgent, bulk net.Conn) {
	uq, bq := newQueue(l.net.config.QueueBytes), newQueue(l.net.config.QueueBytes)
	lost := make(chan struct{})
	var once sync.Once
	lose := func() { once.Do(func() { close(lost) }) }
	var wg sync.WaitGroup
	for _, s := range []struct {
		conn net.Conn
		q    *queue
	}{{urgent, uq}, {bulk, bq}} {
		s.q.conn = s.conn.(outgoing)
		wg.Go(func() { s.q.writeLoop(lost); lose() })
		wg.Go(func() { awaitClose(s.conn); lose() })
	}
	l.set(uq, bq)
	l.net.shareAddresses(l.peer)
	l.net.config.Handler.PeerUp(l.peer)
	select {
	case <-lost:
	case <-ctx.Done():
		lose()
	}
	l.set(nil, nil)
	urgent.Close()
	bulk.Close()
	wg.Wait()
	if ctx.Err() == nil {
		l.net.config.Handler.PeerLost(l.peer)
	}
}

// awaitClose returns when the connection breaks. The peer never sends on it, so any result of Read means that.
func awaitClose(conn net.Conn) {
	var b [1]byte
	conn.Read(b[:])
}

// dial opens both streams.
func (l *link) dial(ctx context.Context) (urgent, bulk net.Conn, err error) {
	if urgent, err = l.net.open(ctx, l.peer, purposeUrgent); err != nil {
		return nil, nil, err
	}
	if bulk, err = l.net.open(ctx, l.peer, purposeBulk); err != nil {
		urgent.Close()
		return nil, nil, err
	}
	return urgent, bulk, nil
}

// wake ends the pause between two dials.
func (l *link) wake() {
	select {
	case l.kick <- struct{}{}:
	default:
	}
}

// pause waits for d, or until wake is called.
func (l *link) pause(ctx context.Context, d time.Duration) {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-l.kick:
	case <-ctx.Done():
	}
}

// dialFailures tracks the failed dials since the streams were last open.
type dialFailures struct {
	tries    int
	reported bool // PeerGone has been called
	refused  bool // PeerGone has been called with refused set
}

// failed classifies the error of a dial, informs the handler if necessary, and returns how long to wait before
// the next dial.
func (g *dialFailures) failed(l *link, err error) time.Duration {
	g.tries++
	handler := l.net.config.Handler
	switch {
	case errors.Is(err, errNotBootstrapped):
		return minRedial
	case errors.Is(err, errRecovering):
		return maxRedial
	case errors.Is(err, errNoAddress):
		return maxRedial
	case errors.Is(err, ErrRemoved):
		handler.Removed(l.peer)
		return refusalPause
	case errors.Is(err, ErrRefused):
		// The peer is alive, but does not accept this node.
		l.net.warn(l.peer, "dialling", err)
		return refusalPause
	case errors.Is(err, syscall.ECONNREFUSED) && !l.net.hears(l.peer):
		if !g.refused {
			g.reported, g.refused = true, true
			handler.PeerGone(l.peer, true)
		}
	case g.tries < quickRedials && !isTimeout(err):
		return quickRedial
	case !g.reported:
		g.reported = true
		handler.PeerGone(l.peer, false)
	}
	return min(minRedial<<min(g.tries, 10), maxRedial)
}

// hears reports whether a connection that a node has dialled is still open. Its process may then be running, even if a
// firewall refuses connections to it.
func (n *Network) hears(node uint64) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, from := range n.accepted {
		if from == node {
			return true
		}
	}
	return false
}

func isTimeout(err error) bool {
	var t interface{ Timeout() bool }
	return errors.As(err, &t) && t.Timeout()
}
