package server

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/oncemq/oncemq/internal/protocol"
	"github.com/oncemq/oncemq/internal/security/certs"
)

// loginBuffer is enough, in bytes, for a login without a large access token.
const loginBuffer = 4 << 10

// secure performs the TLS handshake if the listener has TLS.
func (c *conn) secure(ctx context.Context) error {
	if c.tls == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, c.s.cfg.TLSTimeout)
	defer cancel()
	_ = c.nc.SetDeadline(time.Now().Add(c.s.cfg.TLSTimeout)) // also limits sending the alert of a refusal
	if err := c.tls.HandshakeContext(ctx); err != nil {
		c.noteTLSFailure(err)
		certs.AuditRefusal(c.s.log, c.nc.RemoteAddr(), err)
		c.s.log.Debug("TLS handshake failed", "event", "connection.handshake", "peer", c.host, "error", err)
		return stageError("the TLS handshake", err)
	}
	return nil
}

// handshake logs the client in, before the reader and the writer start. It returns the protocol's handshake, and the
// bytes that followed the login.
func (c *conn) handshake(ctx context.Context) (h protocol.Handshake, rest []byte, err error) {
	deadline := time.Now().Add(c.s.cfg.LoginTimeout)
	_ = c.nc.SetDeadline(deadline)
	p, first, err := c.recognise()
	if err != nil {
		return nil, nil, err
	}
	c.protocol = adapted[p.Speaks()]
	var limit int
	limit, c.maxRequest = p.MaxRequest()
	login := c.newLogin(ctx)
	if c.listener.internal != nil {
		login.methods = protocol.Methods{Anonymous: true}
	}
	h = p.Handshake(ctx, login)
	buf := append(make([]byte, 0, max(min(limit, loginBuffer), len(first))), first...)
	for status := protocol.Continue; ; {
		if status == protocol.NeedInput {
			if len(buf) == cap(buf) && len(buf) < limit {
				buf = append(make([]byte, 0, limit), buf...)
			}
			n, err := c.nc.Read(buf[len(buf):cap(buf)])
			if n == 0 { // the socket has ended, or the buffer is full
				if len(first) > 0 || c.web { // a health check sends nothing, and has seen no offer
					login.noteGivingUp()
				}
				return nil, nil, stageError("the login", cmp.Or(err, errOversize))
			}
			buf = buf[:len(buf)+n]
		}
		stepCtx, cancel := context.WithDeadline(ctx, deadline)
		step := h.Step(stepCtx, buf)
		cancel()
		if step.Wait > 0 {
			deadline = time.Now().Add(step.Wait)
			_ = c.nc.SetDeadline(deadline)
		}
		if len(step.Output) > 0 {
			if _, err := c.nc.Write(step.Output); err != nil {
				return nil, nil, stageError("the login", err)
			}
		}
		buf = buf[:copy(buf, buf[step.Consumed:])]
		status = step.Status
		switch {
		case status == protocol.LoggedIn && login.principal != "":
			c.principal = cmp.Or(c.listener.principal, login.principal)
			c.loginKind, c.password = login.kind(), login.password
			c.credential = login.external.Credential
			c.holdLogin(ctx, login)
			return h, buf, c.holdCertificate(ctx, login)
		case status == protocol.LoggedIn, status == protocol.Failed:
			if step.Fault != nil {
				c.fault(step.Fault.Error())
			}
			c.lingerAndDiscard()
			if login.refused {
				return nil, nil, errLoginRefused
			}
			return nil, nil, fmt.Errorf("the login failed: %w", cmp.Or(step.Fault, errNoLogin))
		}
	}
}

// dismiss ends a connection that has logged in to a node that can no longer serve it.
func (c *conn) dismiss(h protocol.Handshake) {
	if d, ok := h.(protocol.Dismisser); ok {
		_, _ = c.nc.Write(d.Dismiss()) // a client that has gone needs no answer
		c.lingerAndDiscard()
	}
}

// fault logs and counts that the connection is closed because its client has broken the protocol.
func (c *conn) fault(reason string) {
	c.s.log.Warn("a client sent invalid data, and its connection is closed", "event", "connection.fault",
		"protocol", c.protocol.String(), "user", c.principal, "peer", c.socket.RemoteAddr().String(), "error", reason,
		"client_name", c.clientName())
	c.s.mu.Lock()
	defer c.s.mu.Unlock()
	c.s.faults[c.protocol.String()]++
}

// refused logs a refusal whose reason the client's library does not show.
func (c *conn) refused(reason string) {
	c.s.log.Warn("a request was refused, and the client cannot show why", "event", "connection.refusal",
		"protocol", c.protocol.String(), "user", c.principal, "peer", c.socket.RemoteAddr().String(), "error", reason,
		"client_name", c.clientName())
}

// detachLinesAtOnce is how many detached consumers are logged before the limit of one a second applies.
const detachLinesAtOnce = 100

// detached logs a consumer that the broker has ended. The node's next such line counts those beyond its limit.
func (c *conn) detached(address, reason string) {
	if !c.s.detachLines.Allow() {
		c.s.unloggedDetaches.Add(1)
		return
	}
	c.s.log.Warn("the node has detached a consumer, which gets no messages until it attaches again",
		"event", "connection.detached", "address", address, "reason", reason, "protocol", c.protocol.String(),
		"user", c.principal, "peer", c.socket.RemoteAddr().String(), "client_name", c.clientName(),
		"omitted", c.s.unloggedDetaches.Swap(0))
}

// unanswered logs the committed transactions that a reconnecting client may have reported as rolled back.
func (c *conn) unanswered(transactions []string) {
	c.s.log.Warn("a client has reconnected without its token, and may have taken a commit for a rollback",
		"event", "transaction.unanswered", "user", c.principal, "peer", c.socket.RemoteAddr().String(),
		"transactions", cmp.Or(strings.Join(transactions, ","), "unknown"), "client_name", c.clientName())
}

// lingerAndDiscard gives a refused peer time to read the reason. It discards the peer's input, because closing
// a socket with unread input would reset it.
func (c *conn) lingerAndDiscard() {
	_ = c.nc.SetDeadline(time.Now().Add(lingerTime))
	c.closeWrite()
	scratch := make([]byte, 1<<10)
	for range 64 {
		if _, err := c.nc.Read(scratch); err != nil {
			return
		}
	}
}
