package sim

import (
	"encoding/binary"
	"errors"
	"fmt"
	"time"

	"github.com/oncemq/oncemq/internal/client"
	"github.com/oncemq/oncemq/internal/protocol"
)

var (
	errRefused = errors.New("connection refused")
	errReset   = errors.New("connection reset")
	errTimeout = errors.New("dial timed out")
)

// clientMachine is the protocol state machine of a simulated client. It does no I/O; its agent moves the bytes.
type clientMachine interface {
	// socket returns the connection that the client wants: its serial number, or 0 for none, and the node's
	// address.
	socket() (serial uint32, addr string)
	dialed(serial uint32, err error)
	input(serial uint32, b []byte) (consumed int)
	output(serial uint32) []byte
	lost(serial uint32, err error)
	events() bool // handles pending events, and reports whether there were any
	deadline() time.Time
	tick()
}

// agent is a client process. It connects a clientMachine to the simulated network and clock.
type agent struct {
	w      *workload
	name   string
	user   string // the authenticated user, or "" for an anonymous client
	m      clientMachine
	serial uint32
	sock   *socket
	in     []byte // input that the machine has not consumed
	stuck  bool
	paused bool
	wentOn time.Duration // when the last pause ended
	away   bool          // it has lost its connection and has no new one, so its buffered deliveries may be stale
	queue  []func()      // work that waits for the end of a pause
	dead   bool
	timer  timer
	busy   bool            // pump is running
	resets []time.Duration // when a running node saw one of its sockets end

	// protocol returns the adapter that a node serves this client with. If it is nil, the client speaks AMQP.
	protocol func(*node) protocol.Protocol
}

// address returns the client address of a node.
func address(id int) string { return fmt.Sprintf("n%d:5672", id) }

// clock returns the client's current time.
func (a *agent) clock() time.Time { return began.Add(a.w.now) }

// pump handles the machine's events and writes its output until it has nothing left to do. Then it sets the
// timer.
func (a *agent) pump() {
	if a.busy || a.dead || a.paused {
		return
	}
	a.busy = true
	for moved := true; moved && !a.dead; {
		moved = a.m.events()
		if serial, addr := a.m.socket(); serial != a.serial {
			a.hangUp(true)
			a.serial = serial
			if serial != 0 {
				a.dial(serial, addr)
			}
			moved = true
		}
		if a.sock == nil || a.stuck {
			continue
		}
		if out := a.m.output(a.serial); len(out) > 0 {
			moved = true
			a.stuck = !a.sock.up.write(out)
		}
	}
	a.busy = false
	if a.dead {
		return
	}
	if at := a.m.deadline(); !at.IsZero() {
		if a.timer.run == nil {
			a.timer.run = a.tick
		}
		a.timer.set(a.w.kernel, at.Sub(began))
	}
}

func (a *agent) tick() {
	if a.dead || a.paused {
		return
	}
	a.m.tick()
	a.pump()
}

// dial connects to a node after a random delay.
func (a *agent) dial(serial uint32, addr string) {
	var id int
	_, _ = fmt.Sscanf(addr, "n%d:", &id)
	n := a.w.cluster.nodeAt(id)
	delay := a.w.between(100*time.Microsecond, time.Millisecond)
	if n != nil && (n.poweredOff || a.w.cluster.cutOff[n.id]) {
		delay = time.Second
	}
	a.w.after(delay, func() {
		if a.dead || a.serial != serial {
			return
		}
		switch {
		case n == nil:
			a.m.dialed(serial, errRefused)
		case n.poweredOff || a.w.cluster.cutOff[n.id]:
			a.m.dialed(serial, errTimeout)
		case !n.up || n.epoch == 0 && !n.paused:
			a.m.dialed(serial, errRefused)
		default:
			a.open(n, serial)
			a.m.dialed(serial, nil)
		}
		a.pump()
	})
}

