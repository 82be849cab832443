package frontend

import (
	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/gateway"
	"github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/protocol/amqp"
)

// bareDeleteOnClose is how Apache.NMS.AMQP writes the default lifetime policy, which should be a described list.
const bareDeleteOnClose message.Symbol = "delete-on-close"

// temporaryOf reads a dynamic terminus, and refuses one that is not supported or not permitted. The default is a queue
// that is deleted when its link closes.
func (c *conn) temporaryOf(
	address string, durable amqp.TerminusDurability, properties message.Map, capabilities []message.Symbol,
) (t gateway.Temporary, err *amqp.Error) {
	topic := symbolIn(capabilities, amqp.CapTemporaryTopic) || symbolIn(capabilities, amqp.CapTopic)
	switch {
	case address != "":
		return t, refuse(amqp.ErrCondInvalidField, "a dynamic terminus must not have an address: the broker chooses it")
	case durable != amqp.DurabilityNone:
		return t, notImplemented("a durable dynamic node")
	case topic && (symbolIn(capabilities, amqp.CapTemporaryQueue) || symbolIn(capabilities, amqp.CapQueue)):
		return t, refuse(amqp.ErrCondInvalidField,
			"a dynamic node must be a queue or a topic, but its capabilities ask for both")
	}
	for _, s := range []message.Symbol{amqp.CapShared, amqp.CapGlobal} {
		if symbolIn(capabilities, s) {
			return t, notImplemented("a dynamic node with the capability " + string(s))
		}
	}
	if policy, ok := amqp.LifetimePolicyOf(properties); ok {
		t.Lifetime = command.Lifetime(policy - amqp.DeleteOnClose)
	} else if v, _ := properties.Lookup(string(amqp.PropLifetimePolicy)); v != nil && v != bareDeleteOnClose {
		return t, refuse(amqp.ErrCondInvalidField,
			"the dynamic node's lifetime-policy is not one of the four that AMQP defines")
	}
	t.Kind = command.DynamicQueue
	if topic {
		t.Kind = command.DynamicTopic
	}
	return t, amqpError(c.gw.CheckTemporary(t))
}

// nodeProperties returns the properties that describe a dynamic node in the answer to its Attach.
func nodeProperties(t gateway.Temporary) message.Map {
	return message.Map{{Key: amqp.PropLifetimePolicy, Value: amqp.DeleteOnClose + amqp.LifetimePolicy(t.Lifetime)}}
}
