package host

import (
	"context"
	"math/rand/v2"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/oncemq/oncemq/internal/bridge"
	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state"
	"github.com/oncemq/oncemq/internal/budget"
	"github.com/oncemq/oncemq/internal/client"
	"github.com/oncemq/oncemq/internal/protocol/amqp/engine"
)

// readBytes limits one read, because the budget is asked only afterwards. The input buffer grows to hold a whole frame.
const readBytes = 64 << 10

// worker drives one revision of a bridge. It has a goroutine for the timers, and a reader and a writer for each socket.
type worker struct {
	cfg     bridge.Config
	host    *Host // only its exported fields and wake may be used
	stop    context.CancelFunc
	done    chan struct{} // closed when all its goroutines have ended
	wake    chan struct{} // tells run that the deadline has moved closer
	running sync.WaitGroup

	mu       sync.Mutex // guards the fields below, and the bridge's clients
	bridge   *bridge.Bridge
	sockets  [2]*socket
	armed    time.Time      // when run's timer fires
	binding  []byte         // the TLS channel binding of the latest connection to the other broker
	password command.Secret // read for that connection, so that a secret can change while the bridge runs
}

// socket is one dial of a client, and the resulting connection.
type socket struct {
	client *client.Client
	serial uint32
	cancel context.CancelFunc
	output chan struct{} // tells the writer that there is something to write
	input  chan struct{} // tells a waiting reader that it may go on
}

// newWorker returns a worker, and the function that runs it until it is stopped, ctx ends or its bridge is done.
func newWorker(ctx context.Context, cfg bridge.Config, h *Host) (*worker, func()) {
	w := &worker{host: h, done: make(chan struct{}), wake: make(chan struct{}, 1)}
	cfg.Local, cfg.Seed = "this node", rand.Uint64()
	cfg.Hold = h.Budget.Hold(budget.Bridges, func() { poke(w.wake) })
	cfg.ClusterTime = h.Replica.ClusterTime
	cfg.Mechanisms = func() []engine.SASLMechanism { return mechanisms(&w.cfg.Bridge, w.password, w.binding) }
	w.cfg, w.bridge = cfg, bridge.New(cfg)
	ctx, w.stop = context.WithCancel(ctx)
	return w, func() { w.run(ctx.Done()) }
}

func (w *worker) status() bridge.Status {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.bridge.Status()
}

// observe passes on what the cluster has stored, if the bridge counts its attempts.
func (w *worker) observe(stored *state.BridgeInfo) {
	if stored.Attempts.Run != 0 {
		w.do(func(time.Time) { w.bridge.Observe(stored) })
	}
}

func (w *worker) stopped() bool {
	select {
	case <-w.done:
		return true
	default:
		return false
	}
}

func (w *worker) run(stop <-chan struct{}) {
	defer close(w.done)
	defer w.running.Wait()
	timer := time.NewTimer(0)
	defer timer.Stop()
	for done := false; !done; {
		select {
		case <-stop:
			stop = nil
			w.do(w.bridge.Stop)
		case <-w.wake:
		case <-timer.C:
		}
		w.do(func(time.Time) {})
		w.mu.Lock()
		done, w.armed = w.bridge.Done(), w.bridge.Deadline()
		if !w.armed.IsZero() {
			timer.Reset(time.Until(w.armed))
		}
		w.mu.Unlock()
	}
}

// do calls f with the lock held, lets the bridge work, and wakes the goroutines that have something to do.
func (w *worker) do(f func(now time.Time)) {
	w.mu.Lock()
	defer w.mu.Unlock()
	now := time.Now()
	f(now)
	attempt := w.bridge.Status().Attempt
	w.bridge.Step(now)
	if w.bridge.Status().Attempt != attempt {
		poke(w.host.wake)
	}
	for side := range w.sockets {
		if s := w.syncSocket(bridge.Side(side)); s != nil && s.client.HasOutput() {
			poke(s.output)
		}
	}
	if s := w.sockets[bridge.Source]; s != nil && w.bridge.MayRead() {
		poke(s.input)
	}
	if due := w.bridge.Deadline(); w.bridge.Done() || (!due.IsZero() && (w.armed.IsZero() || due.Before(w.armed))) {
		poke(w.wake)
	}
}

