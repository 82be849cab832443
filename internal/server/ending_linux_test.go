package server

import (
	"io"
	"net"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/oncemq/oncemq/internal/protocol/amqp"
	"github.com/oncemq/oncemq/internal/protocol/amqp/engine"
	"github.com/oncemq/oncemq/internal/protocol/amqp/frontend"
)

// vanish makes a client's socket drop every packet, as if its host were gone.
func (n *loggedNode) vanish(nc net.Conn) {
	n.t.Helper()
	n.until("the client's last bytes", func() bool { return unacknowledged(nc) == 0 })
	// The node sends with a lower TTL. A socket filter would need root.
	withDescriptor(nc, func(fd int) {
		must(n.t, unix.SetsockoptInt(fd, unix.IPPROTO_IP, unix.IP_MINTTL, 255))
	})
}

func TestVanishedHostIsFound(t *testing.T) {
	t.Parallel()
	n := startLogged(t)
	idle := n.stomp("tcp")
	inFlight := n.stomp("tcp", "heart-beat:0,500")
	closedWindow := n.stall(n.stomp("tcp"), "q")
	all := []net.Conn{idle.Conn, inFlight.Conn, closedWindow.Conn}
	for _, nc := range all {
		n.vanish(nc)
	}
	for _, nc := range all {
		n.logs(nc, "connection.ended", errVanished.Error())
	}
	n.logs(closedWindow, "connection.unsent", errVanished.Error())
}

// say connects to an address and writes some bytes.
func (n *loggedNode) say(to net.Addr, text string) net.Conn {
	n.t.Helper()
	nc, err := net.Dial("tcp", to.String())
	must(n.t, err)
	n.t.Cleanup(func() { _ = nc.Close() })
	_, err = io.WriteString(nc, text)
	must(n.t, err)
	return nc
}

func TestEndsBeforeTheOpenAreLogged(t *testing.T) {
	t.Parallel()
	n := startLogged(t, func(c *Config) { c.TLSTimeout, c.LoginTimeout = time.Millisecond, time.Millisecond })
	for reason, to := range map[string]net.Addr{
		"the login in time":                n.s.Addr(),
		"the TLS handshake in time":        n.s.AddrTLS(),
		"the upgrade to WebSocket in time": n.s.AddrWS(),
	} {
		n.logs(n.say(to, ""), "connection.rejected", reason)
	}
	n = startLogged(t, func(c *Config) { c.OpenTimeout = time.Millisecond })
	for reason, nc := range map[string]net.Conn{
		"the TLS handshake failed":        n.say(n.s.AddrTLS(), strings.Repeat("?", 100)),
		"the upgrade to WebSocket failed": n.say(n.s.AddrWS(), "GET / HTTP/1.1\r\nHost: x\r\n\r\n"),
		"the login failed":                n.say(n.s.Addr(), "CONNECT\nno colon\n\n\x00"),
	} {
		n.logs(nc, "connection.rejected", reason)
	}
	header := amqp.AppendProtoHeader(nil, amqp.ProtoAMQP)
	n.logs(n.say(n.s.Addr(), string(header)), "connection.ended", errNotOpened.Error())
}

func TestEndsAtTheLimitOfPendingConnectionsAreLogged(t *testing.T) {
	t.Parallel()
	n := startLogged(t, func(c *Config) { c.MaxPending = 1 })
	first := n.dial()
	n.waiting(1)
	setAge := func(age time.Duration) {
		n.s.mu.Lock()
		defer n.s.mu.Unlock()
		n.s.waiting.Front().Value.(*conn).acceptedAt = time.Now().Add(-age)
	}
	setAge(-time.Hour)
	n.logs(n.dial(), "connection.rejected", errCrowded.Error())
	setAge(time.Hour)
	last := n.dial()
	n.logs(first, "connection.rejected", errEvicted.Error())
	n.stop()
	n.logs(last, "connection.rejected", "stopping")
}

func TestEndsOfOpenConnectionsAreLogged(t *testing.T) {
	t.Parallel()
	n := startLogged(t, func(c *Config) { c.HostTimeout = never })
	const event = "connection.ended"
	refused := n.stomp("tcp")
	refused.send("COMMIT", "", "receipt:1")
	n.logs(refused, event, "no BEGIN")

	faulty := n.connect("faulty").nc
	_, err := faulty.Write([]byte{0, 0, 0, 4, 2, 0, 0, 0})
	must(t, err)
	n.logs(faulty, event, "framing-error")

	sole := func() net.Conn {
		c := &client{t: t, nc: n.dial(), eng: engine.New(engine.Config{})}
		o := amqp.NewOpen("sole")
		o.DesiredCapabilities = append(o.DesiredCapabilities, amqp.CapSoleConnection)
		must(t, c.eng.Open(*o))
		c.await(engine.Opened)
		return c.nc
	}
	holder := sole()
	n.vanish(holder)
	n.logs(sole(), event, "the connection was refused")
	n.logs(holder, event, errProbe.Error())

	dismissed := n.stomp("tcp")
	must(t, n.s.Dismiss(t.Context(), 0, "the site is a standby"))
	n.logs(dismissed, event, "the site is a standby")

	fenced := n.stomp("tcp")
	n.s.EpochEnded("the node was declared down")
	n.logs(fenced, event, "the node was declared down")
}

func TestIdleTimeoutIsLogged(t *testing.T) {
	t.Parallel()
	n := startLogged(t, func(c *Config) { c.Protocols[0] = frontend.New(frontend.Config{IdleTimeout: time.Second}) })
	hello := amqp.AppendFrame(amqp.AppendProtoHeader(nil, amqp.ProtoAMQP), 0, amqp.NewOpen("silent"), nil)
	n.logs(n.say(n.s.Addr(), string(hello)), "connection.ended", "silent for 1s (idle-timeout)")
}

func TestPeersThatLeaveAreNotLogged(t *testing.T) {
	t.Parallel()
	n := startLogged(t)
	for _, l := range n.s.listeners {
		must(t, n.say(l.Addr(), "").Close())
	}
	for _, transport := range transports {
		_ = n.stomp(transport).Close()
		polite := n.stomp(transport)
		polite.send("DISCONNECT", "", "receipt:1")
		polite.expect("RECEIPT")
		_ = polite.Close()
	}
	n.until("all ends", func() bool { return n.s.sockets == 0 })
	if log := n.log.String(); log != "" {
		t.Error(log)
	}
}
