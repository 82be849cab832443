package server

import (
	"io"
	"time"
)

// pendingWrite is a buffer whose first done bytes are already written.
type pendingWrite struct {
	b    []byte
	done int
}

// write is the writer goroutine. It writes each buffer from the loop with one blocking call, until output is
// closed.
func (c *conn) write() {
	defer c.recoverPanic("writer", func() { c.written <- io.ErrClosedPipe })
	for p := range c.output {
		c.allowWrite(c.s.cfg.WriteTimeout)
		_, err := c.nc.Write(p.b[p.done:])
		c.written <- err
	}
}

// allowWrite sets the write deadline to d from now, but not past the final deadline of a closing connection.
func (c *conn) allowWrite(d time.Duration) {
	c.deadlineMu.Lock()
	defer c.deadlineMu.Unlock()
	limit := time.Now().Add(d)
	if !c.closeDeadline.IsZero() && c.closeDeadline.Before(limit) {
		limit = c.closeDeadline
	}
	_ = c.nc.SetWriteDeadline(limit)
}

// linger sets a final deadline for all remaining reads and writes, including a write that is about to start.
func (c *conn) linger(d time.Duration) {
	c.deadlineMu.Lock()
	defer c.deadlineMu.Unlock()
	c.closeDeadline = time.Now().Add(d)
	_ = c.nc.SetDeadline(c.closeDeadline)
}
