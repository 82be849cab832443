package server

import (
	"container/list"
	"context"
	"errors"
	"net"
	"os"
	"runtime/debug"
	"sync"
	"sync/atomic"
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/gateway"
	"github.com/oncemq/oncemq/internal/transport/nowait"
	"github.com/oncemq/oncemq/internal/transport/origin"
	"github.com/oncemq/oncemq/internal/transport/sniff"
	"github.com/oncemq/oncemq/internal/transport/tlsconn"
	"github.com/oncemq/oncemq/internal/transport/websocket"
)

// lingerTime is how long a closed connection's last bytes may take to be seen before the socket is torn down: closing a
// socket with unread input would reset it, and the last bytes could be lost.
const lingerTime = time.Second

// conn is one accepted socket. run is its loop goroutine; it starts and waits for the reader and the writer.
type conn struct {
	s         *Server
	nc        net.Conn      // what is read and written: socket, tls, or ws
	socket    net.Conn      // the accepted socket
	tls       *tlsconn.Conn // nil: plaintext
	web       bool          // the listener is for WebSocket
	port      *sniff.Port
	listener  *listener
	protocol  command.Protocol
	ws        *websocket.Conn // nil: none, or not yet
	host      string          // see origin.Of
	loopback  bool            // the peer is on this machine
	cancel    context.CancelFunc
	pending   *list.Element // of Server.waiting, nil once it is open; guarded by Server.mu
	came      time.Time
	spoke     atomic.Bool // it has begun to log in
	principal string
	told      bool // to end, by a drain; guarded by Server.mu
	local     uint64
	fe        *gateway.Driver
	// maxRequest is the size in bytes to which the read buffer may grow.
	maxRequest int
	mail       mailbox
	got        mail

	input   chan chunk  // reader → loop, unless the reader can take the turn itself
	eaten   chan int    // loop → reader: bytes consumed of the chunk
	output  chan pieces // loop → writer
	written chan error  // writer → loop

	bytesIn, bytesOut uint64 // see gateway.ConnInfo

	holding  bool // the reader waits for Consumed
	writing  bool // the writer has something to write
	readOver bool // the reader has ended, or is told to
	greeted  bool
	direct   nowait.Writer
	turns    turns
	liveness

	lingering sync.Mutex // guards limit and the deadlines of writes
	limit     time.Time  // of a connection that is over
}

// chunk is what the reader has: all bytes that are not consumed, or its end.
type chunk struct {
	b   []byte
	err error
}

func newConn(s *Server, nc net.Conn, l *listener) *conn {
	c := &conn{
		s: s, nc: nc, socket: nc, web: l.web, port: l.port, listener: l, came: time.Now(),
		mail:  mailbox{signal: make(chan struct{}, 1)},
		input: make(chan chunk), eaten: make(chan int, 1),
		output: make(chan pieces, 1), written: make(chan error, 1),
	}
	c.turns.c = c
	c.host, c.loopback = origin.Of(nc.RemoteAddr())
	// The guards refuse what does not belong to the TLS and WebSocket layers. Inside those, recognise decides.
	if l.tls != nil {
		guarded := l.port.Guard(nc)
		if !c.web {
			guarded.Divert = func(p sniff.Protocol) bool { return c.answerDirectory(nc, p) }
		}
		c.tls = tlsconn.Server(guarded, l.tls)
		c.nc = c.tls
	} else if !c.web {
		c.direct = nowait.NewWriter(nc)
	}
	if c.web {
		c.nc = l.port.GuardInside(c.nc)
	}
	return c
}

// run is the connection's life.
func (c *conn) run(ctx context.Context) {
	defer c.s.remove(c)
	defer c.cancel()
	// The socket, never the TLS layer: closing that would write first, to a peer that perhaps reads nothing.
	defer func() { _ = c.socket.Close() }()
	defer c.recovered("connection", func() { c.abandon() })
	if !c.secure(ctx) || !c.upgrade() {
		return
	}
	h, rest := c.handshake(ctx)
	if h == nil {
		return
	}
	node := c.s.register(c)
	if node == nil {
		c.dismiss(h)
		return
	}
	defer c.retire()
	c.fe = gateway.NewDriver(node.Accept(h.Codec, gateway.Options{
		Peer: gateway.Peer{
			Local: c.local, Principal: c.principal, Host: c.host, Secure: c.tls != nil, Web: c.web, Protocol: c.protocol,
		},
		Barrier: c.mail.barrier, Browsed: c.mail.browsed, Fault: c.fault, Refused: c.refused,
	}, time.Now()), (*driven)(c))
	_ = c.nc.SetDeadline(time.Time{})
	_ = c.nc.SetReadDeadline(time.Now().Add(c.s.cfg.OpenTimeout))
	done := make(chan struct{}, 2)
	go func() { defer func() { done <- struct{}{} }(); c.read(rest) }()
	go func() { defer func() { done <- struct{}{} }(); c.write() }()
	defer func() {
		// The socket's end wakes the reader wherever it is; closing output ends the writer.
		_ = c.socket.Close()
		close(c.output)
		if c.holding {
			c.eaten <- -1
		}
		for n := 0; n < 2; {
			select {
			case <-done:
				n++
			case ck := <-c.input:
				if ck.err == nil {
					c.eaten <- -1
				}
			case <-c.written:
			}
		}
	}()
	if c.turns.loop() {
		c.finish()
	}
}

