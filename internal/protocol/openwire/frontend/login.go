package frontend

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/oncemq/oncemq/internal/gateway"
	"github.com/oncemq/oncemq/internal/protocol"
	"github.com/oncemq/oncemq/internal/protocol/openwire"
	"github.com/oncemq/oncemq/internal/security/auth"
)

const (
	// maxLoginFrame limits, in bytes, the frames of a client that has not logged in. Its password may be an access token.
	maxLoginFrame = auth.MaxToken + 16<<10
	// maxLoginWait is how long a client may be silent before its login, which it sends only on its first use.
	maxLoginWait = 5 * time.Minute
	// refusalWait is how long a refused client keeps its socket, because it would reconnect at once.
	refusalWait = 2 * time.Second
)

// handshake handles the greeting and checks the credentials of ConnectionInfo, which it leaves to the connection.
type handshake struct {
	*transport
	login   protocol.Login
	refused bool
}

func (h *handshake) Codec(gw *gateway.Conn) gateway.Codec { return newConn(h.transport, gw) }

func (h *handshake) Step(ctx context.Context, input []byte) protocol.Step {
	if h.refused {
		return protocol.Step{Consumed: len(input)}
	}
	frame, size, err := openwire.ParseFrame(input, maxLoginFrame)
	if err != nil {
		return violation(err)
	}
	if size == 0 {
		return protocol.Step{}
	}
	p, err := h.codec.Decode(frame)
	if err != nil {
		return violation(err)
	}
	step := h.handle(ctx, p)
	if step.Status != protocol.LoggedIn {
		step.Consumed = size
	}
	step.Output = h.out.Take(nil)
	return step
}

func violation(err error) protocol.Step { return protocol.Step{Status: protocol.Failed, Fault: err} }

func (h *handshake) handle(ctx context.Context, p openwire.Command) protocol.Step {
	if (h.greeting == nil) != (p.Type() == openwire.TypeWireFormatInfo) {
		return violation(errNoGreeting)
	}
	switch p := p.(type) {
	case *openwire.WireFormatInfo:
		if !h.repeatAnswers(ctx, p.Host) {
			return protocol.Step{Status: protocol.Failed} // a greeting would make the client report a rollback
		}
		if err := h.greet(p); err != nil {
			return violation(err)
		}
	case *openwire.ConnectionInfo:
		return h.logIn(ctx, p)
	case *openwire.KeepAliveInfo:
		h.write(&openwire.KeepAliveInfo{})
	case *openwire.ConnectionControl, *openwire.MessagePull: // a client that is closing still replays these
	case *openwire.ShutdownInfo:
		return protocol.Step{Status: protocol.Failed}
	case *openwire.BrokerInfo:
		return violation(errNetwork)
	default:
		return violation(fmt.Errorf("a command of %v came before the login", p.Type()))
	}
	return protocol.Step{Status: protocol.Continue, Wait: maxLoginWait}
}

// repeatAnswers confirms the last commits of the client that has a token. It ignores answers that it does not
// await. The result is false if they cannot be known now.
func (h *handshake) repeatAnswers(ctx context.Context, host string) bool {
	token, ok := parseToken(host)
	if !ok || h.cfg.Fence == nil {
		return true
	}
	h.login.Started()
	ledger, err := h.cfg.Fence(ctx, token)
	if err != nil {
		return false
	}
	h.answered = ledger
	for _, text := range ledger.Notes {
		if commandID, _, ok := parseNote(text); ok {
			h.write(&openwire.Response{CorrelationID: commandID})
		}
	}
	return true
}

func (h *handshake) logIn(ctx context.Context, p *openwire.ConnectionInfo) protocol.Step {
	h.login.Started()
	var err error
	switch {
	case p.Password == "" && h.login.Methods().Certificate:
		err = h.login.Certificate(ctx, p.User)
	case p.User == "" && p.Password == "":
		err = h.login.Anonymous()
	default:
		err = h.login.Password(ctx, protocol.Credentials{Name: p.User, Password: p.Password})
	}
	h.login.Audit("openwire", err)
	e := openwire.Refuse(openwire.ClassSecurity, "wrong user name or password")
	switch {
	case err == nil:
		return protocol.Step{Status: protocol.LoggedIn}
	case errors.Is(err, auth.ErrLater):
		e = openwire.Refuse(openwire.ClassJMS,
			"this node cannot check the login now, or too many have failed: try again later, or try another node")
	case p.User == "" && p.Password == "":
		e.Text = "log in with a user name and a password, or with a certificate that names a user"
	case errors.Is(err, protocol.ErrMethod):
		e.Text = err.Error()
	}
	if !p.FaultTolerant || !errors.Is(err, auth.ErrLater) { // otherwise it moves to another node by itself (C16)
		h.refuseLogin(p, e)
	}
	if !p.FailoverReconnect {
		return protocol.Step{Status: protocol.Failed}
	}
	h.refused = true
	return protocol.Step{Status: protocol.Continue, Wait: refusalWait}
}

// refuseLogin also tells the exception listener if the login is a replay, whose answer nobody may await.
func (t *transport) refuseLogin(p *openwire.ConnectionInfo, e *openwire.Exception) {
	t.accept(p).fail(e)
	if p.FailoverReconnect {
		t.write(&openwire.ConnectionError{Exception: e})
	}
}
