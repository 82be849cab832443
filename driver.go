package oncemq

import (
	"context"
	"crypto/tls"
	"net"
	"runtime"
	"sync"
	"time"

	"github.com/oncemq/oncemq/internal/client"
	"github.com/oncemq/oncemq/internal/client/outlive"
	"github.com/oncemq/oncemq/internal/security/auth"
	"github.com/oncemq/oncemq/internal/security/certs"
	"github.com/oncemq/oncemq/internal/transport/tlsconn"
	"github.com/oncemq/oncemq/internal/transport/websocket"
)

// driver connects the state machine of package client to the network. It runs one goroutine for dials and
// timers, a reader and a writer for the socket, and one goroutine that delivers events. Any code that calls the
// state machine must hold mu, and must call dispatch before it unlocks.
type driver struct {
	cfg    Config
	web    bool                        // over WebSocket
	tls    func() (*tls.Config, error) // returns the TLS configuration for a dial; nil for plaintext
	login  *tokenLogin                 // nil without Config.Token
	wake   chan struct{}               // wakes run; capacity 1
	done   chan struct{}               // closed when run has ended
	wg     sync.WaitGroup
	notify chan struct{} // wakes the event goroutine; capacity 1

	mu      sync.Mutex // guards the fields below, and every object of package client
	machine *client.Client
	sock    *socket
	serial  uint32 // the serial of sock
	// binding is the TLS channel binding of the latest connection, for SCRAM.
	binding []byte
	token   auth.Password // the access token of the latest connection
	armed   time.Time     // the deadline that run's timer is set to
	queue   []Event
	up      *waiter // finished at the first connection, or when the client shuts down
	upDone  bool    // up has been finished

	losses lossLog // used only by the event goroutine
}

// socket is one dial and the resulting connection.
type socket struct {
	serial uint32
	cancel context.CancelFunc
	conn   net.Conn // nil while dialling; guarded by driver.mu
	kick   chan struct{}
}

// waiter lets a goroutine wait for the end of an operation.
type waiter struct{ ch chan struct{} }

func newWaiter() *waiter { return &waiter{ch: make(chan struct{})} }

func (w *waiter) finished() { close(w.ch) }

// waiterFor returns the waiter of op, and creates it if necessary. Called with the driver's mu held.
func waiterFor(op *client.Op) *waiter {
	w, ok := op.Data.(*waiter)
	if !ok {
		w = newWaiter()
		if op.Done() {
			w.finished()
		} else {
			op.Data = w
		}
	}
	return w
}

// completion is the type of an Op's Data. The driver calls it when the Op ends.
type completion interface{ finished() }

// dispatch handles the state machine's pending events, and wakes the goroutines that have new work. Called with
// mu held.
func (d *driver) dispatch() {
	for ev, ok := d.machine.Next(); ok; ev, ok = d.machine.Next() {
		switch ev.Kind {
		case client.Finished:
			if w, ok := ev.Op.Data.(completion); ok {
				w.finished()
			}
		case client.Queued:
			if r, ok := ev.Op.Data.(*Receipt); ok {
				r.markQueued()
			}
		case client.Available:
			if r, ok := ev.Receiver.Data.(*Receiver); ok {
				r.available()
			}
		default:
			d.queueEvent(ev)
		}
	}
	if d.sock != nil && d.sock.conn != nil && d.machine.HasOutput() {
		poke(d.sock.kick)
	}
	serial, _ := d.machine.Socket()
	at := d.machine.Deadline()
	dueSooner := !at.IsZero() && (d.armed.IsZero() || at.Before(d.armed))
	if serial != d.serial || d.machine.IsClosed() || dueSooner {
		poke(d.wake)
	}
}

func poke(ch chan struct{}) {
	select {
	case ch <- struct{}{}:
	default:
	}
}

