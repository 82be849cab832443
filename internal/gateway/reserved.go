package gateway

import (
	"fmt"
	"strings"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/message/forward"
)

// Login returns USER@CLUSTER, by which an outbox's row names the broker that it is for.
func (c *Conn) Login() string { return c.opts.Principal + c.node.loginSuffix() }

func (n *Node) loginSuffix() string { return fmt.Sprintf("@%x", n.cfg.ClusterID()) }

// checkReservation refuses an outbox's row that may be for another cluster. Programs with different brokers can share a
// table, and a refused row stays there until its own relay sends it.
func (n *Node) checkReservation(payload []byte) *Refusal {
	if login, isReserved := forward.ReservationOf(payload); !isReserved || strings.HasSuffix(login, n.loginSuffix()) {
		return nil
	}
	return refuse(command.CondNotAllowed,
		"the row may be for another broker, so it waits for the relay of the Java application that wrote it")
}
