package frontend

import (
	"cmp"
	"crypto/rand"
	"time"

	"github.com/oncemq/oncemq/internal/gateway"
	"github.com/oncemq/oncemq/internal/protocol"
	"github.com/oncemq/oncemq/internal/protocol/openmq"
	"github.com/oncemq/oncemq/internal/transport/sniff"
)

// The login methods, by their names in the protocol.
const (
	LoginBasic  = "basic"
	LoginDigest = "digest"
)

// Config holds a node's settings for Open MQ's protocol. A zero field selects its default.
type Config struct {
	// Cluster supplies the broker list. Without it, clients keep the addresses that they have.
	Cluster protocol.Cluster
	// Login is LoginBasic or LoginDigest. Any other value chooses basic if the client and its connection allow that.
	Login string
	// IdleTimeout is how long a client may be silent (default 40 s). It is pinged after half of that.
	IdleTimeout time.Duration
	// Random fills a slice with random bytes (default crypto/rand). The simulator replaces it.
	Random func(b []byte)
}

// Protocol is Open MQ's protocol with its port mapper. It implements protocol.Directory.
type Protocol struct{ cfg Config }

// New returns the protocol with a node's settings.
func New(cfg Config) *Protocol {
	cfg.IdleTimeout = cmp.Or(cfg.IdleTimeout, 40*time.Second)
	if cfg.Cluster == nil {
		cfg.Cluster = protocol.Topology{}
	}
	if cfg.Random == nil {
		cfg.Random = func(b []byte) { _, _ = rand.Read(b) } // never fails
	}
	return &Protocol{cfg}
}

// Speaks implements protocol.Protocol.
func (*Protocol) Speaks() sniff.Protocol { return sniff.OpenMQ }

// MaxRequest implements protocol.Protocol. After the login, the adapter collects larger packets by itself.
func (*Protocol) MaxRequest() (handshake, open int) { return maxLoginPacket, smallPacket }

// Asks implements protocol.Directory.
func (*Protocol) Asks() sniff.Protocol { return sniff.OpenMQPortMapper }

// Answer implements protocol.Directory.
func (*Protocol) Answer(plainPort, tlsPort uint16) []byte {
	var services []openmq.Service
	if plainPort != 0 {
		services = append(services, openmq.Service{Name: "jms", Port: int(plainPort)})
	}
	if tlsPort != 0 {
		services = append(services, openmq.Service{Name: "ssljms", TLS: true, Port: int(tlsPort)})
	}
	return openmq.AppendPortMap(nil, "oncemq", services...)
}

// Codec is the gateway.Adapter for a host that authenticates clients by itself, such as the simulator. Its input begins
// with HELLO, whose reply is not followed by a request to log in.
func (p *Protocol) Codec(gw *gateway.Conn) gateway.Codec { return newConn(&p.cfg, gw) }
