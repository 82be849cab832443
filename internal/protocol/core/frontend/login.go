package frontend

import (
	"context"
	"crypto/sha256"
	"crypto/subtle"
	"errors"
	"time"

	"github.com/oncemq/oncemq/internal/gateway"
	"github.com/oncemq/oncemq/internal/protocol"
	"github.com/oncemq/oncemq/internal/protocol/core"
	"github.com/oncemq/oncemq/internal/security/auth"
)

const (
	// maxDenials is how many refused logins end a connection.
	maxDenials = 3
	// maxLoginWait limits the silence of a client that has not logged in, whatever TTL it asks for.
	maxLoginWait = 5 * time.Minute
)

// handshake serves a connection until a request for a session has valid credentials. It leaves that request to the
// codec. It implements protocol.Handshake.
type handshake struct {
	control *control
	login   protocol.Login
	user    credentials
	denials int
	// restoring is set if the request that logged in is part of a failover.
	restoring bool
}

// Handshake implements protocol.Protocol.
func (p *Protocol) Handshake(_ context.Context, login protocol.Login) protocol.Handshake {
	return &handshake{control: newControl(&p.cfg, login.Socket()), login: login}
}

func (h *handshake) Codec(gw *gateway.Conn) gateway.Codec { return newConn(gw, h.control, &h.user) }

// Dismiss implements protocol.Dismisser.
func (h *handshake) Dismiss() []byte {
	if h.restoring {
		h.control.abortRestore()
	}
	return h.control.out.Take(nil)
}

func (h *handshake) Step(ctx context.Context, input []byte) protocol.Step {
	s := h.step(ctx, input)
	if s.Fault != nil {
		s.Status = protocol.Failed
	}
	s.Output = h.control.out.Take(nil)
	return s
}

func (h *handshake) step(ctx context.Context, input []byte) protocol.Step {
	c := h.control
	if n, err := c.readGreeting(input); n > 0 {
		return protocol.Step{Consumed: n, Status: protocol.Continue}
	} else if !c.greeted {
		return protocol.Step{Fault: err}
	}
	f, n, err := core.ParseFrame(input, maxLoginFrame)
	if n == 0 {
		return protocol.Step{Fault: err}
	}
	s := protocol.Step{Consumed: n, Status: protocol.Continue}
	if f.Channel >= core.FirstSessionChannel {
		return s // it was meant for the client's previous connection
	}
	var request *core.CreateSession
	if request, s.Fault = c.handle(f); request != nil {
		if s.Status = h.logIn(ctx, request); s.Status == protocol.LoggedIn {
			s.Consumed = 0
		}
	} else if s.Fault == nil && c.claimed != 0 {
		// A ClientSessionFactory connects at once, and may create its first session much later.
		s.Wait = maxLoginWait
		if c.ttl != 0 {
			s.Wait = min(max(c.ttl, defaultTTL), maxLoginWait)
		}
		c.announce(false)
	}
	return s
}

func (h *handshake) logIn(ctx context.Context, p *core.CreateSession) protocol.Status {
	if e := h.control.checkVersion(); e != nil {
		h.control.refuseSession(e)
		return protocol.Continue // the client tries its older versions before it reports the error
	}
	h.login.Started()
	err := h.check(ctx, p)
	h.login.Audit("core", err)
	switch {
	case err == nil:
		h.user, h.restoring = credentialsOf(p), h.control.restores(p)
		return protocol.LoggedIn
	case errors.Is(err, auth.ErrLater) && h.control.restores(p):
		// After CodeTryLater, a client that is failing over would ask this node every 10 ms, and never another.
		h.control.abortRestore()
		return protocol.Failed
	case errors.Is(err, auth.ErrLater):
		h.control.refuseSession(exception(core.CodeTryLater, "this node cannot check the login now, because it has no "+
			"majority, cannot reach the user's directory or has seen too many wrong passwords: try again"))
		return protocol.Continue
	case p.User == "":
		h.control.refuseSession(exception(core.CodeSecurity, "log in with a user name and password, or with a "+
			"certificate that names a user"))
	case errors.Is(err, protocol.ErrMethod):
		h.control.refuseSession(exception(core.CodeSecurity, "%v", err))
	default:
		h.control.refuseSession(exception(core.CodeSecurity, "wrong user name or password"))
	}
	if h.denials++; h.denials == maxDenials {
		return protocol.Failed
	}
	return protocol.Continue
}

func (h *handshake) check(ctx context.Context, p *core.CreateSession) error {
	switch methods := h.login.Methods(); {
	case p.Password == "" && methods.Certificate:
		return h.login.Certificate(ctx, p.User)
	case p.User == "":
		return h.login.Anonymous()
	}
	return h.login.Password(ctx, protocol.Credentials{Name: p.User, Password: p.Password})
}

// credentials are those of a connection's login. Every further session repeats them.
type credentials struct {
	name     string
	password [sha256.Size]byte
}

func credentialsOf(p *core.CreateSession) credentials {
	return credentials{p.User, sha256.Sum256([]byte(p.Password))}
}

func (c *credentials) match(p *core.CreateSession) bool {
	other := credentialsOf(p)
	return subtle.ConstantTimeCompare(c.password[:], other.password[:]) == 1 && c.name == other.name
}
