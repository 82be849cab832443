package engine

import (
	"slices"
	"time"
)

// TakeOutput returns the bytes to write now, if there are any. It first encodes queued transfers, up to
// Config.OutputLimit. The deliveries whose first frame is in the result count as Written. The engine keeps
// spare as its next buffer. The caller owns the result, and may pass it as spare once it is written.
func (c *Conn) TakeOutput(spare []byte, now time.Time) []byte {
	if c.out.Len() == 0 && cap(spare) > c.out.Cap() {
		// Use the larger buffer, or a burst of transfers would grow a second one.
		c.out.Bytes, spare = spare[:0], c.out.Bytes
	}
	c.reopenWindows()
	c.Flush()
	b := c.out.Take(spare)
	if len(b) == 0 {
		return nil
	}
	c.taken += uint64(len(b))
	c.lazyBytes = 0
	c.lastOut = now
	return b
}

// Flush encodes queued transfers now instead of in TakeOutput, as far as windows, credit and Config.OutputLimit
// allow. A later frame, such as a disposition, then follows every delivery that is Sent by now.
func (c *Conn) Flush() {
	c.flushDisposition()
	c.pump()
}

// HasOutput reports whether TakeOutput may return any bytes.
func (c *Conn) HasOutput() bool {
	return c.out.Len() > 0 || c.pending.s != nil || len(c.sendable) > 0 || len(c.reopening) > 0
}

// OnlyLazyOutput reports whether all pending output comes from DisposeLazily, so that it can wait for the next
// write.
func (c *Conn) OnlyLazyOutput() bool {
	return c.lazyBytes == c.out.Len() && (c.pending.s == nil || c.pending.lazy) && len(c.sendable) == 0 &&
		len(c.reopening) == 0
}

// Backlog returns the number of bytes waiting to be sent: encoded frames, and the payloads of queued
// deliveries.
func (c *Conn) Backlog() int { return c.out.Len() + c.pendingBytes }

// WritableBacklog returns the part of Backlog that is not known to be blocked by the peer's windows or credit.
func (c *Conn) WritableBacklog() int {
	n := c.out.Len()
	for _, s := range c.sendable {
		n += s.pendingBytes
	}
	return n
}

// Partials counts the incoming deliveries that are not complete. Some may have no bytes yet.
func (c *Conn) Partials() int { return c.partials }

// PartialBytes returns the size of the incoming deliveries that are not complete.
func (c *Conn) PartialBytes() int { return int(c.partialBytes) }

// OutputCapacity returns the capacity of the output buffer, in bytes.
func (c *Conn) OutputCapacity() int { return c.out.Cap() }

// ShedOutput drops the output buffer if it is empty.
func (c *Conn) ShedOutput() { c.out.Shed() }

// Taken returns the total number of bytes that TakeOutput has returned. Delivery.End is a position in the same
// stream.
func (c *Conn) Taken() uint64 { return c.taken }

// position returns the position in the output stream at which the next frame will start.
func (c *Conn) position() uint64 { return c.taken + uint64(c.out.Len()) }

// pump encodes queued deliveries, one from each session in turn, until the output buffer is full or all
// sessions are blocked.
func (c *Conn) pump() {
	for len(c.sendable) > 0 && c.out.Len() < c.cfg.OutputLimit {
		c.turn %= len(c.sendable)
		s := c.sendable[c.turn]
		if c.awaitsLarge(s) || s.sendNext() {
			c.turn++
			continue
		}
		s.inSendable = false
		c.sendable = append(c.sendable[:c.turn], c.sendable[c.turn+1:]...)
	}
}

// awaitsLarge reports whether s would start a delivery of several frames while another session is sending one.
// Interleaving them would finish none sooner, and the peer would need memory for all of them.
func (c *Conn) awaitsLarge(s *Session) bool {
	d := s.queue.front()
	if d == nil || d.stage != stageWaiting || d.out.left <= max(int(c.maxOut), c.cfg.OutputLimit) {
		return false
	}
	return slices.ContainsFunc(c.sendable, func(other *Session) bool {
		first := other.queue.front()
		return first != nil && first.stage != stageWaiting
	})
}

// wake adds the session to the connection's sendable sessions if it has deliveries and window.
func (s *Session) wake() {
	if !s.inSendable && s.peerWindow > 0 && s.queue.len() > 0 && !s.endStarted() {
		s.inSendable = true
		s.conn.sendable = append(s.conn.sendable, s)
	}
}