// open creates the socket and hands it to the node.
func (a *agent) open(n *node, serial uint32) {
	s := a.w.cluster.connect(fmt.Sprintf("%s-n%d", a.name, n.id))
	s.node = n
	s.user = a.user
	s.protocol = a.protocol
	s.resetSeen = func() { a.resets = append(a.resets, a.w.now) }
	a.sock = s
	a.in = nil
	a.stuck = false
	s.down.got = func(b []byte) { a.got(s, serial, b) }
	s.down.ended = func(bool) {
		if a.sock != s || a.dead {
			return
		}
		a.run(func() {
			if a.sock == s {
				a.sock = nil
				s.up.end(false)
				a.m.lost(serial, errReset)
				a.pump()
			}
		})
	}
	s.up.writable = func() {
		if a.sock == s && a.stuck {
			a.stuck = false
			a.pump()
		}
	}
	incarnation := n.incarnation
	s.up.got = func([]byte) {}
	s.up.ended = func(bool) {}
	if n.paused { // the kernel of a frozen process still accepts the connection and buffers its input
		var early [][]byte
		n.backlog = append(n.backlog, s)
		s.up.got = func(b []byte) { early = append(early, b) }
		n.queue = append(n.queue, func() {
			n.backlog = n.backlog[1:] // connections are accepted in the order of their arrival
			if !n.accept(s) {
				s.down.end(true)
				return
			}
			for _, b := range early {
				s.up.got(b)
			}
		})
		return
	}
	if n.incarnation != incarnation || !n.accept(s) {
		s.down.end(true)
	}
}

// run calls f now, or at the end of the client's pause. It does nothing if the client is dead.
func (a *agent) run(f func()) {
	switch {
	case a.dead:
	case a.paused:
		a.queue = append(a.queue, f)
	default:
		f()
	}
}

// pause freezes the process for d.
func (a *agent) pause(d time.Duration) {
	if a.dead || a.paused {
		return
	}
	a.w.logf("%s stands still", a.name)
	a.paused = true
	a.w.after(d, func() {
		a.paused, a.wentOn = false, a.w.now
		queue := a.queue
		a.queue = nil
		for _, f := range queue {
			a.run(f)
		}
		if !a.dead {
			a.tick()
		}
	})
}

func (a *agent) got(s *socket, serial uint32, b []byte) {
	switch {
	case a.dead:
	case a.paused:
		a.run(func() { a.got(s, serial, b) })
	case a.sock == s:
		if len(a.in) > 0 {
			b = append(a.in, b...)
		}
		n := a.m.input(serial, b)
		a.in = append([]byte(nil), b[n:]...)
		a.pump()
	}
}

// hangUp closes the socket.
func (a *agent) hangUp(orderly bool) {
	if a.sock == nil {
		return
	}
	a.sock.up.end(!orderly)
	a.sock = nil
}

// die kills the client process. Its node sees a reset or, if silent is set, nothing at all.
func (a *agent) die(silent bool) {
	if a.dead {
		return
	}
	a.w.logf("%s dies", a.name)
	a.w.count("client died")
	a.dead = true
	a.timer.stop()
	if a.sock == nil {
		return
	}
	if silent {
		a.sock.up.vanish()
		a.sock.down.vanish()
		return
	}
	a.hangUp(false)
}

// goMachine adapts the Go client's state machine to clientMachine.
type goMachine struct {
	a *agent
	c *client.Client
	// available has the function to call when a receiver gets a delivery.
	available map[*client.Receiver]func()
	// arrivals has the arrival times of each receiver's buffered deliveries, oldest first.
	arrivals map[*client.Receiver][]time.Duration
	gone     func(err error) // called when the client has closed
	breaks   int             // the number of connections that it has lost
	broke    time.Duration   // when it lost the last one
	returned time.Duration   // when it last reconnected after more than resetGrace
	spare    []byte          // the buffer of its last output, for reuse
}

// newGoMachine starts a Go client that knows all nodes.
func (w *workload) newGoMachine(name string) (*agent, *goMachine) {
	addrs := []string{}
	at := w.rng.IntN(w.cluster.knownNodes())
	if w.firstNode > 0 {
		at = w.firstNode - 1
	}
	for i := range w.cluster.knownNodes() {
		addrs = append(addrs, address((at+i)%w.cluster.knownNodes()+1))
	}
	return w.newGoMachineAt(name, addrs)
}