// retire takes the connection out of the table. What came for it meanwhile may be the answer to a ConnOpen that was given
// up: the gateway ends it then.
func (c *conn) retire() {
	c.s.table.Delete(c.local)
	c.mail.close()
	c.mail.take(&c.got)
	defer c.recovered("retire", nil)
	c.answer(time.Now())
	if c.fe != nil && c.fe.Done() {
		c.fe.Effects(c.got.Effects, time.Now())
	}
}

// recovered is deferred: a panic closes this connection only, and is counted.
func (c *conn) recovered(where string, then func()) {
	r := recover()
	if r == nil {
		return
	}
	c.s.panics.Add(1)
	c.s.log.Error("panic: the connection is closed", "event", "connection.panic", "where", where, "peer", c.nc.RemoteAddr(), "panic", r, "stack", string(debug.Stack()))
	defer func() { _ = recover() }() // the connection's state may be broken
	if then != nil {
		then()
	}
}

// abandon puts the end of a connection into the log whose loop has panicked.
func (c *conn) abandon() {
	if c.fe == nil {
		return
	}
	defer func() {
		if recover() != nil {
			c.fe.GiveUp()
		}
	}()
	c.fe.Lost(command.EndForced, time.Now())
}

func (c *conn) nextWake() time.Time {
	wake := c.fe.Wake()
	if wake.IsZero() {
		wake = time.Now().Add(time.Second)
	}
	if !c.probing.IsZero() && c.probing.Before(wake) {
		wake = c.probing
	}
	return wake
}

// driven is a conn as the gateway.Socket of its driver.
type driven conn

func (*driven) Now() time.Time { return time.Now() }
func (d *driven) Again()       { d.mail.wake() }

func (d *driven) Consumed(n int) {
	d.holding = false
	d.bytesIn += uint64(n)
	d.eaten <- n
}

// Write writes what the socket takes at once, which saves the writer's wake-up. Only the rest goes to the writer.
func (d *driven) Write(b []byte) (done bool) {
	d.bytesOut += uint64(len(b))
	n := d.direct.Write(b)
	if d.writing = n < len(b); d.writing {
		d.output <- pieces{b, n}
	}
	return !d.writing
}

func (d *driven) Check(now time.Time) {
	c := (*conn)(d)
	if !c.greeted && c.fe.Greeted() {
		c.greeted = true
		c.s.opened(c)
		_ = c.nc.SetReadDeadline(time.Time{})
	}
	c.judge(now)
	c.extendWrite(now)
}

// take passes on what the reader has got.
func (c *conn) take(ck chunk, now time.Time) {
	if ck.err != nil {
		c.readOver = true
		c.fe.Lost(causeOf(ck.err), now)
		return
	}
	c.holding, c.alive = true, true
	c.fe.Read(ck.b, now)
}

// collect takes what others put into the mailbox.
func (c *conn) collect(now time.Time) {
	c.mail.take(&c.got)
	c.answer(now)
	c.fe.Collect(&c.got.Mail, now)
}

func (c *conn) wrote(err error, now time.Time) {
	c.writing = false
	if c.fe.Wrote(); err != nil {
		c.fe.Lost(causeOf(err), now)
	}
}

// finish writes the last bytes, says that no more come, and lets the peer read them.
func (c *conn) finish() {
	c.linger(lingerTime)
	if c.writing && <-c.written != nil {
		return
	}
	// The writer would give these bytes more time than the peer has, and it may have ended by a panic.
	write := func(b []byte) bool {
		_, err := c.nc.Write(b)
		return err == nil
	}
	if !c.fe.Finish(write) {
		return
	}
	if !c.closeWrite() {
		return
	}
	c.fe.Discard()
	for !c.readOver {
		ck := <-c.input
		if ck.err != nil {
			c.readOver = true
			return
		}
		c.eaten <- len(ck.b)
	}
}

// closeWrite says that nothing more comes: in the WebSocket or TLS layer, so that the peer can tell it from a cut, and on the socket.
func (c *conn) closeWrite() bool {
	if c.ws != nil {
		return c.ws.CloseWrite() == nil
	}
	if c.tls != nil && c.tls.CloseWrite() != nil {
		return false
	}
	half, ok := c.socket.(interface{ CloseWrite() error })
	return ok && half.CloseWrite() == nil
}

// causeOf tells a silent peer from a broken socket.
func causeOf(err error) command.EndCause {
	if errors.Is(err, os.ErrDeadlineExceeded) || isTimeout(err) {
		return command.EndSilent
	}
	return command.EndReset
}

func isTimeout(err error) bool {
	var t net.Error
	return errors.As(err, &t) && t.Timeout()
}
