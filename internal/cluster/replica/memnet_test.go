package replica

import (
	"bytes"
	"fmt"
	"io"
	"net"
	"os"
	"sync"
	"syscall"
	"time"
)

// memLatency is how long bytes travel in a memNetwork. Without it, simulated time would stand still while a client
// writes in a loop.
const memLatency = 500 * time.Microsecond

// memNetwork is a network in memory. Unlike sockets, it lets simulated time pass while goroutines wait for it.
type memNetwork struct {
	listeners sync.Map // *memListener by address
}

func (n *memNetwork) listen(address string) (net.Listener, error) {
	l := &memListener{network: n, address: memAddr(address), backlog: make(chan net.Conn, 1024)}
	if _, taken := n.listeners.LoadOrStore(address, l); taken {
		return nil, fmt.Errorf("listening at %s: %w", address, syscall.EADDRINUSE)
	}
	return l, nil
}

// dial is refused if nothing listens at the address.
func (n *memNetwork) dial(address string) (net.Conn, error) {
	there, back := newMemStream(), newMemStream()
	l, ok := n.listeners.Load(address)
	if !ok || !l.(*memListener).offer(&memConn{in: there, out: back}) {
		return nil, fmt.Errorf("dialling %s: %w", address, syscall.ECONNREFUSED)
	}
	return &memConn{in: back, out: there}, nil
}

type memAddr string

func (memAddr) Network() string  { return "memory" }
func (a memAddr) String() string { return string(a) }

type memListener struct {
	network *memNetwork
	address memAddr
	backlog chan net.Conn

	mu     sync.Mutex
	closed bool
}

func (l *memListener) offer(conn net.Conn) (taken bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.closed {
		l.backlog <- conn
	}
	return !l.closed
}

func (l *memListener) Accept() (net.Conn, error) {
	if conn, ok := <-l.backlog; ok {
		return conn, nil
	}
	return nil, net.ErrClosed
}

func (l *memListener) Close() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.closed {
		return net.ErrClosed
	}
	l.closed = true
	l.network.listeners.Delete(string(l.address))
	close(l.backlog)
	for conn := range l.backlog {
		_ = conn.Close() // never fails
	}
	return nil
}

func (l *memListener) Addr() net.Addr { return l.address }

// memStream is one direction of a connection. It has one reader, and its writer never blocks.
type memStream struct {
	changed chan struct{} // capacity 1

	mu                     sync.Mutex
	packets                []memPacket
	deadline               time.Time // of reads
	writerGone, readerGone bool
}

type memPacket struct {
	arrives time.Time
	data    []byte
}

func newMemStream() *memStream { return &memStream{changed: make(chan struct{}, 1)} }

// change calls f under the lock, and wakes the reader.
func (s *memStream) change(f func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f()
	select {
	case s.changed <- struct{}{}:
	default:
	}
}

// poll reads what has arrived. If that is nothing, it returns how long the reader may wait unless the stream changes.
func (s *memStream) poll(b []byte) (n int, wait time.Duration, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	wait = time.Hour
	if !s.deadline.IsZero() {
		wait = time.Until(s.deadline)
	}
	switch {
	case s.readerGone:
		return 0, 0, net.ErrClosed
	case wait <= 0:
		return 0, 0, os.ErrDeadlineExceeded
	case len(s.packets) == 0 && s.writerGone:
		return 0, 0, io.EOF
	case len(s.packets) == 0:
		return 0, wait, nil
	}
	first := &s.packets[0]
	if travel := time.Until(first.arrives); travel > 0 {
		return 0, min(wait, travel), nil
	}
	n = copy(b, first.data)
	if first.data = first.data[n:]; len(first.data) == 0 {
		s.packets = s.packets[1:]
	}
	return n, 0, nil
}

type memConn struct{ in, out *memStream }

func (c *memConn) Read(b []byte) (int, error) {
	for {
		n, wait, err := c.in.poll(b)
		if wait == 0 {
			return n, err
		}
		select {
		case <-c.in.changed:
		case <-time.After(wait):
		}
	}
}

func (c *memConn) Write(b []byte) (n int, err error) {
	c.out.change(func() {
		switch {
		case c.out.writerGone:
			err = net.ErrClosed
		case c.out.readerGone:
			err = syscall.EPIPE
		default:
			c.out.packets = append(c.out.packets, memPacket{time.Now().Add(memLatency), bytes.Clone(b)})
			n = len(b)
		}
	})
	return n, err
}

func (c *memConn) Close() error {
	c.in.change(func() { c.in.readerGone = true })
	c.out.change(func() { c.out.writerGone = true })
	return nil
}

func (c *memConn) SetReadDeadline(t time.Time) error {
	c.in.change(func() { c.in.deadline = t })
	return nil
}

func (c *memConn) SetDeadline(t time.Time) error  { return c.SetReadDeadline(t) }
func (*memConn) SetWriteDeadline(time.Time) error { return nil }
func (*memConn) LocalAddr() net.Addr              { return memAddr("local") }
func (*memConn) RemoteAddr() net.Addr             { return memAddr("remote") }
