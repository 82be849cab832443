package server

import (
	"strings"
	"testing"

	"golang.org/x/time/rate"

	"github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/protocol/amqp"
	"github.com/oncemq/oncemq/internal/protocol/amqp/engine"
)

// subscribe attaches to an unshared durable subscription, which takes it from an earlier client.
func (n *loggedNode) subscribe() *client {
	n.t.Helper()
	c := n.connect("service")
	a := amqp.NewAttach("audit", amqp.RoleReceiver)
	a.Source = &amqp.Source{
		Address: message.Some("topic://prices"), Durable: amqp.DurabilityUnsettledState, ExpiryPolicy: amqp.ExpiryNever,
	}
	_, err := c.begin().Attach(*a)
	must(n.t, err)
	c.await(engine.LinkAttached)
	return c
}

func TestTakeoversAreLoggedAtALimitedRate(t *testing.T) {
	t.Parallel()
	n := startLogged(t)
	first := n.subscribe()
	second := n.subscribe()
	n.logs(first.nc, "connection.detached", `address=prices reason="another consumer has taken over`)
	first.await(engine.LinkDetached)
	first.begin() // its connection stays

	n.s.detachLines.SetBurst(0)
	third := n.subscribe()
	second.await(engine.LinkDetached)
	n.s.detachLines.SetLimit(rate.Inf)
	n.subscribe()
	n.logs(third.nc, "connection.detached", "omitted=1")
	if lines := strings.Count(n.log.String(), "connection.detached"); lines != 2 {
		t.Errorf("the log has %d such lines, want 2", lines)
	}
}
