package frontend

import (
	"slices"

	"github.com/oncemq/oncemq/internal/gateway"
	"github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/protocol/amqp"
)

// offers are the capabilities that Open offers to everybody. Each is real: a client that finds one here doesn't look
// for another way.
var offers = []message.Symbol{
	amqp.CapAnonymousRelay,  // send.go: a message goes where its "to" says
	amqp.CapDelayedDelivery, // the state: x-opt-delivery-time
	amqp.CapSharedSubs,      // topic.go
}

// The values of the sole-connection policies that the broker has (AMQP Enforcing Connection Uniqueness 1.0).
const (
	refuseConnection uint32 = 0
	weakDetection    uint32 = 1
)

// soleProperties tell a client what sole-connection-for-container means here: a second connection is refused, but only
// if it asks for the capability too.
var soleProperties = message.Map{
	{Key: amqp.PropSoleDetection, Value: weakDetection}, {Key: amqp.PropSoleEnforcement, Value: refuseConnection},
}

// onOpen proposes the connection; the answer waits until that is applied [1.4].
func (c *conn) onOpen(o *amqp.Open) {
	c.quirks = quirksOf(o.Properties)
	hello := gateway.Hello{ClientID: o.ContainerID, Sole: symbolIn(o.DesiredCapabilities, amqp.CapSoleConnection)}
	nonce, _ := o.Properties.Lookup(string(amqp.PropNonce))
	if id, ok := nonce.(message.UUID); ok && id != (message.UUID{}) &&
		symbolIn(o.DesiredCapabilities, amqp.CapOncemqClient) {
		attempt, _ := o.Properties.Lookup(string(amqp.PropAttempt))
		n, _ := unsigned(attempt)
		hello.Nonce, hello.Attempt, hello.Heartbeats = id, uint32(n), true
		c.ours = true
	}
	c.gw.Open(hello)
}

// Opened answers the client's Open.
func (c *conn) Opened() {
	o := amqp.NewOpen(c.cfg.ContainerID)
	o.OfferedCapabilities = slices.Clone(offers)
	if c.ours {
		o.OfferedCapabilities = append(o.OfferedCapabilities, amqp.CapOncemqClient)
	}
	o.Properties = message.Map{{Key: amqp.PropProduct, Value: "OncemQ"}, {Key: amqp.PropVersion, Value: c.cfg.Version}}
	if symbolIn(c.eng.Remote().DesiredCapabilities, amqp.CapSoleConnection) {
		o.OfferedCapabilities = append(o.OfferedCapabilities, amqp.CapSoleConnection)
		o.Properties = append(o.Properties, soleProperties...)
	}
	if c.ours {
		o.Properties = append(o.Properties, c.txLimits()...)
	}
	if list := c.servers(); len(list) > 0 {
		o.Properties = append(o.Properties, message.Pair{Key: amqp.PropFailoverServerList, Value: list})
	}
	if err := c.eng.Open(*o); err != nil {
		c.gw.Force("the answer to open can't be sent")
	}
}

// servers is the failover-server-list: all other nodes (conformance.md row 10). It names no scheme, so a client keeps
// to the one it came with; that is why over WebSocket there is none: members tell each other no addresses of such
// listeners.
func (c *conn) servers() (list message.List) {
	for _, s := range c.others() {
		list = append(list, message.Map{
			{Key: amqp.InfoNetworkHost, Value: s.Host}, {Key: amqp.InfoPort, Value: int32(s.Port)},
		})
	}
	return list
}

// others are the other nodes as this client reaches them; none where nobody knows.
func (c *conn) others() []Server {
	if c.cfg.Servers == nil || c.gw.Peer().Web {
		return nil
	}
	return c.cfg.Servers(c.gw.Peer().Secure)
}

// Refused answers in the form that Qpid JMS understands: Open{connection-establishment-failed}, then Close.
func (c *conn) Refused(r *gateway.Refusal) {
	err := amqpError(r)
	if !c.ours && err.Condition != amqp.ErrCondConnectionForced {
		c.gw.LogRefusal(r.Description) // Qpid's failover transport retries in silence
	}
	if err.Condition == amqp.ErrCondInvalidField {
		err.Info = message.Map{{Key: amqp.InfoInvalidField, Value: amqp.InfoContainerID}}
		asked, _ := c.eng.Remote().Properties.Lookup(string(amqp.PropSoleEnforcement))
		if policy, _ := unsigned(asked); policy != uint64(refuseConnection) {
			err.Description += "; the sole-connection-enforcement-policy close-existing is not supported"
		}
	}
	_ = c.eng.Close(err)
}
