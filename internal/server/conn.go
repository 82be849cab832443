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

// lingerTime is how long a closing connection waits for the peer to read its last bytes. Closing a socket with
// unread input resets it, and those bytes could then be lost.
const lingerTime = time.Second

// conn is one accepted client connection. run is its main goroutine, which starts the reader and the writer and
// waits for them.
type conn struct {
	s            *Server
	nc           net.Conn      // the top layer, which is read and written: socket, tls or ws
	socket       net.Conn      // the accepted socket
	tls          *tlsconn.Conn // nil for plaintext
	web          bool          // the listener is for WebSocket
	port         *sniff.Port
	listener     *listener
	protocol     command.Protocol
	ws           *websocket.Conn // nil until the WebSocket handshake is done
	host         string          // see origin.Of
	loopback     bool            // the peer is on this machine
	cancel       context.CancelFunc
	pending      *list.Element // its element in Server.waiting, or nil once it is open; guarded by Server.mu
	acceptedAt   time.Time
	loginStarted atomic.Bool // the client has begun to log in
	principal    string
	toldToEnd    bool // a drain has told it to end; guarded by Server.mu
	local        uint64
	driver       *gateway.Driver
	// maxRequest is the size in bytes to which the read buffer may grow.
	maxRequest int
	mail       mailbox
	collected  mail

	input    chan chunk        // reader → loop, unless the reader can take the turn itself
	consumed chan int          // loop → reader: how many bytes of the chunk were consumed, or -1 to stop
	output   chan pendingWrite // loop → writer
	written  chan error        // writer → loop

	bytesIn, bytesOut uint64 // see gateway.ConnInfo

	holding   bool // the driver holds input, and the reader is waiting for Consumed
	writing   bool // the writer has something to write
	readEnded bool // the reader has ended
	opened    bool
	direct    nowait.Writer
	turns     turns
	liveness

	deadlineMu    sync.Mutex // guards closeDeadline and the write deadlines
	closeDeadline time.Time  // the final deadline of a connection that is closing
}

// chunk is a message from the reader: all bytes that are not consumed yet, or the error that ended reading.
type chunk struct {
	b   []byte
	err error
}

