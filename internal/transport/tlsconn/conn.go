// Package tlsconn is crypto/tls for connections that carry much. That package makes a system call for each record of 16 KiB, and a Read gives one
// record at most, so whoever batches by reads has small batches. Here many records share a call. The bytes on the wire are the same.
package tlsconn

import (
	"bufio"
	"crypto/tls"
	"errors"
	"net"
	"sync"
	"sync/atomic"
	"syscall"
)

// Sizes in bytes: the most that a record carries (RFC 8446 5.1), and that one write and one read of the socket move.
const (
	recordBytes = 16 << 10
	writeBytes  = 256 << 10
	readBytes   = 64 << 10
)

// Conn is a TLS connection. One goroutine at a time may read, and one may write.
type Conn struct {
	*tls.Conn
	socket socket
}

// Client is tls.Client.
func Client(conn net.Conn, config *tls.Config) *Conn { return wrap(conn, config, tls.Client) }

// Server is tls.Server.
func Server(conn net.Conn, config *tls.Config) *Conn { return wrap(conn, config, tls.Server) }

func wrap(conn net.Conn, config *tls.Config, side func(net.Conn, *tls.Config) *tls.Conn) *Conn {
	c := &Conn{socket: socket{Conn: conn}}
	c.Conn = side(&c.socket, config)
	return c
}

// Write implements net.Conn. What it counts has reached the socket.
func (c *Conn) Write(b []byte) (n int, err error) {
	if err := c.Handshake(); err != nil { // its messages must not be held
		return 0, err
	}
	for n < len(b) {
		end := min(len(b), n+writeBytes)
		last := n + (end-n-1)/recordBytes*recordBytes
		if last > n {
			c.socket.holding.Store(true)
			_, err := c.Conn.Write(b[n:last])
			if c.socket.holding.Store(false); err != nil {
				return n, err
			}
		}
		// The last record takes the others along, within crypto/tls: that sees the error, and its lock keeps alerts in their order.
		if _, err := c.Conn.Write(b[last:end]); err != nil {
			return n, err
		}
		n = end
	}
	return n, nil
}

// Read implements net.Conn. It waits for one record, and adds those that have come with it.
func (c *Conn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	s := &c.socket
	if s.in == nil {
		if n == recordBytes { // a connection that carries little has no buffer
			s.in = bufio.NewReaderSize(s.Conn, readBytes)
		}
		return n, err
	}
	for s.hasty = true; err == nil && n < len(b); {
		var more int
		more, err = c.Conn.Read(b[n:])
		n += more
	}
	if s.hasty = false; n > 0 && errors.Is(err, errEmpty) {
		err = nil
	}
	return n, err
}

// errEmpty is a temporary net.Error, as that of a deadline is: behind such, crypto/tls goes on in the middle of a record.
var errEmpty net.Error = syscall.EAGAIN

var buffers = sync.Pool{New: func() any { return new([]byte) }}

// socket is what crypto/tls reads and writes.
type socket struct {
	net.Conn
	in      *bufio.Reader
	hasty   bool // Read gives only what in has
	holding atomic.Bool
	held    *[]byte // of buffers, or nil; guarded by the lock under which crypto/tls writes
}

func (s *socket) Read(b []byte) (int, error) {
	switch {
	case s.in == nil:
		return s.Conn.Read(b)
	case s.hasty && s.in.Buffered() == 0:
		return 0, errEmpty
	}
	return s.in.Read(b)
}

func (s *socket) Write(b []byte) (int, error) {
	holding := s.holding.Load()
	if s.held == nil {
		if !holding {
			return s.Conn.Write(b)
		}
		s.held = buffers.Get().(*[]byte)
	}
	if *s.held = append(*s.held, b...); holding {
		return len(b), nil
	}
	_, err := s.Conn.Write(*s.held)
	*s.held = (*s.held)[:0]
	buffers.Put(s.held)
	if s.held = nil; err != nil {
		return 0, err
	}
	return len(b), nil
}
