package sim

import (
	"cmp"
	"context"
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/gateway"
	"github.com/oncemq/oncemq/internal/protocol"
)

// The time-outs that package server has as well: for the first Open, for a stuck write and for a probe.
const (
	openTimeout  = 10 * time.Second
	writeTimeout = 30 * time.Second
	probeTime    = 3 * time.Second
)

// conn is a client connection at its node. It is the gateway.Socket of the same driver that package server uses.
type conn struct {
	n         *node
	s         *socket
	local     uint64
	handshake protocol.Handshake // nil once it is done
	fe        *gateway.Driver

	unread  []byte // in the socket, not read while input is held
	held    []byte // read and not consumed
	writing bool   // the socket took all it can
	stuckAt time.Duration
	probing time.Duration
	opened  time.Duration
	over    bool

	mail  gateway.Mail
	woken bool   // an event that looks at the mail is planned
	look  func() // lookAtMail
	timer timer
}

// openDoor is a login that admits everybody. A client's user comes from its socket instead.
type openDoor struct{ protocol.Login }

func (openDoor) Methods() protocol.Methods { return protocol.Methods{Anonymous: true} }
func (openDoor) Socket() protocol.Socket   { return protocol.Socket{} }
func (openDoor) Started()                  {}
func (openDoor) Anonymous() error          { return nil }
func (openDoor) Audit(string, error)       {}

func (openDoor) Password(context.Context, protocol.Credentials) error      { return nil }
func (openDoor) Digest(context.Context, string, func([16]byte) bool) error { return nil }

// accept takes a client's socket; false: refused, as the node has no epoch.
func (n *node) accept(s *socket) bool {
	if !n.up || n.epoch == 0 || n.drained {
		return false
	}
	n.lastLocal++
	c := &conn{n: n, s: s, local: n.lastLocal, opened: n.w.now}
	adapter := n.amqp
	if s.protocol != nil {
		adapter = s.protocol(n)
	}
	c.handshake = adapter.Handshake(context.Background(), openDoor{})
	n.conns[c.local] = c
	n.order = append(n.order, c)
	if len(n.order) == 1 {
		n.step.WantLease(true)
	}
	life := n.life
	tick := c.tick
	c.timer.run, c.look = func() { n.run(life, tick) }, c.lookAtMail
	s.up.got = func(b []byte) {
		if n.runs(life) {
			c.take(b)
			return
		}
		n.run(life, func() { c.take(b) })
	}
	s.up.ended = func(bool) { n.run(life, func() { c.lost(command.EndReset) }) }
	s.down.room = func() { n.run(life, func() { c.wrote() }) }
	n.after(openTimeout, func() {
		if !c.over && (c.fe == nil || !c.fe.Greeted()) {
			c.lost(command.EndSilent)
		}
	})
	if s.protocol == nil { // AMQP's codec needs nothing from its handshake
		c.attach()
	}
	return true
}

// attach gives the connection to the gateway. Until then, c.fe is nil.
func (c *conn) attach() {
	c.mail = gateway.Mail{} // the end of an earlier epoch does not concern it
	c.fe = gateway.NewDriver(c.n.fe.Accept(c.handshake.Codec, gateway.Options{
		Peer:    gateway.Peer{Local: c.local, Principal: cmp.Or(c.s.user, gateway.Anonymous)},
		Barrier: c.barrier, Browsed: c.browsed,
	}, c.n.clock()), c)
}

// barrier is called by the log, within an apply step.
func (c *conn) barrier(id uint64, ok bool) {
	c.mail.Barriers = append(c.mail.Barriers, gateway.BarrierResult{ID: id, OK: ok})
	c.wake()
}

// browsed is called by the log, within an apply step.
func (c *conn) browsed(s *command.BrowseSlice) {
	c.mail.Slices = append(c.mail.Slices, s)
	c.wake()
}

// wake plans a look at the mail.
func (c *conn) wake() {
	if c.woken || c.over {
		return
	}
	c.woken = true
	c.n.after(c.n.w.between(0, c.n.w.knobs.wakeup), c.look)
}

func (c *conn) lookAtMail() {
	c.woken = false
	if c.over || c.fe == nil {
		return
	}
	c.collect()
	c.turn()
}

// take reads from the socket.
func (c *conn) take(b []byte) {
	if c.over {
		return
	}
	if c.handshake != nil {
		c.unread = append(c.unread, b...)
		if !c.greet() {
			return
		}
		b, c.unread = c.unread, nil
	}
	if c.fe.Holding() {
		c.unread = append(c.unread, b...)
		return
	}
	c.read(b)
	c.turn()
}

