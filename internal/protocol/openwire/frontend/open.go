package frontend

import (
	"cmp"
	"crypto/sha256"
	"fmt"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/gateway"
	"github.com/oncemq/oncemq/internal/protocol/openwire"
)

// maxID limits the bytes of a connection's ID, which all its other IDs repeat.
const maxID = 512

// identity is what ConnectionInfo has established.
type identity struct {
	id       openwire.ConnectionID
	clientID string
	// credentials is a hash of those that the handshake has checked.
	credentials [sha256.Size]byte
	// opening is the login that waits for the log. active is set from its success until the client's close.
	opening *openwire.ConnectionInfo
	active  bool
	// reconnected means that the client has had an earlier connection.
	reconnected bool
}

// onConnectionInfo opens the connection in the log, which ends the client's previous one. A client logs in again on
// the same socket if its client ID was refused, or if a resource adapter has cleaned the connection up.
func (c *conn) onConnectionInfo(p *openwire.ConnectionInfo) error {
	credentials := sha256.Sum256(fmt.Appendf(nil, "%q%q", p.User, p.Password))
	switch {
	case p.ID == "" || len(p.ID) > maxID:
		return fmt.Errorf("a connection's ID must have 1 to %d bytes", maxID)
	case c.id == "":
		c.identity = identity{id: p.ID, credentials: credentials, opening: p, reconnected: p.FailoverReconnect}
		c.open(p)
	case p.ID != c.id || credentials != c.credentials:
		c.accept(p).finish(unsupported("a change of user or connection ID on one socket: open another connection"))
	default:
		c.opening = p
		c.claimClientID()
	}
	return nil
}

func (c *conn) open(p *openwire.ConnectionInfo) {
	c.converter.JavaClient = c.greeting.ProviderName == "ActiveMQ"
	c.failover.enabled = p.FaultTolerant || p.FailoverReconnect
	hello := gateway.Hello{ClientID: string(p.ID)}
	if c.failover.enabled {
		hello.Nonce = command.LedgerClientNonce
	}
	if p.FailoverReconnect {
		c.replay.start(c)
	}
	c.gw.Open(hello)
}

func (c *conn) Opened() {
	c.outgoing.producer.Connection = openwire.ConnectionID(fmt.Sprintf("ID:oncemq-%x", c.outgoing.base))
	if c.failover.enabled {
		c.failover.open(c.reconnected, func(no *gateway.Refusal) {
			c.Refused(no)
			c.gw.Close(command.EndForced, no.Description)
		})
	}
	c.claimClientID()
}

// Refused leaves a client that can fail over without an answer if only this node is at fault.
func (c *conn) Refused(no *gateway.Refusal) {
	if no.Condition != command.CondForced || !c.failover.enabled {
		c.refuseLogin(c.opening, exceptionOf(no))
	}
}

// claimClientID completes a login.
func (c *conn) claimClientID() {
	p := c.opening
	id := cmp.Or(p.ClientID, string(p.ID))
	c.gw.Catalog().ClaimClientID(id, false, func(no *gateway.Refusal) {
		c.opening = nil
		if no == nil {
			c.clientID, c.active = id, true
			c.accept(p).ok()
			return
		}
		c.refuseLogin(p, &openwire.Exception{Class: openwire.ClassInvalidClientID, Text: no.Description})
		if p.FailoverReconnect {
			c.gw.Close(command.EndForced, no.Description)
		}
	})
}
