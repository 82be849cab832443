package engine

import (
	"time"

	"github.com/oncemq/oncemq/internal/protocol/amqp"
)

// Tick does the work that is due at now, and returns when to call it again; the zero time means never. It sends
// a heartbeat at half of the peer's idle-time-out, and fails the connection with ErrIdle after
// Config.IdleTimeout of silence. Call it after the event Opened too, because the peer's Open sets its time-out.
func (c *Conn) Tick(now time.Time) (next time.Time) {
	if c.openIn == nil || !c.openOut || c.closeOut {
		return time.Time{}
	}
	if c.cfg.IdleTimeout > 0 {
		next = c.lastIn.Add(c.cfg.IdleTimeout)
		if !now.Before(next) {
			c.failFor(amqp.ErrCondResourceLimitExceeded, idleDescription, ErrIdle)
			return time.Time{}
		}
	}
	if c.peerIdle > 0 {
		beat := c.lastOut.Add(c.peerIdle / 2)
		if !now.Before(beat) {
			c.Heartbeat()
			c.lastOut = now // queue one heartbeat per interval, even if the output is not taken
			beat = now.Add(c.peerIdle / 2)
		}
		if next.IsZero() || beat.Before(next) {
			next = beat
		}
	}
	return next
}

// ResetIdleTimer sets the time from which the peer's silence counts. Call it while not reading the socket, because the
// peer is not to blame for that silence.
func (c *Conn) ResetIdleTimer(since time.Time) { c.lastIn = since }

// Heartbeat queues an empty frame if the connection is open and has no other output. Lazy output does not count,
// because it may be held back for as long as a commit takes.
func (c *Conn) Heartbeat() {
	if c.openOut && !c.closeOut && c.out.Len() == c.lazyBytes && (c.pending.s == nil || c.pending.lazy) {
		c.out.Bytes = amqp.AppendFrame(c.out.Bytes, 0, nil, nil)
	}
}
