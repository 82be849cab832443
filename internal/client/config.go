package client

import (
	"time"

	"github.com/oncemq/oncemq/internal/protocol/amqp/engine"
)

// Config holds the client's identity and its failover settings. A zero duration selects the default.
type Config struct {
	// Addrs are the nodes' addresses, as host:port. They are tried in order.
	Addrs []string
	// ContainerID is the AMQP container ID. Nonce tells this process from others that use the same ID. Seed and
	// Nonce are the client's only sources of randomness.
	ContainerID string
	Nonce       [16]byte
	Seed        uint64
	// Mechanisms returns the SASL mechanisms for one connection, in order of preference. If it is nil, the
	// client uses ANONYMOUS.
	Mechanisms func() []engine.SASLMechanism
	// Hostname, if not empty, is sent in the Open frame.
	Hostname string
	// IdleTimeout is how long a node may be silent while no reply is due.
	IdleTimeout time.Duration
	// Silence is how long a node may be silent while a reply is due.
	Silence time.Duration
	// MinBackoff and MaxBackoff limit the wait between dials. MaxElapsed is how long the client may be without
	// a connection before it gives up; zero means that it never does.
	MinBackoff, MaxBackoff, MaxElapsed time.Duration
	// IgnoreServerList restricts the client to Addrs. By default it also tries the addresses that nodes
	// advertise.
	IgnoreServerList bool
	// Version, if not empty, is sent in the Open frame.
	Version string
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
