package frontend

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/protocol"
	"github.com/oncemq/oncemq/internal/protocol/amqp"
	"github.com/oncemq/oncemq/internal/protocol/amqp/engine"
	"github.com/oncemq/oncemq/internal/security/auth"
)

const mechanismAnonymous = "ANONYMOUS"

// maxTokenFrame limits a SASL frame in bytes if it may hold an access token, for which AMQP's 512 are too few.
const maxTokenFrame = auth.MaxToken + 4<<10

var errNotOffered = errors.New("the client asked for a mechanism that is not offered on this connection")

// handshake is the SASL layer of one connection. It implements protocol.Handshake.
type handshake struct {
	*Protocol
	login      protocol.Login
	layer      *engine.SASLServer
	mechanism  message.Symbol
	challenged bool // an empty challenge has asked for the missing initial response
	err        error
}

// Handshake implements protocol.Protocol. If anonymous clients are admitted, they may skip SASL.
func (p *Protocol) Handshake(_ context.Context, login protocol.Login) protocol.Handshake {
	methods := login.Methods()
	layer := engine.NewSASLServer(mechanisms(methods)...)
	layer.AllowSkip = methods.Anonymous
	if methods.Token {
		layer.AllowFrames(maxTokenFrame)
	}
	return &handshake{Protocol: p, login: login, layer: layer}
}

// mechanisms lists the SASL mechanisms to offer, strongest first.
func mechanisms(m protocol.Methods) (list []message.Symbol) {
	if m.ScramPlus {
		list = append(list, auth.ScramSHA512Plus, auth.ScramSHA256Plus)
	}
	if m.Scram {
		list = append(list, auth.ScramSHA512, auth.ScramSHA256)
	}
	if m.Certificate {
		list = append(list, auth.External)
	}
	if m.Password {
		list = append(list, auth.Plain)
	}
	if m.Token {
		list = append(list, auth.XOAuth2)
	}
	if m.Anonymous {
		list = append(list, mechanismAnonymous)
	}
	return list
}

func (h *handshake) Step(ctx context.Context, input []byte) (s protocol.Step) {
	consumed, fault := h.layer.Input(input)
	s.Consumed = consumed
	if consumed > 0 {
		s.Status = protocol.Continue
	}
	for step, more := h.layer.Next(); more; step, more = h.layer.Next() {
		s.Status = protocol.Continue
		h.login.Started()
		h.answer(ctx, step)
	}
	s.Output = h.layer.TakeOutput(nil)
	switch code, skipped, done := h.layer.Done(); {
	case fault != nil:
		s.Status = protocol.Failed
	case errors.Is(h.err, auth.ErrLater):
		h.login.Audit(string(h.mechanism), h.err)
		s.Status = protocol.Failed
	case !done:
	case skipped:
		_ = h.login.Anonymous() // the server checks that it has succeeded
		s.Status = protocol.LoggedIn
	case code == amqp.SASLCodeOK:
		h.login.Audit(string(h.mechanism), nil)
		s.Status = protocol.LoggedIn
	default:
		h.login.Audit(string(h.mechanism), cmp.Or(h.err, errNotOffered))
		s.Status = protocol.Failed
	}
	return s
}

// answer answers the client with a challenge or the outcome.
func (h *handshake) answer(ctx context.Context, step engine.SASLStep) {
	if step.Init {
		h.mechanism = step.Mechanism
	}
	if !step.HasResponse && !h.challenged && h.mechanism != mechanismAnonymous {
		h.challenged = true
		h.layer.Challenge([]byte{})
		return
	}
	answer, done, err := h.check(ctx, step.Response)
	h.err = err
	switch {
	case errors.Is(err, auth.ErrLater):
		// The socket is closed without an outcome. SASL has sys-temp for this, but Proton and rhea take that for a wrong
		// password and never try again (C16).
	case err != nil:
		h.layer.Outcome(amqp.SASLCodeAuth, nil)
	case done:
		h.layer.Outcome(amqp.SASLCodeOK, answer)
	default:
		h.layer.Challenge(answer)
	}
}

// check passes the client's response to the chosen mechanism.
func (h *handshake) check(ctx context.Context, response []byte) (answer []byte, done bool, err error) {
	switch h.mechanism {
	case mechanismAnonymous: // its response is only informational (RFC 4505)
		return nil, true, h.login.Anonymous()
	case auth.ScramSHA256, auth.ScramSHA512, auth.ScramSHA256Plus, auth.ScramSHA512Plus:
		return h.login.Scram(ctx, string(h.mechanism), response)
	case auth.Plain:
		return nil, true, h.checkPlain(ctx, response)
	case auth.XOAuth2:
		return nil, true, h.login.(protocol.TokenLogin).Token(ctx, auth.ParseBearer(response))
	case auth.External:
		return nil, true, h.login.Certificate(ctx, string(response))
	}
	// This is unreachable, because the SASL layer refuses a mechanism that was not offered.
	return nil, true, fmt.Errorf("%w: %w", auth.ErrDenied, errNotOffered)
}

func (h *handshake) checkPlain(ctx context.Context, response []byte) error {
	actAs, name, password, err := engine.ParsePlain(response)
	if err == nil {
		return h.login.Password(ctx, protocol.Credentials{Name: name, Password: password, ActAs: actAs})
	}
	if h.login.Password(ctx, protocol.Credentials{}) == nil {
		return nil // a --dev node admits a guest without a name
	}
	return fmt.Errorf("%w: %w", auth.ErrDenied, err)
}
