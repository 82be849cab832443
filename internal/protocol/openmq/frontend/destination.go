package frontend

import (
	"fmt"
	"strings"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/gateway"
	"github.com/oncemq/oncemq/internal/message/jms"
	"github.com/oncemq/oncemq/internal/protocol/openmq"
)

// The bits of JMQDestType.
const (
	typeTopic     = 2
	typeTemporary = 16
)

// destination is a queue or topic under the broker's name for it.
type destination struct {
	address string
	routing command.Routing
}

// destinationNamed translates the client's name for a destination. It is the reverse of clientName.
func destinationNamed(name string, topic, temporary bool) destination {
	d := destination{address: resolveAlias(name), routing: command.Anycast}
	if topic {
		d.routing = command.Multicast
	}
	if address := strings.TrimPrefix(name, d.temporaryPrefix()); command.IsTemporary(address) {
		d.address = address
		return d
	}
	temporary = temporary || strings.HasPrefix(name, openmq.TemporaryQueuePrefix) ||
		strings.HasPrefix(name, openmq.TemporaryTopicPrefix)
	if temporary {
		d.address = command.TemporaryAddress(d.routing, name)
	}
	return d
}

// clientName returns the client's name for a destination. The client rejects a temporary one whose name lacks its
// prefix, so that of another protocol is the prefix and the broker's address.
func (d destination) clientName() string {
	if !d.temporary() {
		return d.address
	}
	if name, _ := command.TemporaryName(d.address); strings.HasPrefix(name, d.temporaryPrefix()) {
		return name
	}
	return d.temporaryPrefix() + d.address
}

func (d destination) temporaryPrefix() string {
	if d.routing == command.Multicast {
		return openmq.TemporaryTopicPrefix
	}
	return openmq.TemporaryQueuePrefix
}

// destinationOf returns the destination that a request names.
func destinationOf(p *openmq.Packet) (destination, *gateway.Refusal) {
	name, _ := p.Properties.String("JMQDestination")
	kind, _ := p.Properties.Int("JMQDestType")
	switch {
	case name == "":
		return destination{}, refusal(command.CondInvalid, "the request names no destination")
	case name == "mq.sys.dmq":
		return destination{}, refusal(command.CondNotImplemented, "mq.sys.dmq is not supported: each queue has its "+
			"own dead-letter queue, whose name is "+command.DeadLetterPrefix+" and the queue's name")
	case strings.HasPrefix(name, "mq.metrics."):
		return destination{}, refusal(command.CondNotImplemented, "the topics mq.metrics.* are not supported: "+
			"read /metrics on the admin port")
	}
	return destinationNamed(name, kind&typeTopic != 0, kind&typeTemporary != 0), nil
}

func (d destination) temporary() bool { return command.IsTemporary(d.address) }

func (d destination) wildcard() bool {
	return d.routing == command.Multicast && !d.temporary() && strings.ContainsAny(d.address, "*>")
}

// kind returns what JMS calls the destination.
func (d destination) kind() jms.DestinationKind {
	switch topic := d.routing == command.Multicast; {
	case topic && d.temporary():
		return jms.TemporaryTopic
	case topic:
		return jms.Topic
	case d.temporary():
		return jms.TemporaryQueue
	}
	return jms.Queue
}

// translateWildcard turns Open MQ's topic pattern into the broker's. There, * is one word, ** is one or more, and a
// final > adds everything below.
func translateWildcard(name string) (string, *gateway.Refusal) {
	const oneOrMore = command.AnyWord + "." + command.AnyWords
	rest, below := strings.CutSuffix(name, ">")
	words := strings.Split(rest, ".")
	for i, word := range words {
		switch {
		case word == "**", word == "" && below && i == len(words)-1:
			words[i], below = oneOrMore, below && i < len(words)-1
		case word != "*" && strings.ContainsAny(word, "*>"):
			return "", refusal(command.CondNotImplemented, fmt.Sprintf(
				"the topic pattern %.300q is not supported: * and ** must be whole words, and > must be last", name))
		}
	}
	if below {
		words = append(words, command.AnyWords)
	}
	return strings.Join(words, "."), nil
}

// onCreateDestination creates a temporary destination. Any other is created, or refused, with the producer or consumer
// that the client adds next, which saves a log entry.
func (c *conn) onCreateDestination(r *request, p *openmq.Packet) {
	d, no := destinationOf(p)
	if no != nil || !d.temporary() {
		r.refuse(no)
		return
	}
	c.gw.Catalog().CreateTemporary(d.address, func(_ bool, no *gateway.Refusal) { r.refuse(no) })
}

func (c *conn) onDestroyDestination(r *request, p *openmq.Packet) {
	switch d, no := destinationOf(p); {
	case no != nil:
		r.refuse(no)
	case !d.temporary():
		r.fail(openmq.StatusNotImplemented, "only temporary destinations can be deleted through this protocol")
	default:
		c.gw.Catalog().DeleteAddress(d.address, d.routing, r.refuse)
	}
}
