package server

import (
	"errors"
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
)

// A socket outlives its connection until the peer closes it too. A closed socket answers any input, even a heartbeat,
// with a reset, and that discards the output that the peer has not read.
const (
	// lingerTime is how long every peer has to read its last bytes.
	lingerTime = time.Second
	// longLingerTime applies if those bytes may include consumed messages, or the answer to the client's goodbye. Other
	// clients are better cut off, because the messages that they would read have gone back to their queues.
	longLingerTime = time.Hour
	// connectionsPerLingering limits the sockets that stay beyond lingerTime, as a fraction of Config.MaxConnections.
	connectionsPerLingering = 4
	// minLingerProgress is how many bytes a peer must read within Config.StallTimeout, if others wait for its memory.
	minLingerProgress = 64 << 10
)

// The reasons for closing a socket before its peer has.
var (
	errLingerTime  = errors.New("the client did not read its last output within an hour")
	errLingerCount = errors.New("too many other clients are reading their last output")
	errLingerStall = errors.New("the client stopped reading its last output while others waited for memory")
	errStopping    = errors.New("this node is stopping")
)

// closing is the last stage of a conn, in which it writes the remaining output and discards all input.
type closing struct {
	*conn
	// flushed gets the result of writeLast. It is nil from then on.
	flushed chan bool
	// acknowledged is tcpState.acknowledged at progressed, which is when the peer last kept nobody waiting in vain.
	acknowledged uint64
	progressed   time.Time
}

// finish writes the last bytes of a connection that is over, and gives the peer time to read them.
func (c *conn) finish() {
	last := c.driver.Finish()
	presettled := c.driver.Presettled()
	patient := presettled || c.driver.Ending().Cause == command.EndClosed
	c.driver.Discard()
	c.retire()
	if !c.writing {
		c.lastWrite = 0
	}
	c.outputMemory.Set(int64(c.lastWrite + len(last)))

	// The kernel goes on sending after the process has exited, so let it take all output, and try for long.
	limitUnsent(c.socket, 0)
	defer limitBackoff(c.socket, maxBackoff)
	flushed := make(chan bool, 1)
	c.movers.Go(func() {
		defer close(flushed)
		defer c.recoverPanic("writer", nil)
		flushed <- c.writeLast(last)
	})
	x := closing{conn: c, flushed: flushed, progressed: time.Now()}
	if x.await(lingerTime) || !patient {
		return
	}
	if err := x.linger(); err != nil && presettled && !x.delivered() {
		c.s.log.Warn("a client may have lost messages that were consumed when they were sent", "event", "connection.unsent",
			"protocol", c.protocol.String(), "user", c.principal, "peer", c.socket.RemoteAddr().String(), "reason", err,
			"client_name", c.clientName())
	}
}

// writeLast writes b after any write in progress, and ends the output. It returns false if that is not possible.
func (c *conn) writeLast(b []byte) bool {
	if c.writing && <-c.written != nil {
		return false
	}
	if len(b) > 0 {
		if _, err := c.nc.Write(b); err != nil {
			return false
		}
	}
	return c.closeWrite()
}

// closeWrite signals the end of the output. It does so in the WebSocket or TLS layer first, so that the peer
// can tell it from a broken connection.
func (c *conn) closeWrite() bool {
	if c.ws != nil {
		return c.ws.CloseWrite() == nil
	}
	if c.tls != nil {
		_ = c.tls.CloseWrite() // it gives up on a full socket after 5 s, and the earlier output must still arrive
	}
	half, ok := c.socket.(interface{ CloseWrite() error })
	return ok && half.CloseWrite() == nil
}

// await waits for at most d, and reports whether the socket has no further use.
func (x *closing) await(d time.Duration) (over bool) {
	timeout := time.After(d)
	for x.flushed != nil || !x.readEnded {
		select {
		case ok := <-x.flushed:
			if !ok {
				return true
			}
			x.flushed = nil
			x.outputMemory.Close()
		case ck := <-x.input:
			x.readEnded = ck.err != nil
			if !x.readEnded {
				x.consumed <- len(ck.b)
			}
		case <-timeout:
			return false
		}
	}
	return true
}

// linger waits for a slow peer, which no longer counts as a connection and so delays no drain. It returns nil if the
// peer has closed the socket, and otherwise the reason for giving up.
func (x *closing) linger() error {
	s := x.s
	count := s.lingering.Add(1)
	defer s.lingering.Add(-1)
	s.remove(x.conn)
	if int(count) > s.cfg.MaxConnections/connectionsPerLingering {
		return errLingerCount
	}
	for began := time.Now(); time.Since(began) < longLingerTime; {
		if since, stopped := s.stoppedFor(); stopped && (x.delivered() || since >= s.cfg.StopTimeout) {
			return errStopping
		}
		switch tcp := readTCPState(x.socket); {
		case tcp.vanished(s.cfg.HostTimeout):
			return errVanished
		case x.stalled(tcp):
			return errLingerStall
		}
		if x.await(lingerTime) {
			return nil
		}
	}
	return errLingerTime
}

// stalled reports whether the peer has read next to nothing for too long, while others wait for its output's memory.
func (x *closing) stalled(tcp tcpState) bool {
	if !x.outputMemory.Yield() || tcp.acknowledged >= x.acknowledged+minLingerProgress {
		x.acknowledged, x.progressed = tcp.acknowledged, time.Now()
		return false
	}
	return time.Since(x.progressed) >= x.s.cfg.StallTimeout
}

// delivered reports whether all output has reached the peer's host.
func (x *closing) delivered() bool { return x.flushed == nil && unacknowledged(x.socket) == 0 }

// stoppedFor reports whether the server is stopping, and for how long it has been.
func (s *Server) stoppedFor() (d time.Duration, stopped bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return time.Since(s.stoppedAt), s.stopped
}
