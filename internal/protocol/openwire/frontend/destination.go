package frontend

import (
	"slices"
	"strings"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/gateway"
	"github.com/oncemq/oncemq/internal/message/jms"
	"github.com/oncemq/oncemq/internal/protocol/openwire"
)

const (
	// maxParts limits the destinations of a composite send.
	maxParts = 1<<partBits - 1
)

// schemes are the prefixes with which a part of a composite destination states its own kind.
var schemes = map[string]jms.DestinationKind{
	"queue": jms.Queue, "topic": jms.Topic, "temp-queue": jms.TemporaryQueue, "temp-topic": jms.TemporaryTopic,
}

func routingOf(d openwire.Destination) command.Routing {
	if d.Kind.IsTopic() {
		return command.Multicast
	}
	return command.Anycast
}

// temporaryPrefix begins the broker's name for a client's temporary destination. With it, the name counts as generated
// and needs no permission of its own: see command.ClaimedName.
func temporaryPrefix(d openwire.Destination) string {
	return "temporary_destination://" + routingOf(d).String() + "/"
}

// storedName returns a destination under the broker's name for it.
func storedName(d openwire.Destination) openwire.Destination {
	if d.Kind.IsTemporary() && !command.IsTemporary(d.Name) {
		d.Name = command.TemporaryAddress(routingOf(d), temporaryPrefix(d)+d.Name)
	}
	return d
}

// clientName reverses storedName.
func clientName(d openwire.Destination) openwire.Destination {
	name, _ := command.TemporaryName(d.Name)
	if own, ok := strings.CutPrefix(name, temporaryPrefix(d)); ok && strings.HasPrefix(own, "ID:") {
		d.Name = own
	}
	return d
}

// appendParts appends the destinations that a name lists, without repeats.
func appendParts(parts []openwire.Destination, d openwire.Destination) ([]openwire.Destination, *gateway.Refusal) {
	if !strings.Contains(d.Name, ",") {
		return append(parts, d), nil
	}
	for name := range strings.SplitSeq(d.Name, ",") {
		part := openwire.Destination{Kind: d.Kind, Name: strings.TrimSpace(name)}
		if scheme, rest, ok := strings.Cut(part.Name, "://"); ok && schemes[scheme] != jms.UnknownKind {
			part = openwire.Destination{Kind: schemes[scheme], Name: rest}
		}
		if part.Name != "" && !slices.Contains(parts, part) {
			parts = append(parts, part)
		}
		if len(parts) > maxParts {
			break
		}
	}
	if len(parts) == 0 || len(parts) > maxParts {
		return nil, refusal(condDestination, "a composite destination must have 1 to %d parts", maxParts)
	}
	return parts, nil
}

func hasWord(name, word string) bool {
	return strings.Contains(name, word) && slices.Contains(strings.Split(name, "."), word)
}

// addressOf returns the broker's name for one destination. If subscribing is set, it may be a pattern of topics.
func addressOf(d openwire.Destination, subscribing bool) (string, *gateway.Refusal) {
	switch {
	case d.Kind == jms.UnknownKind || d.Name == "":
		return "", refusal(condDestination, "the destination is missing")
	case d.Kind == jms.Topic && strings.HasPrefix(d.Name, gateway.AdvisoryPrefix):
		return "", unsupported("the advisory topic %.300q: use its events or its admin API", d.Name)
	case strings.Contains(d.Name, ","):
		return "", unsupported("the composite destination %.300q, except for sending", d.Name)
	case d.Kind.IsTemporary():
		return storedName(d).Name, nil
	case hasWord(d.Name, command.AnyWords):
		return "", refusal(condDestination, "%.300q has the word #, which is reserved for patterns", d.Name)
	case !hasWord(d.Name, "*") && !hasWord(d.Name, ">"):
		return d.Name, nil
	case !subscribing || d.Kind != jms.Topic:
		return "", unsupported("the wildcard %.300q, except for subscribing to topics", d.Name)
	}
	words := strings.Split(d.Name, ".")
	if at := slices.Index(words, ">"); at >= 0 {
		words = append(words[:at], command.AnyWords)
	}
	return strings.Join(words, "."), nil
}

// virtualTopicOf returns the topic VirtualTopic.X for the queue Consumer.NAME.VirtualTopic.X, and otherwise "".
func virtualTopicOf(d openwire.Destination) string {
	if d.Kind != jms.Queue {
		return ""
	}
	return gateway.VirtualTopicOf(d.Name)
}

