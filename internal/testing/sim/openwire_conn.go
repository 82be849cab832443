package sim

import (
	"time"

	"github.com/oncemq/oncemq/internal/protocol/openwire"
	"github.com/oncemq/oncemq/internal/testing/wiretest"
)

// The pause between attempts to connect, and the limit on silence with its heartbeat.
const (
	openwireRetry      = 200 * time.Millisecond
	openwireInactivity = 5 * time.Second
	openwireHeartbeat  = time.Second
)

// openwireConn is the connection of ActiveMQ's client with a "failover:" URL, and one session. Calls never time out.
type openwireConn struct {
	dialer
	client  *wiretest.Client
	session *openwireSession
	// cutPercent is the share of calls around which the connection may be cut. tokenPercent is the share of reconnects
	// that use an announced address, which is all of them with randomize=false.
	cutPercent, tokenPercent int

	open          bool // there is a socket
	heard, pinged time.Time
}

func (c *openwireConn) dialed(serial uint32, err error) {
	if serial != c.serial {
		return
	}
	if err != nil {
		c.redial(openwireRetry)
		return
	}
	c.open = true
	c.heard, c.pinged = c.now(), c.now()
	url := ""
	if len(c.client.Announced) > 0 && c.w.chance(c.tokenPercent) {
		url = c.client.Announced[0] // all have the same token
	}
	c.client.Connect(url)
}

// ask makes a blocking call. The application's thread continues a moment after the answer.
func (c *openwireConn) ask(p openwire.Command, then func(error)) {
	c.client.Ask(p, func(_ openwire.Command, err error) {
		c.w.logf("%s: %T %d ends with %v", c.a.name, p, p.Head().CommandID, err)
		c.a.soon(0, 100*time.Microsecond, func() { then(err) })
	})
}

// mayCut sometimes breaks the connection within the given time. The random faults seldom hit a call.
func (c *openwireConn) mayCut(within time.Duration) {
	if c.w.windingDown || !c.w.chance(c.cutPercent) {
		return
	}
	c.a.soon(0, within, func() {
		if !c.open || c.w.windingDown {
			return
		}
		if c.a.sock != nil && c.w.chance(30) { // the node does not notice
			c.a.sock.down.vanish()
			if c.w.chance(50) {
				c.a.sock.up.vanish()
			}
			c.a.sock = nil
		}
		c.hangUp()
	})
}

func (c *openwireConn) hangUp() {
	c.a.hangUp(false)
	c.lost(c.serial, nil)
}

func (c *openwireConn) lost(serial uint32, _ error) {
	if serial == c.serial {
		c.w.logf("%s lost n%d", c.a.name, c.at+1)
		c.open = false
		c.client.Disconnect()
		c.session.interrupted()
		c.redial(c.w.between(time.Millisecond, openwireRetry))
	}
}

func (c *openwireConn) input(serial uint32, b []byte) (consumed int) {
	for serial == c.serial {
		c.heard = c.now()
		greeted := c.client.Connected()
		size, err := c.client.Input(b[consumed:])
		if err != nil {
			c.w.fail("K14", "%s cannot read a command: %v", c.a.name, err)
			c.hangUp()
			break
		}
		if size == 0 {
			return consumed
		}
		consumed += size
		if !greeted && c.client.Connected() {
			c.w.logf("%s is on n%d with the token %q", c.a.name, c.at+1, c.client.Greeting.Host)
			c.mayCut(20 * time.Millisecond) // during the replay
		}
		for len(c.client.Inbox) > 0 {
			c.handle(shift(&c.client.Inbox))
		}
	}
	return len(b)
}

func (c *openwireConn) handle(command openwire.Command) {
	switch p := command.(type) {
	case *openwire.MessageDispatch:
		c.session.buffer = append(c.session.buffer, p)
	case *openwire.ConnectionError: // many applications close their connection for good after one
		c.w.fail("K14", "%s's exception listener got: %v", c.a.name, p.Exception)
	default:
		c.w.fail("K14", "%s got an unexpected %T", c.a.name, p)
	}
}

func (c *openwireConn) output(serial uint32) []byte {
	if serial != c.serial {
		return nil
	}
	return c.client.Output()
}

func (c *openwireConn) deadline() time.Time {
	if !c.open {
		return c.dialer.deadline()
	}
	return c.pinged.Add(openwireHeartbeat)
}

func (c *openwireConn) tick() {
	switch now := c.now(); {
	case !c.open:
	case now.Sub(c.heard) >= openwireInactivity:
		c.hangUp()
	case now.Sub(c.pinged) >= openwireHeartbeat:
		c.pinged = now
		c.client.KeepAlive()
	}
}
