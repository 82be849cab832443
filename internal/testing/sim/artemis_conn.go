package sim

import (
	"time"

	"github.com/oncemq/oncemq/internal/protocol"
	wire "github.com/oncemq/oncemq/internal/protocol/core"
	"github.com/oncemq/oncemq/internal/protocol/core/frontend"
)

// The settings that the manual recommends for failover, and the default time-out of a call.
const (
	artemisRetry       = 200 * time.Millisecond
	artemisPing        = time.Second
	artemisTTL         = 5 * time.Second
	artemisCallTimeout = 30 * time.Second
)

// artemisConn is the connection of Artemis's or HornetQ's client, with one session.
//
// As in the real client, a call survives the loss of its socket. It is given up only once the session has been created
// again, and any reply that reaches its channel before that ends it.
type artemisConn struct {
	dialer
	session *artemisSession
	codec   wire.Codec
	// given is the version in the first SessionCreated, which the client repeats.
	given wire.Version
	// cutPercent is the share of calls during which the connection may be cut.
	cutPercent int

	out             []byte
	open, recovered bool // there is a socket; the session has been created on it
	heard, pinged   time.Time
	call            *artemisCall
	// blocked is what the application's thread began to write during a failover. It goes out afterwards.
	blocked []func()
}

// artemisCall is the blocking call of the session's channel.
type artemisCall struct {
	correlation int64
	until       time.Time
	// result is what the waiting thread will find when it wakes. A later one overwrites it.
	result opResult
	waking bool
	then   func(opResult)
}

const artemisChannel = wire.FirstSessionChannel

func (c *artemisConn) adapter(n *node) protocol.Protocol {
	self := protocol.Member{ID: uint64(n.id), Self: true, Up: true}
	return frontend.New(frontend.Config{
		Cluster: protocol.Topology{Members: []protocol.Member{self}}, Now: c.now, Random: c.w.rng.Uint64,
	})
}

func (c *artemisConn) write(channel int64, p wire.Packet) { c.out = c.codec.Append(c.out, channel, p) }

// tell sends a packet of the application's thread, and continues with then.
func (c *artemisConn) tell(p wire.Packet, then func()) {
	if !c.recovered {
		c.w.count("core: a packet waits out a failover")
		c.blocked = append(c.blocked, func() { c.tell(p, then) })
		return
	}
	c.write(artemisChannel, p)
	then()
}

// ask sends a blocking call. then gets done for OK, undone for an exception, and pending if there was no reply.
func (c *artemisConn) ask(p wire.Packet, correlation int64, then func(opResult)) {
	c.tell(p, func() {
		c.call = &artemisCall{correlation: correlation, until: c.now().Add(artemisCallTimeout), then: then}
		if !c.w.windingDown && c.w.chance(c.cutPercent) {
			c.cutDuring(c.call)
		}
	})
}

// cutDuring breaks the connection while a call waits. The random faults seldom hit that moment.
func (c *artemisConn) cutDuring(call *artemisCall) {
	c.a.soon(0, 10*time.Millisecond, func() {
		if c.call != call || !c.recovered {
			return
		}
		if c.a.sock != nil && c.w.chance(50) { // the node does not notice
			c.a.sock.down.vanish()
			c.a.sock = nil
		}
		c.hangUp()
	})
}

// answer wakes the thread that waits for a call. It usually runs at once, and sometimes after a late answer's pause.
func (c *artemisConn) answer(result opResult) {
	call := c.call
	if call == nil {
		return
	}
	call.result = result
	if call.waking {
		return
	}
	call.waking = true
	latest := 100 * time.Microsecond
	if c.w.chance(5) {
		latest = 300 * time.Millisecond
	}
	c.a.soon(0, latest, func() {
		c.call = nil
		call.then(call.result)
	})
}

func (c *artemisConn) dialed(serial uint32, err error) {
	if serial != c.serial {
		return
	}
	if err != nil {
		c.redial(artemisRetry)
		return
	}
	c.open, c.heard, c.pinged = true, c.now(), c.now()
	c.out = []byte(wire.GreetingArtemis)
	if c.codec.Version.HornetQ() {
		c.out = []byte(wire.GreetingHornetQ)
	}
	c.write(wire.ChannelPing, &wire.Ping{TTL: artemisTTL.Milliseconds()})
	c.write(wire.ChannelPing, &wire.SubscribeTopology{Version: c.codec.Version})
	if c.given != 0 && c.w.chance(50) { // the newest release no longer asks
		c.write(wire.ChannelControl, &wire.Reattach{Name: c.a.name})
		return
	}
	c.createSession()
}