// route checks a destination and the permission to send to it.
func (c *conn) route(d openwire.Destination) (to gateway.Destination, no *gateway.Refusal) {
	address, no := addressOf(d, false)
	if no != nil {
		return to, no
	}
	if first, queue, _ := strings.Cut(address, "::"); first == queue && d.Kind == jms.Queue {
		address = queue
	}
	to, no = c.gw.Route(address, routingOf(d))
	to.MustExist = virtualTopicOf(d) != "" // a new queue would hide the subscription of that name from its consumers
	return to, no
}

// onDestinationInfo creates or deletes a queue or topic.
func (c *conn) onDestinationInfo(r *request, p *openwire.DestinationInfo) {
	d := p.Destination
	switch address, no := addressOf(d, false); {
	case no != nil:
		r.finish(no)
	case p.Remove && d.Kind.IsTemporary():
		delete(c.temporaries.own, address)
		c.deleteAddress(r, d, address)
	case p.Remove:
		if c.horizon.admitDeletion(r) {
			c.deleteAddress(r, d, address)
		}
	case d.Kind.IsTemporary():
		c.temporaries.create(r, address)
	case virtualTopicOf(d) != "":
		c.findVirtual(d, true, func(_ gateway.Source, no *gateway.Refusal) { r.finish(no) })
	default:
		c.gw.Catalog().CreateAddress(address, routingOf(d), func(_ bool, no *gateway.Refusal) { r.finish(no) })
	}
}

func (c *conn) unsubscribe(r *request, subscription string) {
	if c.horizon.admitDeletion(r) {
		name := command.SubscriptionName{ClientID: c.clientID, Name: subscription, Durable: true}
		c.gw.Catalog().DeleteSubscription(name, r.finish)
	}
}

// deleteAddress succeeds for a missing address, as ActiveMQ does.
func (c *conn) deleteAddress(r *request, d openwire.Destination, address string) {
	missing := func(no *gateway.Refusal) bool { return no != nil && no.Condition == command.CondNotFound }
	finish := func(no *gateway.Refusal) {
		if missing(no) {
			no = nil
		}
		r.finish(no)
	}
	c.gw.Catalog().DeleteAddress(address, routingOf(d), func(no *gateway.Refusal) {
		topic, name, qualified := strings.Cut(address, "::")
		switch {
		case missing(no) && qualified && d.Kind == jms.Queue:
			c.deleteSubscription(topic, name, finish)
		case missing(no) && virtualTopicOf(d) != "":
			c.deleteSubscription(virtualTopicOf(d), d.Name, finish)
		default:
			finish(no)
		}
	})
}

// deleteSubscription deletes the shared durable subscription that a client takes for a queue, if the topic has it.
func (c *conn) deleteSubscription(topic, name string, done func(*gateway.Refusal)) {
	subscription := command.SubscriptionName{Name: name, Durable: true}
	c.gw.Catalog().QuerySubscription(subscription, func(info command.SubscriptionInfo, no *gateway.Refusal) {
		if info.Topic != topic {
			done(no)
			return
		}
		c.gw.Catalog().DeleteSubscription(subscription, done)
	})
}

// findVirtual returns what the consumer queue of a virtual topic stands for: the queue if it exists, and otherwise the
// user's shared durable subscription of that name. It creates that if create is set.
func (c *conn) findVirtual(d openwire.Destination, create bool, done func(gateway.Source, *gateway.Refusal)) {
	catalog := c.gw.Catalog()
	o := gateway.SubscriptionOptions{
		SubscriptionName: command.SubscriptionName{Name: d.Name, Durable: true}, Topic: virtualTopicOf(d), Shared: true,
	}
	var subscription command.SubscriptionInfo
	catalog.QuerySubscription(o.SubscriptionName, func(info command.SubscriptionInfo, _ *gateway.Refusal) {
		subscription = info // answers come in order
	})
	catalog.QueryAddress(d.Name, func(queue command.AddressInfo, no *gateway.Refusal) {
		switch hasQueue := queue.Exists && !queue.Temporary; {
		case hasQueue && subscription.Messages > 0:
			done(gateway.Source{}, refusal(command.CondIllegalState, "the queue %q hides %d messages in subscription %d, "+
				"which has its name: delete the queue, or move the messages and delete the subscription",
				d.Name, subscription.Messages, subscription.ID))
		case hasQueue || no != nil:
			done(gateway.Source{Address: d.Name, Routing: command.Anycast}, no)
		case !create && !subscription.Exists:
			done(gateway.Source{}, refusal(command.CondNotFound, "%q does not exist before its first consumer", d.Name))
		default:
			catalog.CreateSubscription(o, func(_ bool, no *gateway.Refusal) {
				done(gateway.Source{Address: o.Topic, Queue: o.Name}, no)
			})
		}
	})
}
