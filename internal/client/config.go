package client

import (
	"time"

	"github.com/oncemq/oncemq/internal/protocol/amqp/engine"
)

// Config holds the client's identity and its failover settings. A zero duration selects the default.
type Config struct {
	// Addrs are the nodes' addresses, as host:port. They are tried in order.
	Addrs []string
	// ContainerID is the AMQP container ID, which identifies the client to the broker. Nonce distinguishes this
	// process from others that use the same ID, and should be random. Seed and Nonce are the client's only
	// sources of randomness.
	ContainerID string
	Nonce       [16]byte
	Seed        uint64
	// Mechanisms returns the SASL mechanisms for one connection, in order of preference. If it is nil, the
	// client uses ANONYMOUS.
	Mechanisms func() []engine.SASLMechanism
	// Hostname, if not empty, is sent in the Open frame.
	Hostname string
	// IdleTimeout is how long a node may be silent while no reply is due. The default is 20 s.
	IdleTimeout time.Duration
	// Silence is how long a node may be silent while a reply is due, before the client moves to another node.
	// The default is 2 s.
	Silence time.Duration
	// MinBackoff and MaxBackoff limit the wait between dials, and default to 20 ms and 5 s. MaxElapsed is how
	// long the client may be without a connection before it shuts down; zero means that it keeps trying.
	MinBackoff, MaxBackoff, MaxElapsed time.Duration
	// IgnoreServerList restricts the client to Addrs. By default it also tries the addresses that nodes
	// advertise.
	IgnoreServerList bool
	// Name and Version, if not empty, are sent in the Open frame.
	Name, Version string
	// Bridge makes the Open frame suit any AMQP 1.0 broker. It also asks another kind of broker to refuse the
	// connection while an earlier one with this ContainerID is open, which may still hold messages.
	Bridge bool
}

func (c Config) withDefaults() Config {
	def := func(v *time.Duration, d time.Duration) {
		if *v <= 0 {
			*v = d
		}
	}
	def(&c.IdleTimeout, 20*time.Second)
	def(&c.Silence, 2*time.Second)
	def(&c.MinBackoff, 20*time.Millisecond)
	def(&c.MaxBackoff, 5*time.Second)
	c.MaxBackoff = max(c.MaxBackoff, c.MinBackoff)
	return c
}