// run opens the sockets that the state machine asks for and calls its Tick, until the client shuts down.
func (d *driver) run() {
	defer d.wg.Done()
	defer close(d.done)
	timer := time.NewTimer(time.Hour)
	defer timer.Stop()
	for {
		d.mu.Lock()
		now := time.Now()
		if at := d.machine.Deadline(); !at.IsZero() && !now.Before(at) {
			d.machine.Tick(now)
			d.dispatch()
		}
		d.syncSocket()
		closed := d.machine.IsClosed()
		d.armed = d.machine.Deadline()
		wait := time.Hour
		if !d.armed.IsZero() {
			wait = max(time.Until(d.armed), 0)
		}
		d.mu.Unlock()
		if closed {
			return
		}
		timer.Reset(wait)
		select {
		case <-d.wake:
		case <-timer.C:
		}
	}
}

// syncSocket closes the current socket and dials a new one if the state machine asks for that. Called with mu
// held.
func (d *driver) syncSocket() {
	serial, addr := d.machine.Socket()
	if serial == d.serial {
		return
	}
	if d.sock != nil {
		d.sock.cancel()
		if d.sock.conn != nil {
			hangUp(d.sock.conn)
		}
		d.sock = nil
	}
	d.serial = serial
	if serial == 0 {
		return
	}
	ctx, cancel := context.WithCancel(context.Background())
	d.sock = &socket{serial: serial, cancel: cancel, kick: make(chan struct{}, 1)}
	d.wg.Add(1)
	go d.connect(ctx, d.sock, addr)
}

// hangUp closes a socket at once. Closing a TLS connection normally writes to the peer first, which blocks if
// the peer is not reading.
func hangUp(c net.Conn) {
	if w, ok := c.(*websocket.Conn); ok {
		c = w.Conn
	}
	if t, ok := c.(*tlsconn.Conn); ok {
		c = t.NetConn()
	}
	_ = c.Close()
}

// connect dials, and then reads until the socket breaks or is no longer wanted.
func (d *driver) connect(ctx context.Context, s *socket, addr string) {
	defer d.wg.Done()
	defer s.cancel()
	var conn net.Conn
	token, err := d.login.get(ctx)
	if err == nil {
		conn, err = d.dial(ctx, addr)
	}
	d.mu.Lock()
	if d.sock != s {
		d.mu.Unlock()
		if conn != nil {
			_ = conn.Close()
		}
		return
	}
	d.binding, d.token = nil, token
	if err == nil {
		d.binding = binding(conn)
	}
	d.machine.Dialed(s.serial, err, time.Now())
	if err == nil {
		s.conn = conn
		d.wg.Add(1)
		go d.write(ctx, s)
		if d.login != nil {
			d.wg.Go(func() { d.keepRenewed(ctx, addr, token) })
		}
		poke(s.kick)
	}
	d.dispatch()
	d.mu.Unlock()
	if err == nil {
		d.read(s)
		_ = conn.Close()
	}
}

// binding returns the TLS channel binding of conn, or nil if it has no TLS.
func binding(conn net.Conn) []byte {
	if w, ok := conn.(*websocket.Conn); ok {
		conn = w.Conn
	}
	if secure, ok := conn.(*tlsconn.Conn); ok {
		return certs.Binding(secure.ConnectionState())
	}
	return nil
}

// dial opens the socket, with TLS and WebSocket as the URL's scheme requires.
func (d *driver) dial(ctx context.Context, addr string) (net.Conn, error) {
	if d.tls != nil {
		if err := handshakes.begin(ctx, addr, d.cfg.Failover.ConnectTimeout); err != nil {
			return nil, err
		}
		defer handshakes.end(addr)
	}
	ctx, cancel := context.WithTimeout(ctx, d.cfg.Failover.ConnectTimeout)
	defer cancel()
	conn, err := d.dialSocket(ctx, addr)
	if err != nil || !d.web {
		return conn, err
	}
	return dialWeb(ctx, conn, addr)
}

