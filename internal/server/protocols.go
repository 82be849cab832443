package server

import (
	"cmp"
	"fmt"
	"net"
	"slices"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/protocol"
	"github.com/oncemq/oncemq/internal/transport/sniff"
)

// adapted maps the protocols that sniff detects to those that have an adapter.
var adapted = map[sniff.Protocol]command.Protocol{
	sniff.AMQP: command.ProtocolAMQP, sniff.Core: command.ProtocolCore, sniff.STOMP: command.ProtocolSTOMP,
	sniff.OpenMQ: command.ProtocolOpenMQ, sniff.OpenMQPortMapper: command.ProtocolOpenMQ,
	sniff.OpenWire: command.ProtocolOpenWire,
}

// ProtocolName returns the name of p in settings, metrics and lists of connections.
func ProtocolName(p protocol.Protocol) string { return adapted[p.Speaks()].String() }

// recognise chooses the connection's protocol by its first bytes, which it returns too. The first protocol of the list
// takes unknown bytes. It fails if the client is refused, or only wanted a port.
func (c *conn) recognise() (p protocol.Protocol, first []byte, err error) {
	served, l := c.s.cfg.Protocols, c.listener
	if l.internal != nil {
		return l.internal, nil, nil
	}
	if c.web {
		return c.webProtocol(), nil, nil
	}
	speaks, first, _ := sniff.Read(c.nc) // the next read meets the same error
	if c.answerDirectory(c.nc, speaks) {
		return nil, nil, errPortQuery
	}
	if speaks == sniff.Unknown {
		speaks = cmp.Or(l.only, served[0].Speaks())
	}
	at := slices.IndexFunc(served, func(p protocol.Protocol) bool { return p.Speaks() == speaks })
	name, known := adapted[speaks]
	var why string
	switch {
	case l.only != sniff.Unknown && speaks != l.only:
		why = fmt.Sprintf("this OncemQ port serves only %s clients without TLS, not %s; "+
			"connect to the port of listen or listen-tls", l.only, speaks)
	case l.directoryOnly && !c.loopback:
		why = "this OncemQ port serves other machines only its port mapper; connect with TLS: mq://HOST:PORT/ssljms"
	case at >= 0:
		return served[at], first, nil
	case known:
		why = fmt.Sprintf("this OncemQ node does not serve %s clients: its setting protocols lacks %s", speaks, name)
	default:
		c.port.Refuse(c.nc, speaks, first)
		return nil, nil, errWrongProtocol
	}
	if len(first) > 0 {
		refused, _ := sniff.Detect(first)
		c.port.RefuseWith(c.nc, refused, first, why)
	}
	return nil, nil, errWrongProtocol
}

// answerDirectory tells a client which port to use, and returns true, if speaks is a port query for a protocol
// that this listener serves.
func (c *conn) answerDirectory(nc net.Conn, speaks sniff.Protocol) bool {
	for _, p := range c.s.cfg.Protocols {
		d, ok := p.(protocol.Directory)
		if only := c.listener.only; !ok || d.Asks() != speaks || (only != sniff.Unknown && only != p.Speaks()) {
			continue
		}
		_, _ = nc.Write(d.Answer(c.ports())) // a client that has gone needs no answer
		return true
	}
	return false
}

// ports returns the ports that the client can use on the host that it has dialed, without and with TLS, or 0.
func (c *conn) ports() (plain, secure uint16) {
	switch own, cfg := c.listener, &c.s.cfg; {
	case own.tls != nil:
	case cfg.InsecureDev:
		// The request does not say which port the client has dialed. The node's own port could lead the client to
		// another broker on its host.
		advertised, ok := protocol.ParseAddress(cfg.Advertise)
		plain = advertised.Port
		if !ok {
			c.s.warnedOfMapping.Do(func() {
				c.s.log.Warn("Open MQ's port mapper does not know the mapped port: set advertise, "+
					"or connect to mqtcp://HOST:PORT/jms", "event", "config.no-advertise")
			})
		}
	case c.loopback || !own.directoryOnly:
		plain = c.describe().Dialed.Port
	}
	for i := range c.s.listeners {
		if l := &c.s.listeners[i]; l.tls != nil && !l.web {
			secure = l.address(l.Addr()).Port
		}
	}
	return plain, secure
}

// describe implements protocol.Login.Socket.
func (c *conn) describe() protocol.Socket {
	local, _ := protocol.ParseAddress(c.socket.LocalAddr().String())
	dialed := c.listener.address(c.socket.LocalAddr())
	return protocol.Socket{
		Secure: c.tls != nil, Dialed: dialed, Mapped: dialed.Port != local.Port,
		Balanced: c.proxy != nil && c.listener.advertised == "",
	}
}

// address returns the listener's advertised address, or else local.
func (l *listener) address(local net.Addr) protocol.Address {
	a, _ := protocol.ParseAddress(cmp.Or(l.advertised, local.String()))
	return a
}

// ExtraURLs returns the addresses of the listeners for a single protocol, as that protocol's clients write them.
func (s *Server) ExtraURLs() (urls []string) {
	schemes := map[sniff.Protocol]string{sniff.OpenMQ: "mq://", sniff.Core: "tcp://"}
	for _, l := range s.listeners {
		if l.only != sniff.Unknown {
			urls = append(urls, schemes[l.only]+l.Addr().String())
		}
	}
	return urls
}
