package frontend

import (
	"slices"

	"github.com/oncemq/oncemq/internal/gateway"
	"github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/protocol"
	"github.com/oncemq/oncemq/internal/protocol/amqp"
)

// offers are the capabilities that the broker offers to every client. Each must really work, because a client
// that sees one does not look for an alternative.
var offers = []message.Symbol{
	amqp.CapAnonymousRelay,  // a message is routed by its "to" field; see send.go
	amqp.CapDelayedDelivery, // the state machine honours x-opt-delivery-time
	amqp.CapSharedSubs,      // see topic.go
	amqp.CapOutboxReports,   // see send.go
}

// The sole-connection policies that the broker implements (AMQP Enforcing Connection Uniqueness 1.0).
const (
	refuseConnection uint32 = 0
	weakDetection    uint32 = 1
)

// soleProperties tell a client what sole-connection-for-container means here: a second connection is refused,
// but only if it also asks for the capability.
var soleProperties = message.Map{
	{Key: amqp.PropSoleDetection, Value: weakDetection}, {Key: amqp.PropSoleEnforcement, Value: refuseConnection},
}

// onOpen proposes the connection to the log. The answer waits until that is applied, which also ends the
// client's previous connection [1.4].
func (c *conn) onOpen(o *amqp.Open) {
	c.quirks = quirksOf(o.Properties)
	hello := gateway.Hello{ClientID: o.ContainerID, Sole: symbolIn(o.DesiredCapabilities, amqp.CapSoleConnection)}
	hello.ChainsTxs = c.quirks.chainsTxs
	name, _ := o.Properties.Lookup(string(amqp.PropName))
	hello.Name, _ = name.(string)
	long, _ := o.Properties.Lookup(string(amqp.PropLongTransactions))
	hello.LongTxs, _ = long.(bool)
	flags, _ := o.Properties.Lookup(string(amqp.PropTagFlags))
	c.wantsTagFlags, _ = flags.(bool)
	c.handlers, _ = o.Properties.Lookup(string(amqp.PropHandlers))
	nonce, _ := o.Properties.Lookup(string(amqp.PropNonce))
	bridge, _ := o.Properties.Lookup(string(amqp.PropBridge))
	if raw, ok := bridge.([]byte); ok && len(raw) == len(message.UUID{}) {
		// Claims decide between a bridge's connections, so a new one need not wait until the old one has timed out.
		nonce, hello.Sole = message.UUID(raw), false
	}
	if id, ok := nonce.(message.UUID); ok && id != (message.UUID{}) {
		attempt, _ := o.Properties.Lookup(string(amqp.PropAttempt))
		n, _ := unsigned(attempt)
		hello.Nonce = id
		hello.Attempt = uint32(n)
		c.resumable = symbolIn(o.DesiredCapabilities, amqp.CapOncemqClient)
		hello.Heartbeats = c.resumable
	}
	declared, _ := o.Properties.Lookup(string(amqp.PropReconnects))
	if c.resumable && declared != false {
		hello.Failover = gateway.ResumesAllWork
	} else if declared == true {
		hello.Failover = gateway.ResolvesTransactions
	}
	c.gw.Open(hello)
}

// Opened answers the client's Open.
func (c *conn) Opened() {
	o := amqp.NewOpen(c.cfg.ContainerID)
	o.OfferedCapabilities = slices.Clone(offers)
	if c.resumable {
		o.OfferedCapabilities = append(o.OfferedCapabilities, amqp.CapOncemqClient)
	}
	o.Properties = message.Map{{Key: amqp.PropProduct, Value: amqp.Product}, {Key: amqp.PropVersion, Value: c.cfg.Version}}
	if symbolIn(c.eng.Remote().DesiredCapabilities, amqp.CapSoleConnection) {
		o.OfferedCapabilities = append(o.OfferedCapabilities, amqp.CapSoleConnection)
		o.Properties = append(o.Properties, soleProperties...)
	}
	if c.resumable {
		o.Properties = append(o.Properties, c.txLimits()...)
	}
	if cluster := c.gw.ClusterNumber(); cluster != 0 {
		o.Properties = append(o.Properties, message.Pair{Key: amqp.PropCluster, Value: cluster})
	}
	if list := c.servers(); len(list) > 0 {
		o.Properties = append(o.Properties, message.Pair{Key: amqp.PropFailoverServerList, Value: list})
	}
	if err := c.eng.Open(*o); err != nil {
		c.gw.Force("the broker could not send its open frame")
	}
}

// servers returns the failover-server-list, which has all other nodes (conformance.md row 10). It names no
// scheme, so a client keeps the one that it connected with. The list is empty for a WebSocket client, because
// nodes do not know the addresses of each other's WebSocket listeners.
func (c *conn) servers() (list message.List) {
	for _, s := range c.others() {
		list = append(list, message.Map{
			{Key: amqp.InfoNetworkHost, Value: s.Host}, {Key: amqp.InfoPort, Value: int32(s.Port)},
		})
	}
	return list
}

// others returns the other nodes that this client can reach, standbys last. The caller owns the result.
func (c *conn) others() []protocol.Member {
	peer := c.gw.Peer()
	if c.cfg.Cluster == nil || peer.Web {
		return nil
	}
	var active, standbys []protocol.Member
	for _, m := range c.cfg.Cluster.Topology(protocol.Socket{Secure: peer.Secure}).Members {
		switch {
		case m.Standby:
			standbys = append(standbys, m)
		case !m.Self:
			active = append(active, m)
		}
	}
	return append(active, standbys...)
}

// Refused answers in the form that Qpid JMS understands: an Open with connection-establishment-failed, and then
// a Close.
func (c *conn) Refused(r *gateway.Refusal) {
	err := amqpError(r)
	if !c.resumable && err.Condition != amqp.ErrCondConnectionForced {
		c.gw.LogRefusal(r.Description) // Qpid's failover transport retries without reporting the error
	}
	if err.Condition == amqp.ErrCondInvalidField {
		err.Info = message.Map{{Key: amqp.InfoInvalidField, Value: amqp.InfoContainerID}}
		requested, _ := c.eng.Remote().Properties.Lookup(string(amqp.PropSoleEnforcement))
		if policy, _ := unsigned(requested); policy != uint64(refuseConnection) {
			err.Description += "; the sole-connection-enforcement-policy close-existing is not supported"
		}
	}
	_ = c.eng.Close(err)
}