// dialWeb performs the WebSocket handshake. On error it returns a nil interface, not a nil *websocket.Conn.
func dialWeb(ctx context.Context, conn net.Conn, addr string) (net.Conn, error) {
	w, err := websocket.Connect(ctx, conn, addr, "/")
	if err != nil {
		return nil, err
	}
	return w, nil
}

func (d *driver) dialSocket(ctx context.Context, addr string) (net.Conn, error) {
	conn, err := d.cfg.DialContext(ctx, "tcp", addr)
	if err != nil || d.tls == nil {
		return conn, err
	}
	tc, err := d.tls()
	if err != nil {
		_ = conn.Close()
		return nil, err
	}
	if tc.ServerName == "" {
		tc.ServerName, _, _ = net.SplitHostPort(addr)
	}
	secure := tlsconn.Client(conn, tc)
	if err := secure.HandshakeContext(ctx); err != nil {
		_ = conn.Close()
		return nil, tlsconn.Explain(err)
	}
	return secure, nil
}

// A connection's input buffer starts at readStart bytes, so that a short-lived connection is cheap. It grows to
// readBusy if reads fill it, and further only to hold a whole frame.
const (
	readStart = 4 << 10
	readBusy  = 64 << 10
)

func (d *driver) read(s *socket) {
	buf := make([]byte, readStart)
	have, filled := 0, false
	for {
		if have == len(buf) || (filled && len(buf) < readBusy) {
			buf = append(buf, make([]byte, len(buf))...)
		}
		n, err := s.conn.Read(buf[have:])
		have += n
		filled = have == len(buf)
		d.mu.Lock()
		wanted := true
		if n > 0 {
			var used int
			used, wanted = d.machine.Input(s.serial, buf[:have], time.Now())
			have = copy(buf, buf[used:have])
		}
		if err != nil && wanted {
			d.machine.Lost(s.serial, err, time.Now())
			wanted = false
		}
		d.dispatch()
		d.mu.Unlock()
		if !wanted {
			return
		}
	}
}

// write writes the pending output in batches, until the socket is no longer wanted.
func (d *driver) write(ctx context.Context, s *socket) {
	defer d.wg.Done()
	var buf []byte
	for {
		select {
		case <-ctx.Done():
			return
		case <-s.kick:
		}
		for {
			runtime.Gosched() // let other goroutines add their output to this write
			d.mu.Lock()
			buf = d.machine.TakeOutput(s.serial, buf[:0], time.Now())
			d.dispatch()
			d.mu.Unlock()
			if len(buf) == 0 {
				break
			}
			if _, err := s.conn.Write(buf); err != nil {
				d.mu.Lock()
				d.machine.Lost(s.serial, err, time.Now())
				d.dispatch()
				d.mu.Unlock()
				return
			}
		}
	}
}

// wait waits until w is finished or ctx ends.
func (d *driver) wait(ctx context.Context, w *waiter) error {
	select {
	case <-w.ch:
		return nil
	case <-ctx.Done():
		select {
		case <-w.ch:
			return nil
		default:
			return ctx.Err()
		}
	}
}

// cleanupTimeout is how long a call may go on cleaning up after its context has ended.
const cleanupTimeout = 250 * time.Millisecond

// join waits for the goroutines of a client that has shut down. It gives up soon after ctx ends, because they
// may be stuck in the application's OnEvent, Logger or DialContext.
func (d *driver) join(ctx context.Context) {
	ctx, cancel := outlive.Context(ctx, cleanupTimeout)
	defer cancel()
	go func() {
		d.wg.Wait()
		cancel()
	}()
	<-ctx.Done()
}

// callTimeout limits calls whose context has no deadline (limits.md).
const callTimeout = 30 * time.Second

func withCallTimeout(ctx context.Context) (context.Context, context.CancelFunc) {
	if _, ok := ctx.Deadline(); ok {
		return ctx, func() {}
	}
	return context.WithTimeout(ctx, callTimeout)
}
