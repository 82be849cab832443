package sim

import (
	"cmp"
	"context"
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/gateway"
	"github.com/oncemq/oncemq/internal/protocol"
)

// The time-outs of package server: for the first Open, for a vanished host and for a probe. A simulated client that
// stops reading stands for such a host.
const (
	openTimeout  = 10 * time.Second
	writeTimeout = 30 * time.Second
	probeTime    = 3 * time.Second
)

// conn is the node's end of a client connection. It implements gateway.Socket for the same driver that package
// server uses.
type conn struct {
	n         *node
	s         *socket
	local     uint64
	handshake protocol.Handshake // nil once it is done
	driver    *gateway.Driver

	unread  []byte // input that waits in the socket while the driver holds reads back
	held    []byte // input that was read but not consumed
	writing bool   // the socket's buffer is full
	stuckAt time.Duration
	probing time.Duration
	opened  time.Duration
	over    bool

	mail   gateway.Mail
	woken  bool   // an event that checks the mail is scheduled
	onWake func() // checkMail, bound once to avoid allocations
	timer  timer
}

// anyLogin is a login that admits every client. A client's user comes from its socket instead.
type anyLogin struct{ protocol.Login }

func (anyLogin) Methods() protocol.Methods { return protocol.Methods{Anonymous: true} }
func (anyLogin) Socket() protocol.Socket   { return protocol.Socket{} }
func (anyLogin) Started()                  {}
func (anyLogin) Anonymous() error          { return nil }
func (anyLogin) Audit(string, error)       {}

func (anyLogin) Password(context.Context, protocol.Credentials) error      { return nil }
func (anyLogin) Digest(context.Context, string, func([16]byte) bool) error { return nil }

// accept accepts a client's socket. It returns false if the node is down, is drained, is a standby or has no
// epoch.
func (n *node) accept(s *socket) bool {
	if !n.up || n.epoch == 0 || n.drained || n.step.Status().Standby {
		return false
	}
	n.lastLocal++
	c := &conn{n: n, s: s, local: n.lastLocal, opened: n.w.now}
	adapter := n.amqp
	if s.protocol != nil {
		adapter = s.protocol(n)
	}
	c.handshake = adapter.Handshake(context.Background(), anyLogin{})
	n.conns[c.local] = c
	n.order = append(n.order, c)
	if len(n.order) == 1 {
		n.step.WantLease(true)
	}
	incarnation := n.incarnation
	tick := c.tick
	c.timer.run, c.onWake = func() { n.run(incarnation, tick) }, c.checkMail
	s.up.got = func(b []byte) {
		if n.runs(incarnation) {
			c.take(b)
			return
		}
		n.run(incarnation, func() { c.take(b) })
	}
	s.up.ended = func(bool) { n.run(incarnation, func() { c.lost(command.EndReset) }) }
	s.down.writable = func() { n.run(incarnation, func() { c.wrote() }) }
	n.after(openTimeout, func() {
		if !c.over && (c.driver == nil || !c.driver.Greeted()) {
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
	c.mail = gateway.Mail{} // the end of an earlier epoch does not affect this connection
	peer := gateway.Peer{Local: c.local, Principal: cmp.Or(c.s.user, gateway.Anonymous)}
	if _, ok := c.handshake.(*openwireHost); ok { // the state keeps ledgers only for this protocol
		peer.Protocol = command.ProtocolOpenWire
	}
	c.driver = gateway.NewDriver(c.n.gateway.Accept(c.handshake.Codec, gateway.Options{
		Peer: peer, Barrier: c.barrier, Browsed: c.browsed,
	}, c.n.clock()), c)
}

// barrier queues the result of a read barrier. The replica calls it during an apply step.
func (c *conn) barrier(id uint64, ok bool) {
	c.mail.Barriers = append(c.mail.Barriers, gateway.BarrierResult{ID: id, OK: ok})
	c.wake()
}

// browsed queues a browser's next messages. The replica calls it during an apply step.
func (c *conn) browsed(s *command.BrowseSlice) {
	c.mail.Slices = append(c.mail.Slices, s)
	c.wake()
}

// wake schedules a check of the mail.
func (c *conn) wake() {
	if c.woken || c.over {
		return
	}
	c.woken = true
	c.n.after(c.n.w.between(0, c.n.w.knobs.wakeup), c.onWake)
}

func (c *conn) checkMail() {
	c.woken = false
	if c.over || c.driver == nil {
		return
	}
	c.collect()
	c.turn()
}

// take handles bytes that arrive on the socket.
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
	if c.driver.Holding() {
		c.unread = append(c.unread, b...)
		return
	}
	c.read(b)
	c.turn()
}

// greet runs the handshake, and reports whether the client has logged in.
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
			if c.driver == nil {
				c.attach()
			}
			c.handshake = nil
			return true
		}
	}
}

func (c *conn) read(b []byte) {
	c.held = append(append(make([]byte, 0, len(c.held)+len(b)), c.held...), b...)
	c.driver.Read(c.held, c.n.clock())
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

// lost handles the end of the socket.
func (c *conn) lost(cause command.EndCause) {
	if c.over {
		return
	}
	if c.driver == nil {
		c.close()
		return
	}
	if cause == command.EndReset && c.s.resetSeen != nil {
		c.s.resetSeen()
	}
	c.driver.Lost(cause, c.n.clock())
	c.turn()
}

// collect passes the mail to the driver.
func (c *conn) collect() {
	m := c.mail
	c.mail = gateway.Mail{}
	c.driver.Collect(&m, c.n.clock())
	m.Reset()
	if c.mail.Effects == nil {
		c.mail.Effects = m.Effects
	}
}

// wrote handles the socket becoming writable again.
func (c *conn) wrote() {
	if c.over || c.driver == nil {
		return
	}
	c.writing = false
	c.driver.Wrote()
	c.turn()
}

// turn lets the driver flush its work after any event, and then closes the connection or sets its timer.
func (c *conn) turn() {
	if c.over {
		return
	}
	c.driver.Turn(c.n.clock())
	c.n.plan()
	if c.driver.Done() {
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

// Check starts a probe of the client, and judges it after probeTime [1.5]. An empty pipe means that the
// client's TCP has acknowledged everything.
func (c *conn) Check(time.Time) {
	now := c.n.w.now
	if c.driver.TakeProbe() && c.probing == 0 {
		c.probing = now + probeTime
	}
	if c.probing == 0 || now < c.probing {
		return
	}
	c.probing = 0
	if c.writing || c.s.down.bytes > 0 || c.s.down.lost {
		c.driver.Lost(command.EndSilent, c.n.clock())
	}
}

// arm schedules the next tick.
func (c *conn) arm() {
	at := c.n.w.now + time.Second
	if wake := c.driver.Wake(); !wake.IsZero() {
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
		c.driver.Lost(command.EndSilent, c.n.clock())
	} else {
		c.driver.Tick(c.n.clock())
	}
	c.turn()
}

// finish writes the last bytes and closes the socket. The driver still gets the remaining effects, because one
// may answer a ConnOpen that was abandoned.
func (c *conn) finish() {
	if last := c.driver.Finish(); len(last) > 0 {
		c.s.down.write(last)
	}
	c.close()
	if len(c.mail.Effects) > 0 {
		c.driver.Effects(c.mail.Effects, c.n.clock())
	}
	c.n.kick()
}

// close closes the socket and removes the connection from its node.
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