func (c *artemisConn) createSession() {
	auto := !c.session.app.transacted
	c.write(wire.ChannelControl, &wire.CreateSession{
		Name: c.a.name, Channel: artemisChannel, Version: max(c.given, c.codec.Version), Short: c.given != 0,
		AutoCommitSends: auto, AutoCommitAcks: auto, ConfirmationWindow: -1,
	})
}

// created ends a failover in the real client's order: restore, give up the waiting call, let other writes continue.
func (c *artemisConn) created(p *wire.SessionCreated) {
	c.w.logf("%s is on n%d", c.a.name, c.at+1)
	first := c.given == 0
	c.recovered = true
	if first {
		c.given = p.Version
	}
	c.session.restore()
	c.answer(pending)
	blocked := c.blocked
	c.blocked = nil
	for _, write := range blocked {
		write()
	}
	if first {
		c.session.app.start(c.session)
	}
}

func (c *artemisConn) hangUp() {
	c.a.hangUp(false)
	c.lost(c.serial, nil)
}

func (c *artemisConn) lost(serial uint32, _ error) {
	if serial == c.serial {
		c.w.logf("%s lost n%d", c.a.name, c.at+1)
		c.open = false
		c.recovered = false
		c.out = nil
		c.redial(c.w.between(time.Millisecond, artemisRetry))
	}
}

func (c *artemisConn) input(serial uint32, b []byte) (consumed int) {
	for serial == c.serial {
		c.heard = c.now()
		f, size, err := wire.ParseFrame(b[consumed:], socketBytes)
		if err == nil && size == 0 {
			return consumed
		}
		var p wire.Packet
		if err == nil {
			p, err = c.codec.Decode(f)
		}
		if err != nil {
			c.w.fail("K14", "%s cannot read a packet: %v", c.a.name, err)
			c.hangUp()
			break
		}
		consumed += size
		c.handle(f.Channel, p, size)
	}
	return len(b)
}

func (c *artemisConn) handle(channel int64, packet wire.Packet, size int) {
	switch p := packet.(type) {
	case *wire.Ping, *wire.Topology:
	case *wire.ReattachReply:
		c.createSession()
	case *wire.SessionCreated:
		c.created(p)
	case *wire.Disconnect:
		c.hangUp()
	case *wire.Receive:
		c.session.delivered(p, size)
	case *wire.OK:
		compares := c.codec.Version >= wire.VersionCommitCorrelation
		if c.call != nil && (!compares || p.Correlation == c.call.correlation) {
			c.answer(done)
			if !c.recovered {
				c.w.count("core: a late answer")
			}
		}
	case *wire.Exception:
		c.w.logf("%s got the exception %d on channel %d: %s", c.a.name, p.Code, channel, p.Text)
		if channel == artemisChannel {
			c.answer(undone)
			return
		}
		// After any other code, the real client would close the connection for good.
		if p.Code != wire.CodeTryLater && p.Code != wire.CodeNotConnected {
			c.w.fail("K14", "%s cannot create its session: %d %s", c.a.name, p.Code, p.Text)
		}
		c.hangUp()
	default:
		c.w.fail("K14", "%s got an unexpected %T", c.a.name, p)
	}
}

func (c *artemisConn) output(serial uint32) (out []byte) {
	if serial == c.serial {
		out, c.out = c.out, nil
	}
	return out
}

func (c *artemisConn) deadline() time.Time {
	next := c.pinged.Add(artemisPing)
	if !c.open {
		next = c.dialer.deadline()
	}
	if c.call != nil && !c.call.waking && (next.IsZero() || c.call.until.Before(next)) {
		return c.call.until
	}
	return next
}

func (c *artemisConn) tick() {
	now := c.now()
	if c.call != nil && !c.call.waking && !now.Before(c.call.until) {
		c.w.count("core: a call times out")
		c.answer(pending)
	}
	switch {
	case !c.open:
	case now.Sub(c.heard) >= artemisTTL:
		c.hangUp()
	case now.Sub(c.pinged) >= artemisPing:
		c.pinged = now
		c.write(wire.ChannelPing, &wire.Ping{TTL: artemisTTL.Milliseconds()})
	}
}
