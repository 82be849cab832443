package server

import (
	"context"
	"time"

	"github.com/oncemq/oncemq/internal/gateway"
	"github.com/oncemq/oncemq/internal/protocol"
	"github.com/oncemq/oncemq/internal/transport/sniff"
)

// secure takes the TLS handshake, where the listener has TLS.
func (c *conn) secure(ctx context.Context) bool {
	if c.tls == nil {
		return true
	}
	ctx, cancel := context.WithTimeout(ctx, c.s.cfg.TLSTimeout)
	defer cancel()
	_ = c.nc.SetDeadline(time.Now().Add(c.s.cfg.TLSTimeout)) // bounds the alert of a refusal, too
	if err := c.tls.HandshakeContext(ctx); err != nil {
		c.s.log.Debug("TLS handshake failed", "event", "connection.handshake", "peer", c.host, "error", err)
		return false
	}
	return true
}

// recognise chooses the connection's protocol by its first bytes, which it returns too. The first protocol of the list
// takes WebSocket connections and unknown bytes. A client of a known protocol that is not served is told so, and the
// result is nil.
func (c *conn) recognise() (p protocol.Protocol, first []byte) {
	served := c.s.cfg.Protocols
	if c.web {
		return served[0], nil
	}
	speaks, first, _ := sniff.Read(c.nc) // the next read meets the same error
	if speaks == sniff.Unknown {
		return served[0], first
	}
	for _, p := range served {
		if p.Speaks() == speaks {
			return p, first
		}
	}
	c.port.Refuse(c.nc, speaks, first)
	return nil, nil
}

// handshake logs the client in, before the reader and the writer start. It returns the protocol's adapter, which is nil
// after a failure, and the bytes that followed the login.
func (c *conn) handshake(ctx context.Context) (adapter gateway.Adapter, rest []byte) {
	ctx, cancel := context.WithTimeout(ctx, c.s.cfg.LoginTimeout)
	defer cancel()
	_ = c.nc.SetDeadline(time.Now().Add(c.s.cfg.LoginTimeout))
	p, first := c.recognise()
	if p == nil {
		return nil, nil
	}
	var limit int
	limit, c.maxRequest = p.MaxRequest()
	login := c.newLogin(ctx)
	h := p.Handshake(ctx, login)
	buf := append(make([]byte, 0, max(limit, len(first))), first...)
	for status := protocol.Continue; ; {
		if status == protocol.NeedInput {
			n, _ := c.nc.Read(buf[len(buf):cap(buf)])
			if n == 0 { // the socket has ended, or the buffer is full
				return nil, nil
			}
			buf = buf[:len(buf)+n]
		}
		step := h.Step(ctx, buf)
		if len(step.Output) > 0 {
			if _, err := c.nc.Write(step.Output); err != nil {
				return nil, nil
			}
		}
		buf = buf[:copy(buf, buf[step.Consumed:])]
		switch status = step.Status; {
		case status == protocol.LoggedIn && login.principal != "":
			c.principal = login.principal
			return h.Codec, buf
		case status == protocol.LoggedIn, status == protocol.Failed:
			c.farewell()
			return nil, nil
		}
	}
}

// farewell lets a refused peer read why: closing a socket with unread input would reset it.
func (c *conn) farewell() {
	c.linger(lingerTime)
	c.closeWrite()
	scratch := make([]byte, 1<<10)
	for range 64 {
		if _, err := c.nc.Read(scratch); err != nil {
			return
		}
	}
}
