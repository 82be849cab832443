package sim

import (
	"slices"
	"time"

	"github.com/oncemq/oncemq/internal/protocol"
	"github.com/oncemq/oncemq/internal/protocol/openmq"
	"github.com/oncemq/oncemq/internal/protocol/openmq/frontend"
)

const (
	// openmqSleep is how long Open MQ's client sleeps before it reconnects.
	openmqSleep = 6 * time.Second
	// The client pings after openmqPing of silence, and gives its connection up after openmqSilence.
	openmqPing    = 3 * time.Second
	openmqSilence = 10 * time.Second
)

// openmqConn is the connection of Open MQ's client in HA mode. It logs in, matches replies to requests, and reconnects.
type openmqConn struct {
	dialer
	session *openmqSession
	sleep   time.Duration // before a reconnect

	out     []byte
	request int64
	calls   []openmqCall // written, and not answered
	// waiting were made during a reconnect. As in the real client, they go out afterwards with their old IDs.
	waiting           []openmqCall
	open, recovered   bool // there is a socket; the session has been recreated on it
	heard, pinged     time.Time
	store, connection int64 // from the last HELLO_REPLY
}

// openmqCall is a request. Its then gets the reply, or nil if the connection was lost first.
type openmqCall struct {
	request int64
	packet  []byte
	then    func(reply *openmq.Packet)
}

func (c *openmqConn) adapter(*node) protocol.Protocol {
	return frontend.New(frontend.Config{IdleTimeout: c.w.knobs.idle, Random: func(b []byte) {
		for i := range b {
			b[i] = byte(c.w.rng.Uint32())
		}
	}})
}

// packet returns a request with the next number.
func (c *openmqConn) packet(t openmq.Type) *openmq.Packet {
	c.request++
	return &openmq.Packet{Type: t, Request: c.request}
}

// tell sends a packet that has no reply. During a reconnect it is dropped.
func (c *openmqConn) tell(p *openmq.Packet) {
	if c.open {
		c.out = p.Append(c.out)
	}
}

// call sends a request for the application.
func (c *openmqConn) call(p *openmq.Packet, then func(*openmq.Packet)) {
	p.Flags |= openmq.FlagReplyWanted
	c.submit(openmqCall{p.Request, p.Append(nil), then})
}

func (c *openmqConn) submit(call openmqCall) {
	if !c.recovered {
		c.w.count("Open MQ: a request waits out a reconnect")
		c.waiting = append(c.waiting, call)
		return
	}
	c.out, c.calls = append(c.out, call.packet...), append(c.calls, call)
}

// setUp sends a request of the reconnect. Any error in it costs another round.
func (c *openmqConn) setUp(p *openmq.Packet, then func(*openmq.Packet)) {
	p.Flags |= openmq.FlagReplyWanted
	c.out = p.Append(c.out)
	c.calls = append(c.calls, openmqCall{request: p.Request, then: func(reply *openmq.Packet) {
		if statusOf(reply) == openmq.StatusOK {
			then(reply)
		} else if reply != nil {
			c.w.logf("%s: %v has status %d", c.a.name, reply.Type, statusOf(reply))
			c.hangUp()
		}
	}})
}

// statusOf returns the status of a reply, or 0 if there is none.
func statusOf(reply *openmq.Packet) int32 {
	if reply == nil {
		return 0
	}
	status, _ := reply.Properties.Int("JMQStatus")
	return status
}

func (c *openmqConn) dialed(serial uint32, err error) {
	if serial != c.serial {
		return
	}
	if err != nil {
		c.redial(c.sleep / 2)
		return
	}
	c.open, c.heard = true, c.now()
	hello := c.packet(openmq.Hello)
	hello.Properties.AddInt("JMQProtocolLevel", 500).AddString("JMQVersion", "6.5.0").AddBool("JMQHAClient", true)
	if c.store != 0 {
		hello.Properties.AddLong("JMQStoreSession", c.store).AddLong("JMQConnectionID", c.connection)
	}
	c.setUp(hello, func(reply *openmq.Packet) {
		c.store, _ = reply.Properties.Long("JMQStoreSession")
		c.connection, _ = reply.Properties.Long("JMQConnectionID")
		login := c.packet(openmq.Authenticate)
		login.Body = openmq.AppendCredentials(nil, "guest", "0")
		c.setUp(login, func(*openmq.Packet) { c.session.recreate(c.resume) })
	})
}

// resume ends a reconnect.
func (c *openmqConn) resume() {
	c.w.logf("%s is on n%d", c.a.name, c.at+1)
	c.recovered = true
	for len(c.waiting) > 0 {
		c.submit(shift(&c.waiting))
	}
}

func (c *openmqConn) hangUp() {
	c.a.hangUp(false)
	c.lost(c.serial, nil)
}

func (c *openmqConn) lost(serial uint32, _ error) {
	if serial != c.serial {
		return
	}
	c.w.logf("%s lost n%d", c.a.name, c.at+1)
	calls := c.calls
	c.open = false
	c.recovered = false
	c.out = nil
	c.calls = nil
	c.redial(c.sleep)
	c.session.forget()
	for _, call := range calls {
		call.then(nil)
	}
}

func (c *openmqConn) input(serial uint32, b []byte) (consumed int) {
	for serial == c.serial {
		c.heard = c.now()
		size, err := openmq.PacketSize(b[consumed:], socketBytes)
		if err == nil && (size == 0 || size > len(b)-consumed) {
			return consumed
		}
		var p openmq.Packet
		if err == nil {
			err = p.Parse(b[consumed : consumed+size])
		}
		if err != nil {
			c.w.fail("K14", "%s cannot read a packet: %v", c.a.name, err)
			c.hangUp()
			break
		}
		consumed += size
		c.handle(&p)
	}
	return len(b)
}

func (c *openmqConn) handle(p *openmq.Packet) {
	i := slices.IndexFunc(c.calls, func(call openmqCall) bool { return call.request == p.Request })
	switch {
	case p.Type.IsMessage():
		c.session.delivered(p)
	case p.Type == openmq.Ping:
		c.tell(&openmq.Packet{Type: p.Type.Reply(), Request: p.Request})
	case p.Type == openmq.Goodbye:
		c.hangUp()
	case p.Type == openmq.AuthenticateRequest, p.Type == openmq.ResumeFlow, p.Type == openmq.Ping.Reply():
	case i < 0:
		c.w.fail("K14", "%s got %v, which answers no request", c.a.name, p.Type)
	default:
		then := c.calls[i].then
		c.calls = slices.Delete(c.calls, i, i+1)
		then(p)
	}
}

func (c *openmqConn) output(serial uint32) (out []byte) {
	if serial == c.serial {
		out, c.out = c.out, nil
	}
	return out
}

func (c *openmqConn) deadline() time.Time {
	switch {
	case !c.open:
		return c.dialer.deadline()
	case c.recovered && c.pinged.Before(c.heard):
		return c.heard.Add(openmqPing)
	}
	return c.heard.Add(openmqSilence)
}

func (c *openmqConn) tick() {
	switch silence := c.now().Sub(c.heard); {
	case !c.open:
	case silence >= openmqSilence:
		c.hangUp()
	case silence >= openmqPing && c.recovered && c.pinged.Before(c.heard):
		ping := c.packet(openmq.Ping)
		ping.Flags, c.pinged = openmq.FlagReplyWanted, c.now()
		c.tell(ping)
	}
}
