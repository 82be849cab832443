// Package faultproxy is a TCP proxy that injects network faults. It can stall, delay, throttle and corrupt either
// direction, refuse connections, and cut them after an exact number of bytes. It needs no privileges, so the demo and
// package oncetest use it as well as the tests.
package faultproxy

import (
	"net"
	"sync"
)

// Direction is one of the two directions of a connection.
type Direction int

// The directions. The client is the side that dialled.
const (
	ToClient Direction = iota
	ToServer
)

// Filter inspects the bytes of one connection. Its two directions call Pass concurrently.
type Filter interface {
	// Pass returns the bytes to forward in place of b, and whether to close the connection after them.
	Pass(d Direction, b []byte) (forward []byte, cut bool)
	// Closed is called once, when the connection has ended.
	Closed()
}

// Proxy forwards connections to one server. Set its exported fields before the first call to Listen. Its methods are
// safe for concurrent use.
type Proxy struct {
	// Addr is the address to listen on. Listen replaces port 0 with the port that it gets.
	Addr string
	// Target is the address of the server.
	Target string
	// ReadBuffer, if not 0, is the size in bytes of the kernel's receive buffer for each socket.
	ReadBuffer int
	// Window, if not 0, is how many bytes can be on their way in each direction of a connection, in place of 256 KiB.
	// With a Delay, it limits the throughput as a TCP window does.
	Window int
	// NewFilter, if not nil, creates a filter for each connection.
	NewFilter func() Filter

	running sync.WaitGroup

	mu       sync.Mutex
	listener net.Listener
	conns    map[*conn]bool
	refusing bool
	accepted int
	flows    [2]flow  // indexed by Direction
	trigger  *trigger // nil unless the proxy is armed
}

// conn is a client's connection and the matching one to the server.
type conn struct {
	client, server net.Conn
	filter         Filter
	once           sync.Once
	done           chan struct{}
}

func (c *conn) close() {
	c.once.Do(func() {
		close(c.done)
		_, _ = c.client.Close(), c.server.Close()
	})
}

func (c *conn) closed() bool {
	select {
	case <-c.done:
		return true
	default:
		return false
	}
}

// Listen starts to accept connections. It does nothing if the proxy already listens.
func (p *Proxy) Listen() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.listener != nil {
		return nil
	}
	l, err := net.Listen("tcp", p.Addr)
	if err != nil {
		return err
	}
	p.listener, p.Addr = l, l.Addr().String()
	p.running.Go(func() {
		for client, err := l.Accept(); err == nil; client, err = l.Accept() {
			if c := p.connect(client); c != nil {
				p.running.Go(func() { p.serve(c) })
			}
		}
	})
	return nil
}

// StopListening closes the port until the next call to Listen, so that dialling it fails as it does for a dead
// process. Open connections continue.
func (p *Proxy) StopListening() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.listener != nil {
		_ = p.listener.Close()
		p.listener = nil
	}
}

// Close closes the port and all connections, and waits for the proxy's goroutines.
func (p *Proxy) Close() {
	p.StopListening()
	p.Refuse(true)
	p.running.Wait()
}

// Cut closes all connections.
func (p *Proxy) Cut() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.cutLocked()
}

func (p *Proxy) cutLocked() {
	for c := range p.conns {
		c.close()
	}
}

// Refuse closes all connections and resets each new one, until it is called with false.
func (p *Proxy) Refuse(on bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.refusing = on
	if on {
		p.cutLocked()
	}
}

// Accepted returns how many connections clients have opened, including those that were reset.
func (p *Proxy) Accepted() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.accepted
}

// connect dials the server for a new client. If it fails or the proxy is refusing, it resets the client and returns
// nil.
func (p *Proxy) connect(client net.Conn) *conn {
	server, err := net.Dial("tcp", p.Target)
	p.mu.Lock()
	defer p.mu.Unlock()
	p.accepted++
	if err != nil || p.refusing {
		if err == nil {
			_ = server.Close()
		}
		_ = client.(*net.TCPConn).SetLinger(0) // makes Close send a reset
		_ = client.Close()
		return nil
	}
	if p.ReadBuffer > 0 {
		_, _ = client.(*net.TCPConn).SetReadBuffer(p.ReadBuffer), server.(*net.TCPConn).SetReadBuffer(p.ReadBuffer)
	}
	if p.conns == nil {
		p.conns = map[*conn]bool{}
	}
	c := &conn{client: client, server: server, done: make(chan struct{})}
	p.conns[c] = true
	return c
}

// serve forwards both directions of c until either of them ends.
func (p *Proxy) serve(c *conn) {
	if p.NewFilter != nil {
		c.filter = p.NewFilter()
		defer c.filter.Closed()
	}
	var both sync.WaitGroup
	both.Go(func() { p.pump(c, ToServer, c.client, c.server) })
	both.Go(func() { p.pump(c, ToClient, c.server, c.client) })
	both.Wait()
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.conns, c)
}