// newGoMachineAt starts a Go client that knows only the given addresses.
func (w *workload) newGoMachineAt(name string, addrs []string) (*agent, *goMachine) {
	a := &agent{w: w, name: name}
	k := &goMachine{a: a, available: map[*client.Receiver]func(){}, arrivals: map[*client.Receiver][]time.Duration{}}
	a.m = k
	var nonce [16]byte
	binary.BigEndian.PutUint64(nonce[:], w.rng.Uint64())
	w.agents = append(w.agents, a)
	k.c = client.New(client.Config{Addrs: addrs, ContainerID: name, Nonce: nonce, Seed: w.rng.Uint64(), Version: "sim"}, a.clock())
	w.after(0, a.pump)
	return a, k
}

func (k *goMachine) socket() (uint32, string)        { return k.c.Socket() }
func (k *goMachine) dialed(serial uint32, err error) { k.c.Dialed(serial, err, k.a.clock()) }
func (k *goMachine) lost(serial uint32, err error)   { k.c.Lost(serial, err, k.a.clock()) }
func (k *goMachine) deadline() time.Time             { return k.c.Deadline() }
func (k *goMachine) tick()                           { k.c.Tick(k.a.clock()) }

func (k *goMachine) output(serial uint32) []byte {
	k.spare = k.c.TakeOutput(serial, k.spare[:0], k.a.clock())
	return k.spare
}

func (k *goMachine) input(serial uint32, b []byte) int {
	n, _ := k.c.Input(serial, b, k.a.clock())
	return n
}

func (k *goMachine) events() (moved bool) {
	for ev, ok := k.c.Next(); ok; ev, ok = k.c.Next() {
		moved = true
		switch ev.Kind {
		case client.Finished:
			if f, ok := ev.Op.Data.(func()); ok {
				f()
			}
		case client.Available:
			k.arrivals[ev.Receiver] = append(k.arrivals[ev.Receiver], k.a.w.now)
			if f := k.available[ev.Receiver]; f != nil {
				f()
			}
		case client.Connected:
			if k.a.away && k.a.w.now-k.broke > resetGrace {
				k.returned = k.a.w.now
			}
			k.a.away = false
			k.a.w.logf("%s is on %s", k.a.name, ev.Addr)
			if ev.Failover {
				k.a.w.count("client failover")
			}
		case client.Disconnected:
			k.breaks, k.broke = k.breaks+1, k.a.w.now
			k.a.away = true
			k.a.w.logf("%s lost %s: %v", k.a.name, ev.Addr, ev.Err)
			if errors.Is(ev.Err, client.ErrSilent) {
				k.a.w.count("client left a silent node")
			}
		case client.Closed:
			k.a.w.logf("%s is closed: %v", k.a.name, ev.Err)
			if k.gone != nil {
				k.gone(ev.Err)
			}
		default: // dial events
		}
	}
	return moved
}

// take returns the receiver's next delivery, or nil, and the earliest time at which it can have arrived. The
// time is a lower bound because a buffered delivery that is revoked leaves its arrival time to the next one.
func (k *goMachine) take(r *client.Receiver) (d *client.Delivery, arrived time.Duration) {
	if d = r.Take(); d == nil {
		delete(k.arrivals, r)
		return nil, 0
	}
	if moments := k.arrivals[r]; len(moments) > 0 {
		arrived, k.arrivals[r] = moments[0], moments[1:]
	}
	return d, arrived
}

// then calls f when op completes, or at once if it already has.
func (k *goMachine) then(op *client.Op, f func()) {
	if op.Done() {
		f()
		return
	}
	op.Data = f
}

// soon runs f in this client after a random delay between from and to.
func (a *agent) soon(from, to time.Duration, f func()) {
	a.w.after(a.w.between(from, to), func() {
		a.run(func() {
			f()
			a.pump()
		})
	})
}