// greet runs the handshake; true once the client has logged in.
func (c *conn) greet() bool {
	for {
		step := c.handshake.Step(context.Background(), c.unread)
		c.unread = c.unread[step.Consumed:]
		c.s.down.write(step.Output)
		switch step.Status {
		case protocol.Continue:
		case protocol.NeedInput:
			return false
		case protocol.Failed:
			c.close()
			return false
		case protocol.LoggedIn:
			if c.fe == nil {
				c.attach()
			}
			c.handshake = nil
			return true
		}
	}
}

func (c *conn) read(b []byte) {
	c.held = append(append(make([]byte, 0, len(c.held)+len(b)), c.held...), b...)
	c.fe.Read(c.held, c.n.clock())
}

// Consumed overwrites the buffer, because the server's reader reuses its own.
func (c *conn) Consumed(n int) {
	old := c.held
	c.held = append([]byte(nil), old[n:]...)
	for i := range old {
		old[i] = 0xdb
	}
	if len(c.unread) > 0 {
		b := c.unread
		c.unread = nil
		c.read(b)
	}
}

// lost says that the socket has ended.
func (c *conn) lost(cause command.EndCause) {
	if c.over {
		return
	}
	if c.fe == nil {
		c.close()
		return
	}
	c.fe.Lost(cause, c.n.clock())
	c.turn()
}

// collect takes the mail.
func (c *conn) collect() {
	m := c.mail
	c.mail = gateway.Mail{}
	c.fe.Collect(&m, c.n.clock())
	if m.Reset(); c.mail.Effects == nil {
		c.mail.Effects = m.Effects
	}
}

// wrote: the socket has room again.
func (c *conn) wrote() {
	if c.over || c.fe == nil {
		return
	}
	c.writing = false
	c.fe.Wrote()
	c.turn()
}

// turn ends what one wake-up began.
func (c *conn) turn() {
	if c.over {
		return
	}
	c.fe.Turn(c.n.clock())
	c.n.plan()
	if c.fe.Done() {
		c.finish()
		return
	}
	c.arm()
}

func (c *conn) Now() time.Time { return c.n.clock() }
func (c *conn) Again()         { c.wake() }

func (c *conn) Write(b []byte) (done bool) {
	c.n.wrote()
	if c.writing = !c.s.down.write(b); c.writing {
		c.stuckAt = c.n.w.now
	}
	return !c.writing
}

// Check starts a probe and ends it [1.5]. The peer's TCP has acknowledged everything when the pipe is empty.
func (c *conn) Check(time.Time) {
	now := c.n.w.now
	if c.fe.TakeProbe() && c.probing == 0 {
		c.probing = now + probeTime
	}
	if c.probing == 0 || now < c.probing {
		return
	}
	c.probing = 0
	if c.writing || c.s.down.bytes > 0 || c.s.down.lost {
		c.fe.Lost(command.EndSilent, c.n.clock())
	}
}

// arm plans the next tick.
func (c *conn) arm() {
	at := c.n.w.now + time.Second
	if wake := c.fe.Wake(); !wake.IsZero() {
		at = c.n.moment(wake)
	}
	if c.probing != 0 {
		at = min(at, c.probing)
	}
	if c.writing {
		at = min(at, c.stuckAt+writeTimeout)
	}
	c.timer.set(c.n.w.kernel, at)
}

func (c *conn) tick() {
	if c.over {
		return
	}
	if c.writing && c.n.w.now >= c.stuckAt+writeTimeout {
		c.fe.Lost(command.EndSilent, c.n.clock())
	} else {
		c.fe.Tick(c.n.clock())
	}
	c.turn()
}

// finish writes the last bytes and closes the socket; what came meanwhile may be the answer to a ConnOpen that was given up.
func (c *conn) finish() {
	c.fe.Finish(func(b []byte) bool { c.s.down.write(b); return true })
	c.close()
	if len(c.mail.Effects) > 0 {
		c.fe.Effects(c.mail.Effects, c.n.clock())
	}
	c.n.kick()
}

// close ends the socket and forgets the connection.
func (c *conn) close() {
	c.over = true
	c.timer.stop()
	c.s.down.end(false)
	n := c.n
	delete(n.conns, c.local)
	for i, other := range n.order {
		if other == c {
			n.order = append(n.order[:i], n.order[i+1:]...)
			break
		}
	}
	if len(n.order) == 0 {
		n.step.WantLease(false)
	}
}