func poke(ch chan struct{}) {
	select {
	case ch <- struct{}{}:
	default:
	}
}

// syncSocket closes a side's socket and dials another if its client asks for that, and returns the current one.
func (w *worker) syncSocket(side bridge.Side) *socket {
	c, old := w.bridge.Client(side), w.sockets[side]
	var serial uint32
	var addr string
	if c != nil {
		serial, addr = c.Socket()
	}
	if old != nil && old.client == c && old.serial == serial {
		return old
	}
	w.sockets[side] = nil
	if old != nil {
		old.cancel()
	}
	if serial != 0 {
		ctx, cancel := context.WithCancel(context.Background())
		s := &socket{client: c, serial: serial, cancel: cancel}
		s.output, s.input = make(chan struct{}, 1), make(chan struct{}, 1)
		w.sockets[side] = s
		w.running.Go(func() { w.connect(ctx, s, side, addr) })
	}
	return w.sockets[side]
}

// connect dials, and then reads until the socket breaks or ctx ends.
func (w *worker) connect(ctx context.Context, s *socket, side bridge.Side, addr string) {
	var conn net.Conn
	var binding []byte
	var password command.Secret
	var err error
	local := w.cfg.End(side).Local()
	if local {
		if conn, err = w.host.DialLocal(); err == nil {
			closeWith(ctx, conn)
		}
	} else if password, err = Password(ctx, &w.cfg.Bridge, w.host.SecretsDir()); err == nil {
		conn, binding, err = dial(ctx, &w.cfg.Bridge, addr)
	}
	w.do(func(now time.Time) {
		if !local && w.sockets[side] == s {
			w.binding = binding
			w.password = password
		}
		s.client.Dialed(s.serial, err, now)
	})
	if err == nil {
		w.running.Go(func() { w.write(ctx, s, conn) })
		w.read(ctx, s, side, conn)
	}
}

func (w *worker) read(ctx context.Context, s *socket, side bridge.Side, conn net.Conn) {
	var buf []byte
	for wanted := true; wanted && (side == bridge.Target || w.awaitMemory(ctx, s)); {
		if len(buf) == 0 && cap(buf) > 4*readBytes {
			buf = nil
		}
		buf = slices.Grow(buf, readBytes)
		n, err := conn.Read(buf[len(buf) : len(buf)+readBytes])
		buf = buf[:len(buf)+n]
		w.do(func(now time.Time) {
			var used int
			used, wanted = s.client.Input(s.serial, buf, now)
			buf = buf[:copy(buf, buf[used:])]
			if w.sockets[bridge.Source] == s {
				w.bridge.NoteBuffered(len(buf))
			}
			if err != nil {
				s.client.Lost(s.serial, err, now)
				wanted = false
			}
		})
	}
}

// awaitMemory waits until the source may be read, and returns false if ctx ends first.
func (w *worker) awaitMemory(ctx context.Context, s *socket) bool {
	for !w.mayRead() {
		select {
		case <-s.input:
		case <-ctx.Done():
			return false
		}
	}
	return true
}

func (w *worker) mayRead() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.bridge.MayRead()
}

func (w *worker) write(ctx context.Context, s *socket, conn net.Conn) {
	var buf []byte
	for {
		select {
		case <-ctx.Done():
			return
		case <-s.output:
		}
		w.do(func(now time.Time) { buf = s.client.TakeOutput(s.serial, buf[:0], now) })
		if len(buf) == 0 {
			continue
		}
		if _, err := conn.Write(buf); err != nil {
			w.do(func(now time.Time) { s.client.Lost(s.serial, err, now) })
			return
		}
	}
}
