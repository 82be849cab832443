// Package tlsconn wraps crypto/tls for connections with heavy traffic. crypto/tls makes one system call for
// each 16 KiB record, and its Read returns at most one record, so a caller that batches by reads gets small
// batches. Here many records share one call. The bytes on the wire are the same.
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

// The maximum sizes of a TLS record's payload (RFC 8446, 5.1), of one write to the socket, and of one read from
// it.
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

// Write implements net.Conn. The count that it returns includes only bytes that have reached the socket.
func (c *Conn) Write(b []byte) (n int, err error) {
	if err := c.Handshake(); err != nil { // handshake messages must not be buffered
		return 0, err
	}
	for n < len(b) {
		end := min(len(b), n+writeBytes)
		last := n + (end-n-1)/recordBytes*recordBytes
		if last > n {
			c.socket.holding.Store(true)
			_, err := c.Conn.Write(b[n:last])
			c.socket.holding.Store(false)
			if err != nil {
				return n, err
			}
		}
		// Writing the last record also flushes the buffered ones. That happens inside crypto/tls, so that it
		// sees any error, and its lock keeps alerts in order.
		if _, err := c.Conn.Write(b[last:end]); err != nil {
			return n, err
		}
		n = end
	}
	return n, nil
}

// Read implements net.Conn. It waits for one record, and then adds any others that have already arrived.
func (c *Conn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	s := &c.socket
	if s.in == nil {
		if n == recordBytes { // allocate the buffer only for a connection that sends full records
			s.in = bufio.NewReaderSize(s.Conn, readBytes)
		}
		return n, err
	}
	for s.nonblocking = true; err == nil && n < len(b); {
		var more int
		more, err = c.Conn.Read(b[n:])
		n += more
	}
	s.nonblocking = false
	if n > 0 && errors.Is(err, errEmpty) {
		err = nil
	}
	return n, err
}

// errEmpty is a temporary net.Error, like a timeout. After such an error, crypto/tls can resume in the middle
// of a record.
var errEmpty net.Error = syscall.EAGAIN

var buffers = sync.Pool{New: func() any { return new([]byte) }}

// socket is the buffering layer between crypto/tls and the real connection.
type socket struct {
	net.Conn
	in          *bufio.Reader
	nonblocking bool // Read must not block, and returns only buffered bytes
	holding     atomic.Bool
	held        *[]byte // buffered output from the pool, or nil; guarded by crypto/tls's write lock
}

func (s *socket) Read(b []byte) (int, error) {
	switch {
	case s.in == nil:
		return s.Conn.Read(b)
	case s.nonblocking && s.in.Buffered() == 0:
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
	*s.held = append(*s.held, b...)
	if holding {
		return len(b), nil
	}
	_, err := s.Conn.Write(*s.held)
	*s.held = (*s.held)[:0]
	buffers.Put(s.held)
	s.held = nil
	if err != nil {
		return 0, err
	}
	return len(b), nil
}
