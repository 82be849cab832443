package frontend

import (
	"strings"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/gateway"
	"github.com/oncemq/oncemq/internal/message/jms"
)

// The prefixes with which a client names its own temporary queues and topics.
const tempQueue, tempTopic = "/temp-queue/", "/temp-topic/"

// destination is an address of the broker.
type destination struct {
	address string
	routing command.Routing
	// queue is the second part of address::queue, or empty.
	queue string
}

// resolve interprets a destination as users of Artemis or RabbitMQ write it. kind is the value of Artemis's header for
// the routing type, or empty. The first use of a temporary name creates its address.
func (c *conn) resolve(text, kind string) (d destination, no *gateway.Refusal) {
	if strings.HasPrefix(text, tempQueue) || strings.HasPrefix(text, tempTopic) {
		return c.temporary(text)
	}
	if d, no = cutPrefix(text); no != nil {
		return d, no
	}
	if address, queue, qualified := strings.Cut(d.address, "::"); qualified {
		d.address, d.queue = address, queue
		if queue == "" {
			return d, refusal(command.CondInvalid, "%.300q lacks a name after ::", text)
		}
	}
	asked := command.Anycast
	switch strings.ToUpper(kind) {
	case "":
		return d, nil
	case "ANYCAST":
	case "MULTICAST":
		asked = command.Multicast
	default:
		return d, refusal(command.CondInvalid, "the routing type is %.40q, not ANYCAST or MULTICAST", kind)
	}
	if d.routing != command.AnyRouting && d.routing != asked {
		return d, refusal(command.CondInvalid, "%.300q is a %v, so its routing type cannot be %s", text, d.routing, kind)
	}
	d.routing = asked
	return d, nil
}

func cutPrefix(text string) (d destination, no *gateway.Refusal) {
	for _, prefix := range [...]string{"/amq/queue/", "/exchange//"} { // the second is the default exchange
		if name, ok := strings.CutPrefix(text, prefix); ok {
			return destination{address: name, routing: command.Anycast}, nil
		}
	}
	rest, ok := strings.CutPrefix(text, "/exchange/")
	if !ok {
		if d.address, d.routing = command.CutPrefix(text); strings.HasPrefix(text, "/") && d.address == text {
			no = refusal(command.CondInvalid, "%.300q has an unknown prefix: write /queue/NAME or /topic/NAME", text)
		}
		return d, no
	}
	exchange, key, _ := strings.Cut(rest, "/")
	switch {
	case exchange == "amq.topic":
		return destination{address: key, routing: command.Multicast}, nil
	case key == "":
		return destination{address: exchange, routing: command.Multicast}, nil
	}
	return d, refusal(command.CondNotImplemented, "there are no exchanges with routing keys: write /topic/%.100s.%.100s",
		exchange, key)
}

// temporary returns the connection's temporary address of a name. The address itself is random, so that connections can
// use the same name. Commands keep their order, so it can be used before it exists.
func (c *conn) temporary(name string) (d destination, no *gateway.Refusal) {
	if len(name) > maxName {
		return d, refusal(command.CondInvalid, "the name of a temporary queue or topic may have %d bytes", maxName)
	}
	d.routing = command.Anycast
	if strings.HasPrefix(name, tempTopic) {
		d.routing = command.Multicast
	}
	if d.address = c.temporaries[name]; d.address == "" {
		d.address = command.TemporaryAddress(d.routing, c.randomName())
		c.temporaries[strings.Clone(name)] = d.address
		c.gw.Catalog().CreateTemporary(d.address, func(_ bool, no *gateway.Refusal) {
			if no != nil { // it explains why the frame that needs the address fails
				c.Closed(no, false)
			}
		})
	}
	return d, nil
}

// stored returns the destination as a message keeps it.
func (d *destination) stored(m *jms.Message) jms.Destination {
	kinds, routing := [...]jms.DestinationKind{command.Anycast: jms.Queue, command.Multicast: jms.Topic}, d.routing
	if command.IsTemporary(d.address) {
		kinds[command.Anycast], kinds[command.Multicast] = jms.TemporaryQueue, jms.TemporaryTopic
		routing = command.TemporaryRouting(d.address)
	}
	return jms.Destination{Name: m.Keep(d.address), Kind: kinds[routing]}
}

// spell returns a header's value for a stored destination, with which a SEND reaches it.
func spell(d jms.Destination) string {
	name := string(d.Name)
	switch _, routing := command.CutPrefix(name); {
	case name == "", routing != command.AnyRouting, command.IsTemporary(name), d.Kind == jms.UnknownKind:
		return name
	case d.Kind.IsTopic():
		return "/topic/" + name
	}
	return "/queue/" + name
}
