package server

import (
	"fmt"
	"net"
	"net/netip"
	"testing"

	"github.com/oncemq/oncemq/internal/protocol/amqp"
	"github.com/oncemq/oncemq/internal/protocol/amqp/engine"
	"github.com/oncemq/oncemq/internal/security/auth"
	"github.com/oncemq/oncemq/internal/testing/testkit"
)

func behindProxy(c *Config) { c.IsProxy = netip.Addr.IsLoopback }

// dialFor connects as a proxy does for a client.
func (n *node) dialFor(client string) net.Conn {
	nc := n.dial()
	_, err := fmt.Fprintf(nc, "PROXY TCP4 %s 192.0.2.1 40000 5672\r\n", client)
	testkit.Must(n.t, err)
	return nc
}

func TestLoginRulesSeeTheClientBehindAProxy(t *testing.T) {
	n := guarded(t, newFakeUsers(t), behindProxy, func(c *Config) {
		c.Plain = true
		c.TrustsNetwork = netip.MustParsePrefix("192.0.2.8/32").Contains
	})
	n.lockOut(func() amqp.SASLCode {
		return code(t, login(t, n.dialFor("192.0.2.7"), scramOf(t, auth.ScramSHA256, "alice", "guess")))
	})
	for client, admitted := range map[string]bool{"192.0.2.8": true, "192.0.2.9": false, "127.0.0.1": false} {
		if err := login(t, n.dialFor(client), engine.Plain("alice", "secret")); (err == nil) != admitted {
			t.Errorf("a password in clear from %s: %v", client, err)
		}
	}
}

func TestLimitPerHostAppliesToTheClientsOfAProxy(t *testing.T) {
	n := guarded(t, newFakeUsers(t), behindProxy, func(c *Config) { c.MaxPendingPeer = 1 })
	n.dial()
	n.dial()
	for _, client := range []string{"192.0.2.7", "192.0.2.7", "192.0.2.8"} {
		n.dialFor(client)
	}
	testkit.Await(t, "the end of only one connection", func() bool {
		n.s.mu.Lock()
		defer n.s.mu.Unlock()
		return n.s.closed["unopened"] == 1 && fmt.Sprint(n.s.pending) == "map[127.0.0.1:2 192.0.2.7:1 192.0.2.8:1]"
	})
}
