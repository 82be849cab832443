package client

import (
	"errors"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/protocol/amqp"
	"github.com/oncemq/oncemq/internal/protocol/amqp/engine"
)

// sendOpen sends the Open frame after the SASL exchange. The desired capability turns on OncemQ's extensions.
// The broker then ignores anything more from this client's earlier connections (see [1.4] in
// internal/rules.md), lets it resume sessions, and sends heartbeats while a reply is due.
func (c *Client) sendOpen() error {
	o := *amqp.NewOpen(c.cfg.ContainerID)
	o.Hostname = c.cfg.Hostname
	o.DesiredCapabilities = []message.Symbol{amqp.CapOncemqClient}
	nonce := message.Pair{Key: amqp.PropNonce, Value: message.UUID(c.cfg.Nonce)}
	if c.cfg.Bridge { // RabbitMQ closes a connection that has a UUID among its properties
		nonce = message.Pair{Key: amqp.PropBridge, Value: c.cfg.Nonce[:]}
		o.DesiredCapabilities = append(o.DesiredCapabilities, amqp.CapSoleConnection)
	}
	o.Properties = message.Map{
		{Key: amqp.PropProduct, Value: "oncemq"},
		{Key: amqp.PropPlatform, Value: "Go"},
		nonce,
		{Key: amqp.PropAttempt, Value: c.serial},
	}
	if !c.cfg.Bridge {
		o.Properties = append(o.Properties, message.Pair{Key: amqp.PropTagFlags, Value: true})
	}
	if c.cfg.Name != "" {
		o.Properties = append(o.Properties, message.Pair{Key: amqp.PropName, Value: c.cfg.Name})
	}
	if c.cfg.Version != "" {
		o.Properties = append(o.Properties, message.Pair{Key: amqp.PropVersion, Value: c.cfg.Version})
	}
	return c.conn.Open(o)
}

// onOpen handles the node's Open frame, and begins or resumes all sessions. If the frame announces that the
// connection is refused, onOpen does nothing, because a Close with the reason follows.
func (c *Client) onOpen(o *amqp.Open, now time.Time) {
	if _, failed := o.Properties.Lookup(string(amqp.PropConnectionEstablishmentFail)); failed {
		return
	}
	if err := c.checkVersion(o); err != nil {
		if c.everConnected { // the other nodes may do
			c.dropConnection(err, now)
		} else {
			c.fail(err)
		}
		return
	}
	c.phase, c.openedAt = phaseOpen, now
	c.emit(Event{Kind: Connected, Addr: c.addrs[c.addrIndex], Failover: c.everConnected})
	c.everConnected = true
	c.learnAddresses(o)
	c.txLimits.Idle, _ = durationProperty(o.Properties, amqp.PropTxIdleTimeout)
	c.txLimits.Total, _ = durationProperty(o.Properties, amqp.PropTxTimeout)
	cluster, _ := o.Properties.Lookup(string(amqp.PropCluster))
	c.cluster, _ = cluster.(int64)
	if c.closing {
		c.sendClose(now)
		return
	}
	for _, s := range c.sessions {
		s.begin()
	}
}

// oldRelease matches the versions before v0.9.0. A build from source has "devel" or v0.0.0, whatever its age.
var oldRelease = regexp.MustCompile(`^v0\.[1-8]\.`)

// checkVersion refuses a node of a release that is too old. A bridge takes any broker.
func (c *Client) checkVersion(o *amqp.Open) error {
	product, _ := o.Properties.Lookup(string(amqp.PropProduct))
	v, _ := o.Properties.Lookup(string(amqp.PropVersion))
	if version, _ := v.(string); !c.cfg.Bridge && product == amqp.Product && oldRelease.MatchString(version) {
		why := c.addrs[c.addrIndex] + " runs OncemQ " + version + ": upgrade the nodes to v0.9.0 or later"
		return &amqp.Error{Condition: amqp.ErrCondNotImplemented, Description: why}
	}
	return nil
}

// learnAddresses adds the addresses that the node advertises to the client's list, up to a total of 64.
func (c *Client) learnAddresses(o *amqp.Open) {
	if c.cfg.IgnoreServerList {
		return
	}
	v, _ := o.Properties.Lookup(string(amqp.PropFailoverServerList))
	list, _ := v.(message.List)
	changed := false
	for _, item := range list {
		m, _ := item.(message.Map)
		h, _ := m.Lookup(string(amqp.InfoNetworkHost))
		p, _ := m.Lookup(string(amqp.InfoPort))
		host, _ := h.(string)
		port, ok := portOf(p)
		if host == "" || !ok || len(c.addrs) >= 64 {
			continue
		}
		if strings.Contains(host, ":") {
			host = "[" + host + "]" // IPv6
		}
		addr := host + ":" + strconv.Itoa(port)
		if !slices.Contains(c.addrs, addr) {
			c.addrs = append(c.addrs[:len(c.addrs):len(c.addrs)], addr)
			changed = true
		}
	}
	if changed {
		c.emit(Event{Kind: AddressesChanged, Addrs: append([]string(nil), c.addrs...)})
	}
}

func portOf(v any) (int, bool) {
	var n uint64
	switch x := v.(type) {
	case uint16:
		n = uint64(x)
	case uint32:
		n = uint64(x)
	case uint64:
		n = x
	case int32:
		n = uint64(x)
	case int64:
		n = uint64(x)
	}
	return int(n), n > 0 && n < 1<<16
}

// onClose handles the end of the AMQP connection, through the node's Close frame or a protocol error. The
// client fails over, unless it was closing or every node would refuse it.
func (c *Client) onClose(e *engine.Error, now time.Time) {
	if c.phase == phaseClosing {
		c.shutDown(nil)
		return
	}
	err := errors.New("closed by the node")
	if e != nil {
		err = e
		if e.Remote && isPermanent(e.AMQP.Condition) {
			c.fail(&e.AMQP)
			return
		}
		if e.AMQP.Condition != amqp.ErrCondConnectionForced {
			c.gotReply = false // the next node may fail in the same way, so count this connection towards the backoff
		}
	}
	c.dropConnection(err, now)
}

// isPermanent reports whether every node would refuse with the same condition. A node checks that its state is
// current before it refuses, so a lagging node cannot cause such an error (C16).
func isPermanent(condition message.Symbol) bool {
	return condition == amqp.ErrCondUnauthorizedAccess || condition == amqp.ErrCondInvalidField || condition == amqp.ErrCondNotAllowed
}

// saslFailed handles a failed login. A definite refusal shuts the client down. After a temporary failure or a
// malformed reply, it tries another node.
func (c *Client) saslFailed(err error, now time.Time) {
	var refusal *engine.SASLError
	definite := errors.As(err, &refusal) && refusal.Code != amqp.SASLCodeSysTemp
	if definite || errors.Is(err, engine.ErrMechanism) {
		c.fail(err)
		return
	}
	c.dropConnection(err, now)
}

// Close starts to close the sessions and then the connection. The event Closed reports the end.
func (c *Client) Close(now time.Time) {
	if c.closing || c.phase == phaseClosed {
		return
	}
	c.closing = true
	if c.phase != phaseOpen {
		c.shutDown(nil)
		return
	}
	c.sendClose(now)
}

func (c *Client) sendClose(now time.Time) {
	for _, s := range c.sessions {
		s.sendEnd()
	}
	c.phase = phaseClosing
	c.replyDue, c.dueSince = true, now
	if c.conn.Close(nil) != nil {
		c.shutDown(nil)
	}
}

// Abort shuts the client down at once, without the closing handshake.
func (c *Client) Abort() {
	c.closing = true
	c.shutDown(nil)
}
