package frontend

import (
	"time"

	"github.com/oncemq/oncemq/internal/gateway"
	"github.com/oncemq/oncemq/internal/protocol"
	"github.com/oncemq/oncemq/internal/security/auth"
	"github.com/oncemq/oncemq/internal/transport/sniff"
)

const (
	// maxBody limits a message's body on the wire, in bytes. Text takes up to twice the space that it takes when stored.
	maxBody = 2 * gateway.MaxMessageSize
	// maxFrame limits a frame after the login, and maxLoginFrame one before it.
	maxFrame      = maxBody - 4
	maxLoginFrame = 2*auth.MaxToken + 8<<10 // a long password is sent in UTF-16
)

// Config holds what the protocol needs from its node. Every field is required.
type Config struct {
	// Cluster lists the nodes that clients can fail over to.
	Cluster protocol.Cluster
	// Now is the wall clock that orders announcements of the topology, which begin before the login.
	Now func() time.Time
	// Random draws tickets and delivery IDs, and must be safe for concurrent use. They need not be secret, because they
	// count only together with the user's password.
	Random func() uint64
}

// Protocol is the core protocol. It implements protocol.Protocol.
type Protocol struct{ cfg Config }

// New returns the protocol for a node.
func New(cfg Config) *Protocol { return &Protocol{cfg} }

// Speaks implements protocol.Protocol.
func (*Protocol) Speaks() sniff.Protocol { return sniff.Core }

// MaxRequest implements protocol.Protocol. A larger frame is refused by its first four bytes.
func (*Protocol) MaxRequest() (handshake, open int) { return maxLoginFrame + 4, maxFrame + 4 }

// Codec is the gateway.Adapter for a host that has no handshake, and so has chosen the user itself. Its input begins
// with the client's first byte, and it does not check credentials.
func (p *Protocol) Codec(gw *gateway.Conn) gateway.Codec {
	return newConn(gw, newControl(&p.cfg, protocol.Socket{Secure: gw.Peer().Secure}), nil)
}
