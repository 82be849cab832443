package frontend

import (
	"context"
	"crypto/rand"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/gateway"
	"github.com/oncemq/oncemq/internal/protocol"
	"github.com/oncemq/oncemq/internal/transport/sniff"
)

// Config holds what OpenWire needs from its node. A zero field selects its default.
type Config struct {
	// Cluster lists the nodes that clients can fail over to. Without it, clients get no token.
	Cluster protocol.Cluster
	// Fence returns a token's ledger, once no commit that its client has sent so far can apply any more. The result is
	// zero for an unknown token. Without Fence, tokens are ignored.
	Fence func(ctx context.Context, token command.LedgerToken) (command.Ledger, error)
	// Version is the node's release, which the greeting reports.
	Version string
	// Random fills a slice with random bytes (default crypto/rand). The simulator replaces it.
	Random func(b []byte)
}

// Protocol is OpenWire. It implements protocol.Protocol.
type Protocol struct{ cfg Config }

// New returns the protocol with a node's settings.
func New(cfg Config) *Protocol {
	if cfg.Cluster == nil {
		cfg.Cluster = protocol.Topology{}
	}
	if cfg.Random == nil {
		cfg.Random = func(b []byte) { _, _ = rand.Read(b) } // never fails
	}
	return &Protocol{cfg}
}

// Speaks implements protocol.Protocol.
func (*Protocol) Speaks() sniff.Protocol { return sniff.OpenWire }

// MaxRequest implements protocol.Protocol. After the login, the adapter collects larger frames by itself.
func (*Protocol) MaxRequest() (handshake, open int) {
	return maxLoginFrame, max(maxLoginFrame, smallFrame)
}

// Handshake implements protocol.Protocol.
func (p *Protocol) Handshake(_ context.Context, login protocol.Login) protocol.Handshake {
	return &handshake{transport: newTransport(&p.cfg, login.Socket()), login: login}
}

// Codec is the gateway.Adapter for a host that authenticates clients by itself, such as the simulator. Its input begins
// with the client's greeting, whose token it ignores.
func (p *Protocol) Codec(gw *gateway.Conn) gateway.Codec {
	return newConn(newTransport(&p.cfg, protocol.Socket{Secure: gw.Peer().Secure}), gw)
}
