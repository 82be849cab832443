// Package nowait uses sockets and timers with as few wake-ups as possible. It writes without blocking, so the goroutine
// that has made some output can send it itself, and a writer goroutine has to wake up only when the socket is full.
package nowait

import (
	"net"
	"sync"
)

// Conn is a connection that can be told to keep what its socket does not take at once. It works below a TLS layer too,
// which cannot resume a partial write. Reading is not affected.
type Conn struct {
	net.Conn

	mu     sync.Mutex
	writer Writer
	hurry  bool   // Write must not block
	kept   []byte // bytes from Hurry that the socket has not taken yet
}

// Wrap returns nc as a Conn, which owns it.
func Wrap(nc net.Conn) *Conn { return &Conn{Conn: nc, writer: NewWriter(nc)} }

// Hurry writes b through top, which is c or a layer above it, without blocking. If it returns false, the rest is kept
// until the next Flush or Write. No other write may be in progress.
func (c *Conn) Hurry(top net.Conn, b []byte) (done bool) {
	c.mu.Lock()
	c.hurry = true
	c.mu.Unlock()
	_, err := top.Write(b)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.hurry = false
	if err != nil { // an upper layer has lost bytes, so nothing may follow them
		_ = c.Close()
	}
	return err == nil && len(c.kept) == 0
}

// Write implements net.Conn.
func (c *Conn) Write(b []byte) (int, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.hurry {
		taken := 0
		if len(c.kept) == 0 {
			taken = c.writer.Write(b)
		}
		c.kept = append(c.kept, b[taken:]...)
		return len(b), nil
	}
	if err := c.flush(); err != nil {
		return 0, err
	}
	return c.Conn.Write(b)
}

// Flush writes what Hurry has kept, and blocks until the socket has taken it.
func (c *Conn) Flush() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.flush()
}

func (c *Conn) flush() error {
	if len(c.kept) == 0 {
		return nil
	}
	n, err := c.Conn.Write(c.kept)
	c.kept = c.kept[n:]
	if err == nil {
		c.kept = nil
	}
	return err
}
