package frontend

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"strings"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/gateway"
	"github.com/oncemq/oncemq/internal/protocol"
	"github.com/oncemq/oncemq/internal/protocol/stomp"
	"github.com/oncemq/oncemq/internal/security/auth"
	"github.com/oncemq/oncemq/internal/transport/sniff"
)

// maxConnect limits, in bytes, the frame of a client that has not logged in. Its passcode may be a large token.
const maxConnect = auth.MaxToken + 4<<10

// Config holds a node's settings for STOMP.
type Config struct {
	// Version is the node's release, which CONNECTED reports.
	Version string
	// AsActiveMQ adds that word to the node's name in CONNECTED. stomp-php looks for it anywhere in the header, and
	// leaves out the headers for durable subscriptions and prefetch otherwise.
	AsActiveMQ bool
	// Cluster has the nodes that CONNECTED announces in the extended mode. It may be nil.
	Cluster protocol.Cluster
	// Random fills a slice with random bytes (default crypto/rand). The simulator replaces it.
	Random func(b []byte)
}

// server returns the header of that name in CONNECTED.
func (cfg *Config) server() string {
	name := strings.TrimSuffix("OncemQ/"+cfg.Version, "/")
	if cfg.AsActiveMQ {
		name += " (like ActiveMQ)"
	}
	return name
}

// Protocol is STOMP. It implements protocol.Framed.
type Protocol struct{ cfg Config }

// New returns the protocol with a node's settings.
func New(cfg Config) *Protocol {
	if cfg.Random == nil {
		cfg.Random = func(b []byte) { _, _ = rand.Read(b) } // never fails
	}
	return &Protocol{cfg}
}

// Speaks implements protocol.Protocol.
func (*Protocol) Speaks() sniff.Protocol { return sniff.STOMP }

// MaxRequest implements protocol.Protocol. The reader collects bodies by itself.
func (*Protocol) MaxRequest() (handshake, open int) { return maxConnect, stomp.MaxHead }

// Subprotocols implements protocol.Framed. Many clients, such as stomp.py, offer none.
func (*Protocol) Subprotocols() []string {
	return []string{"v12.stomp", "v11.stomp", "v10.stomp", "stomp", ""}
}

// FrameSize implements protocol.Framed.
func (*Protocol) FrameSize(output []byte) int { return stomp.FrameSize(output) }

// Handshake implements protocol.Protocol.
func (p *Protocol) Handshake(_ context.Context, login protocol.Login) protocol.Handshake {
	return &handshake{p, login}
}

// Codec is the gateway.Adapter for a client that has logged in. Its input begins with the CONNECT frame.
func (p *Protocol) Codec(gw *gateway.Conn) gateway.Codec { return newConn(&p.cfg, gw) }

// handshake checks the credentials of the CONNECT frame, and leaves that frame to the codec.
type handshake struct {
	*Protocol
	login protocol.Login
}

func (h *handshake) Step(ctx context.Context, input []byte) protocol.Step {
	in := stomp.Reader{MaxBody: maxConnect}
	_, complete, err := in.Next(input)
	switch {
	case err != nil:
	case !complete && len(input) < maxConnect:
		return protocol.Step{}
	case !complete:
		err = fmt.Errorf("%w: a CONNECT frame may have %d bytes", stomp.ErrTooLarge, maxConnect)
	case !in.Frame.IsConnect():
		err = errNotConnected
	default:
		return h.logIn(ctx, &in.Frame)
	}
	return protocol.Step{Status: protocol.Failed, Fault: err, Output: errorFrame(invalid(err)).Append(nil, stomp.V10)}
}

var errNotConnected = errors.New("the first frame must be CONNECT or STOMP")

func (h *handshake) logIn(ctx context.Context, f *stomp.Frame) protocol.Step {
	h.login.Started()
	user, password := f.Get("login"), f.Get("passcode")
	var err error
	switch {
	case password == "" && h.login.Methods().Certificate:
		err = h.login.Certificate(ctx, user)
	case user == "" && password == "":
		err = h.login.Anonymous()
	default:
		err = h.login.Password(ctx, protocol.Credentials{Name: user, Password: password})
	}
	h.login.Audit("stomp", err)
	no := refusal(command.CondUnauthorized, "wrong user name or password")
	switch {
	case err == nil:
		return protocol.Step{Status: protocol.LoggedIn}
	case errors.Is(err, auth.ErrLater):
		no = refusal(command.CondForced, "this node cannot check the login now: try again, or try another node")
	case user == "" && password == "":
		no.Description = "log in with the headers login and passcode, or with a certificate that names a user"
	case errors.Is(err, protocol.ErrMethod):
		no.Description = err.Error()
	}
	version, _ := stomp.Negotiate(f)
	return protocol.Step{Status: protocol.Failed, Output: errorFrame(no).Append(nil, version)}
}
