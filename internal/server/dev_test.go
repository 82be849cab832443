package server

import (
	"net"
	"testing"

	"github.com/oncemq/oncemq/internal/protocol/amqp"
	"github.com/oncemq/oncemq/internal/protocol/amqp/engine"
	"github.com/oncemq/oncemq/internal/security/auth"
)

// Rows 3.
func TestDevNodeAcceptsAnyNameAndPassword(t *testing.T) {
	try := func(n *node, want amqp.SASLCode, mechanisms ...engine.SASLMechanism) {
		t.Helper()
		nc, err := net.Dial("tcp", n.s.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = nc.Close() }()
		if got := code(t, login(t, nc, mechanisms...)); got != want {
			t.Errorf("%s: SASL code %d, want %d", mechanisms[0].Name(), got, want)
		}
	}
	empty := start(t, func(c *Config) { c.Guests, c.Users = true, &fakeUsers{} })
	// Clients prefer SCRAM, which cannot accept an unknown password, so it must not be offered.
	try(empty, amqp.SASLCodeOK, scramOf(t, auth.ScramSHA256, "anybody", "any"), engine.Plain("anybody", "any"))

	withUsers := start(t, func(c *Config) { c.Guests, c.Users = true, newFakeUsers(t) })
	try(withUsers, amqp.SASLCodeOK, engine.Plain("anybody", "any"))
	try(withUsers, amqp.SASLCodeOK, scramOf(t, auth.ScramSHA256, "guest", "guest"))
	try(withUsers, amqp.SASLCodeOK, scramOf(t, auth.ScramSHA256, "alice", "secret"))
	try(withUsers, amqp.SASLCodeAuth, engine.Plain("bob", "wrong"))

	production := guarded(t, newFakeUsers(t), func(c *Config) { c.Guests = true })
	try(production, amqp.SASLCodeAuth, scramOf(t, auth.ScramSHA256, "guest", "guest"))
}
