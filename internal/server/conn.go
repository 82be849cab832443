package server

import (
	"cmp"
	"container/list"
	"context"
	"errors"
	"net"
	"runtime/debug"
	"sync"
	"sync/atomic"
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/budget"
	"github.com/oncemq/oncemq/internal/gateway"
	"github.com/oncemq/oncemq/internal/security/auth"
	"github.com/oncemq/oncemq/internal/transport/nowait"
	"github.com/oncemq/oncemq/internal/transport/origin"
	"github.com/oncemq/oncemq/internal/transport/proxied"
	"github.com/oncemq/oncemq/internal/transport/sniff"
	"github.com/oncemq/oncemq/internal/transport/tlsconn"
	"github.com/oncemq/oncemq/internal/transport/websocket"
)

// conn is one accepted client connection. run is its main goroutine, which starts the reader and the writer and
// waits for them.
type conn struct {
	s            *Server
	nc           net.Conn      // the top layer, which is read and written: socket, tls or ws
	socket       net.Conn      // the accepted socket
	proxy        *proxied.Conn // the same if it comes from a listed proxy, and otherwise nil
	headerBytes  int           // the size of the proxy's header once it has been read; guarded by Server.mu
	tls          *tlsconn.Conn // nil for plaintext
	web          bool          // the listener is for WebSocket
	port         *sniff.Port
	listener     *listener
	protocol     command.Protocol
	ws           *websocket.Conn // nil until the WebSocket handshake is done
	host         string          // see origin.Of
	loopback     bool            // the peer is on this machine
	cancel       context.CancelCauseFunc
	pending      *list.Element // its element in Server.waiting, or nil once it is open; guarded by Server.mu
	acceptedAt   time.Time
	loginStarted atomic.Bool // the client has begun to log in
	spoken       bool        // see hasSpoken
	principal    string
	loginKind    string
	password     auth.PasswordID
	name         string              // see gateway.Hello.Name; set once the driver has gone
	credential   *command.Credential // nil unless the login has its own roles
	toldToEnd    bool                // a drain has told it to end; guarded by Server.mu
	hasGrace     bool                // it may first finish the messages that it holds; guarded by Server.mu
	local        uint64
	driver       *gateway.Driver
	// outputMemory is the driver's hold on memory for output. It lasts until the socket has taken the last byte.
	outputMemory *budget.Hold
	// maxRequest is the size in bytes to which the read buffer may grow.
	maxRequest int
	mail       mailbox
	collected  mail

	input    chan chunk        // reader → loop, unless the reader can take the turn itself
	consumed chan int          // loop → reader: how many bytes of the chunk were consumed
	output   chan pendingWrite // loop → writer
	written  chan error        // writer → loop
	closed   chan struct{}     // closed with the socket, to stop the reader
	movers   sync.WaitGroup    // the goroutines that read and write

	bytesIn, bytesOut uint64 // see gateway.ConnInfo

	lastWrite int  // the size in bytes of the latest write
	holding   bool // the driver holds input, and the reader is waiting for Consumed
	writing   bool // the writer has something to write
	readEnded bool // the reader has ended
	opened    bool
	limited   bool  // maxUnsent applies to the socket
	lost      error // see lose
	direct    nowait.Writer
	turns     turns
	liveness
}

// chunk is a message from the reader: all bytes that are not consumed yet, or the error that ended reading.
type chunk struct {
	b   []byte
	err error
}

func newConn(s *Server, accepted net.Conn, l *listener) *conn {
	nc := proxied.Wrap(accepted, s.cfg.IsProxy)
	c := &conn{
		s: s, nc: nc, socket: nc, web: l.web, port: l.port, listener: l, acceptedAt: time.Now(),
		mail:  mailbox{signal: make(chan struct{}, 1)},
		input: make(chan chunk), consumed: make(chan int, 1),
		output: make(chan pendingWrite, 1), written: make(chan error, 1), closed: make(chan struct{}),
	}
	c.turns.c = c
	c.host, c.loopback = origin.Of(nc.RemoteAddr())
	c.proxy, _ = nc.(*proxied.Conn)
	c.loopback = c.loopback && c.proxy == nil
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
		c.direct = nowait.NewWriter(accepted)
	}
	if c.web {
		c.nc = l.port.GuardInside(c.nc)
	}
	return c
}

