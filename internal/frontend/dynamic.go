package frontend

import (
	"github.com/oncemq/oncemq/internal/amqp"
	"github.com/oncemq/oncemq/internal/command"
)

// dynamicNode is a dynamic node that a terminus asks for; none where dynamic isn't set.
type dynamicNode struct {
	kind  command.Dynamic
	until command.Lifetime
}

// dynamicOf is what the state is asked to make for a terminus that checkDynamic has let through. Who says no lifetime gets delete-on-close, and who says nothing of
// a topic a queue.
func dynamicOf(dynamic bool, properties amqp.Map, capabilities []amqp.Symbol) (n dynamicNode) {
	if !dynamic {
		return n
	}
	n.kind = command.DynamicQueue
	if symbolIn(capabilities, amqp.CapTemporaryTopic) || symbolIn(capabilities, amqp.CapTopic) {
		n.kind = command.DynamicTopic
	}
	if policy, ok := amqp.LifetimePolicyOf(properties); ok {
		n.until = command.Lifetime(policy - amqp.DeleteOnClose)
	}
	return n
}

// dynamicKind is what the state is asked to create. For a user with a quota of queues, the first temporary queue that
// follows a sender of questions is for the replies. Such a user exists only from feature level 3. The two may be in
// different sessions: Qpid JMS creates all temporary queues in a session of its own.
func (c *Conn) dynamicKind(n dynamicNode) command.Dynamic {
	if n.kind != command.DynamicQueue || c.permit == nil || c.permit.Limits.Queues == 0 {
		return n.kind
	}
	for _, p := range inOrder(c.producers) {
		if takesQuestions(p.address) && !p.replyQueue {
			p.replyQueue = true
			return command.DynamicReplies
		}
	}
	return n.kind
}

// goes says that the node goes with the link that made it.
func (n dynamicNode) goes() bool {
	return n.kind != command.DynamicNone && n.until == command.UntilClosed
}

// prefix begins the names that the state makes for such a node.
func (n dynamicNode) prefix() string {
	if n.kind == command.DynamicTopic {
		return command.TemporaryTopicPrefix
	}
	return command.TemporaryQueuePrefix
}

// properties are those of the node, as the answer to the attach says them.
func (n dynamicNode) properties() amqp.Map {
	return amqp.Map{{Key: amqp.PropLifetimePolicy, Value: amqp.DeleteOnClose + amqp.LifetimePolicy(n.until)}}
}

// checkDynamic refuses the dynamic terminus that there is not, or that the user may not make: the right is asked for with the beginning of
// the names that the state makes.
func (c *Conn) checkDynamic(address string, durable amqp.TerminusDurability, properties amqp.Map, capabilities []amqp.Symbol) *amqp.Error {
	n := dynamicOf(true, properties, capabilities)
	switch {
	case address != "":
		return refuse(amqp.ErrCondInvalidField, "a dynamic terminus must not have an address: the broker chooses it")
	case durable != amqp.DurabilityNone:
		return notImplemented("a dynamic node that is durable")
	case n.kind == command.DynamicTopic && (symbolIn(capabilities, amqp.CapTemporaryQueue) || symbolIn(capabilities, amqp.CapQueue)):
		return refuse(amqp.ErrCondInvalidField,
			"a dynamic node must be a queue or a topic, but its capabilities ask for both")
	}
	for _, s := range []amqp.Symbol{amqp.CapShared, amqp.CapGlobal} {
		if symbolIn(capabilities, s) {
			return notImplemented("a dynamic node with the capability " + string(s))
		}
	}
	if v, _ := properties.Lookup(string(amqp.PropLifetimePolicy)); v != nil {
		if _, ok := amqp.LifetimePolicyOf(properties); !ok {
			return refuse(amqp.ErrCondInvalidField,
				"the dynamic node's lifetime-policy is not one of the four that AMQP defines")
		}
	}
	return c.allowed(command.RightCreate, n.prefix())
}