func newConn(s *Server, nc net.Conn, l *listener) *conn {
	c := &conn{
		s: s, nc: nc, socket: nc, web: l.web, port: l.port, listener: l, acceptedAt: time.Now(),
		mail:  mailbox{signal: make(chan struct{}, 1)},
		input: make(chan chunk), consumed: make(chan int, 1),
		output: make(chan pendingWrite, 1), written: make(chan error, 1),
	}
	c.turns.c = c
	c.host, c.loopback = origin.Of(nc.RemoteAddr())
	// The guards refuse clients that do not speak the TLS or WebSocket layer that the port expects. Inside
	// those layers, recognise chooses the protocol.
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

// run serves the connection from its handshake to its close.
func (c *conn) run(ctx context.Context) {
	defer c.s.remove(c)
	defer c.cancel()
	// Close the socket, never the TLS layer, which would first write to a peer that may not be reading.
	defer func() { _ = c.socket.Close() }()
	defer c.recoverPanic("connection", func() { c.abandon() })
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
	c.driver = gateway.NewDriver(node.Accept(h.Codec, gateway.Options{
		Peer: gateway.Peer{
			Local: c.local, Principal: c.principal, Host: c.host, Secure: c.tls != nil, Web: c.web, Protocol: c.protocol,
		},
		Barrier: c.mail.barrier, Browsed: c.mail.browsed, Fault: c.fault, Refused: c.refused,
	}, time.Now()), (*driverSocket)(c))
	_ = c.nc.SetDeadline(time.Time{})
	_ = c.nc.SetReadDeadline(time.Now().Add(c.s.cfg.OpenTimeout))
	done := make(chan struct{}, 2)
	go func() { defer func() { done <- struct{}{} }(); c.read(rest) }()
	go func() { defer func() { done <- struct{}{} }(); c.write() }()
	defer func() {
		// Closing the socket wakes the reader wherever it is blocked, and closing output stops the writer.
		_ = c.socket.Close()
		close(c.output)
		if c.holding {
			c.consumed <- -1
		}
		for n := 0; n < 2; {
			select {
			case <-done:
				n++
			case ck := <-c.input:
				if ck.err == nil {
					c.consumed <- -1
				}
			case <-c.written:
			}
		}
	}()
	if c.turns.loop() {
		c.finish()
	}
}

// retire removes the connection from the table and handles its remaining mail. That may hold the answer to a
// ConnOpen that the connection no longer waits for, and the gateway then ends that connection in the state.
func (c *conn) retire() {
	c.s.table.Delete(c.local)
	c.mail.close()
	c.mail.take(&c.collected)
	defer c.recoverPanic("retire", nil)
	c.answerActivity(time.Now())
	if c.driver != nil && c.driver.Done() {
		c.driver.Effects(c.collected.Effects, time.Now())
	}
}

// recoverPanic must be deferred. It logs and counts a panic and calls then, so that only this connection is
// closed.
func (c *conn) recoverPanic(where string, then func()) {
	r := recover()
	if r == nil {
		return
	}
	c.s.panics.Add(1)
	c.s.log.Error("panic: the connection is closed", "event", "connection.panic", "where", where, "peer", c.nc.RemoteAddr(), "panic", r, "stack", string(debug.Stack()))
	defer func() { _ = recover() }() // then may panic too, because the connection's state may be broken
	if then != nil {
		then()
	}
}

// abandon ends the connection in the replicated state after its loop has panicked.
func (c *conn) abandon() {
	if c.driver == nil {
		return
	}
	defer func() {
		if recover() != nil {
			c.driver.GiveUp()
		}
	}()
	c.driver.Lost(command.EndForced, time.Now())
}

func (c *conn) nextWake() time.Time {
	wake := c.driver.Wake()
	if wake.IsZero() {
		wake = time.Now().Add(time.Second)
	}
	if !c.probing.IsZero() && c.probing.Before(wake) {
		wake = c.probing
	}
	return wake
}

// driverSocket is a conn in its role as the gateway.Socket of its driver.
type driverSocket conn

func (*driverSocket) Now() time.Time { return time.Now() }
func (d *driverSocket) Again()       { d.mail.wake() }

func (d *driverSocket) Consumed(n int) {
	d.holding = false
	d.bytesIn += uint64(n)
	d.consumed <- n
}

// Write writes as much as the socket takes without blocking, which saves waking the writer. Only the rest goes
// to the writer.
func (d *driverSocket) Write(b []byte) (done bool) {
	d.bytesOut += uint64(len(b))
	n := d.direct.Write(b)
	if d.writing = n < len(b); d.writing {
		d.output <- pendingWrite{b, n}
	}
	return !d.writing
}

func (d *driverSocket) Check(now time.Time) {
	c := (*conn)(d)
	if !c.opened && c.driver.Greeted() {
		c.opened = true
		c.s.opened(c)
		_ = c.nc.SetReadDeadline(time.Time{})
	}
	c.probe(now)
	c.extendWrite(now)
}

// take passes a chunk from the reader to the driver.
func (c *conn) take(ck chunk, now time.Time) {
	if ck.err != nil {
		c.readEnded = true
		c.driver.Lost(causeOf(ck.err), now)
		return
	}
	c.holding, c.alive = true, true
	c.driver.Read(ck.b, now)
}

// collect passes the contents of the mailbox to the driver.
func (c *conn) collect(now time.Time) {
	c.mail.take(&c.collected)
	c.answerActivity(now)
	c.driver.Collect(&c.collected.Mail, now)
}

func (c *conn) wrote(err error, now time.Time) {
	c.writing = false
	if c.driver.Wrote(); err != nil {
		c.driver.Lost(causeOf(err), now)
	}
}

// finish writes the last bytes, half-closes the connection, and gives the peer time to read them.
func (c *conn) finish() {
	c.linger(lingerTime)
	if c.writing && <-c.written != nil {
		return
	}
	// Write directly. The writer would allow more time than lingerTime, and may have exited after a panic.
	write := func(b []byte) bool {
		_, err := c.nc.Write(b)
		return err == nil
	}
	if !c.driver.Finish(write) {
		return
	}
	if !c.closeWrite() {
		return
	}
	c.driver.Discard()
	for !c.readEnded {
		ck := <-c.input
		if ck.err != nil {
			c.readEnded = true
			return
		}
		c.consumed <- len(ck.b)
	}
}

// closeWrite signals the end of the output. It does so in the WebSocket or TLS layer first, so that the peer
// can tell it from a broken connection.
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

// causeOf distinguishes a silent peer from a broken socket.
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