// run serves the connection from its handshake to its close.
func (c *conn) run(ctx context.Context) {
	defer c.s.wg.Done()
	defer c.s.remove(c)
	defer c.cancel(nil)
	defer c.retire()
	defer c.hangUp()
	defer c.recoverPanic("close", nil)
	why := c.serve(ctx)
	c.logEnd(cmp.Or(context.Cause(ctx), why))
	if c.driver != nil && !errors.Is(why, errPanic) {
		c.finish()
	}
}

// serve returns when the connection is over, with the reason. That is never nil.
func (c *conn) serve(ctx context.Context) (why error) {
	defer c.recoverPanic("connection", func() {
		why = errPanic
		c.abandon()
	})
	probeHost(c.socket, c.s.cfg.HostTimeout)
	if err := c.readProxyHeader(ctx); err != nil {
		return err
	}
	if err := c.secure(ctx); err != nil {
		return err
	}
	if err := c.upgrade(); err != nil {
		return err
	}
	h, rest, err := c.handshake(ctx)
	if err != nil {
		return err
	}
	node := c.s.register(c)
	if node == nil {
		c.dismiss(h)
		return errNotServing
	}
	c.outputMemory = node.Budget().Hold(budget.Output, c.mail.wake)
	c.driver = gateway.NewDriver(node.Accept(h.Codec, gateway.Options{
		Peer: gateway.Peer{
			Local: c.local, Principal: c.principal, Host: c.host, Secure: c.tls != nil, Web: c.web, Protocol: c.protocol,
			Credential: c.credential,
		},
		Barrier: c.mail.barrier, Browsed: c.mail.browsed, Fault: c.fault, Refused: c.refused, Unanswered: c.unanswered,
		Output: c.outputMemory, NoteRefusal: c.noteRefusal, NoteBlocked: c.noteBlocked, Detached: c.detached,
	}, time.Now()), (*driverSocket)(c))
	_ = c.nc.SetDeadline(time.Time{})
	_ = c.nc.SetReadDeadline(time.Now().Add(c.s.cfg.OpenTimeout))
	c.movers.Go(func() { c.read(rest) })
	c.movers.Go(c.write)
	if !c.turns.loop() {
		return errPanic
	}
	if reason := c.driver.Ending().Reason; reason != gateway.ByPeer {
		return errors.New(reason)
	}
	return cmp.Or(c.lost, errClientLeft)
}

// hangUp closes the socket, and waits for the goroutines that use it. It never closes the TLS layer, which would first
// write to a peer that may not be reading.
func (c *conn) hangUp() {
	_ = c.socket.Close()
	close(c.output)
	close(c.closed)
	c.movers.Wait()
	if c.outputMemory != nil {
		c.outputMemory.Close()
	}
}

// interrupt ends a connection that is not open yet. Any goroutine may call it.
func (c *conn) interrupt(why error) {
	c.cancel(why)
	_ = c.socket.Close()
}

// retire removes the connection from the table and handles its remaining mail. That may hold the answer to a
// ConnOpen that the connection no longer waits for, and the gateway then ends that connection in the state.
// It may be called more than once.
func (c *conn) retire() {
	c.s.table.Delete(c.local)
	c.mail.close()
	c.mail.take(&c.collected)
	defer c.recoverPanic("retire", nil)
	c.answerActivity(time.Now())
	if c.driver != nil && c.driver.Done() {
		c.driver.Effects(c.collected.Effects, time.Now())
	}
	c.name = c.clientName()
	c.driver = nil // frees its messages while the socket lingers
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
	for _, own := range [...]time.Time{c.probing, c.watchAgain} {
		if !own.IsZero() && own.Before(wake) {
			wake = own
		}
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
	if !d.limited && d.driver.Presettled() {
		d.limited = true
		limitUnsent(d.socket, maxUnsent)
	}
	d.bytesOut += uint64(len(b))
	d.lastWrite = len(b)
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
}

// take passes a chunk from the reader to the driver.
func (c *conn) take(ck chunk, now time.Time) {
	if ck.err != nil {
		c.readEnded = true
		c.socketFailed(ck.err, now)
		return
	}
	c.holding, c.alive = true, true
	c.driver.NoteInput(now)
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
	c.driver.Wrote()
	if err != nil {
		c.socketFailed(err, now)
	}
}

// clientName returns what the client calls itself, or "".
func (c *conn) clientName() string {
	if c.driver == nil {
		return c.name
	}
	return c.driver.ClientName()
}
