package core

import (
	"strings"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/message/jms"
)

// Destination is an address as the broker names it, with what is known about its kind.
type Destination struct {
	Name      string
	Routing   Routing
	Temporary bool
	// Prefixed is set if the client wrote the address with one of HornetQ's prefixes. Artemis clients do that with
	// the option enable1xPrefixes.
	Prefixed bool
}

// prefixes gives the start of an address for each kind of destination.
type prefixes [jms.TemporaryTopic + 1]string

// hornetQPrefixes begin HornetQ's addresses, and replyPrefixes Artemis's JMSReplyTo. Read only.
var (
	hornetQPrefixes = prefixes{
		jms.Queue: "jms.queue.", jms.Topic: "jms.topic.",
		jms.TemporaryQueue: "jms.tempqueue.", jms.TemporaryTopic: "jms.temptopic.",
	}
	replyPrefixes = prefixes{
		jms.Queue: "queue://", jms.Topic: "topic://",
		jms.TemporaryQueue: "temp-queue://", jms.TemporaryTopic: "temp-topic://",
	}
)

// match returns the kind whose prefix begins the address, or jms.UnknownKind.
func (p *prefixes) match(address string) jms.DestinationKind {
	for kind, prefix := range p {
		if prefix != "" && strings.HasPrefix(address, prefix) {
			return jms.DestinationKind(kind)
		}
	}
	return jms.UnknownKind
}

// ParseAddress removes a prefix such as "jms.queue." from an address or a queue name. Without one, the routing is
// RoutingUnsaid. All versions are treated alike, as AMQP clients are.
func ParseAddress(_ Version, address string) Destination {
	kind := hornetQPrefixes.match(address)
	return destinationOf(address[len(hornetQPrefixes[kind]):], kind, kind != jms.UnknownKind)
}

func destinationOf(name string, kind jms.DestinationKind, prefixed bool) Destination {
	d := Destination{Name: name, Routing: Anycast, Temporary: kind.IsTemporary(), Prefixed: prefixed}
	if kind == jms.UnknownKind {
		d.Routing = RoutingUnsaid
	} else if kind.IsTopic() {
		d.Routing = Multicast
	}
	return d
}

// Address returns the name that a client of the given version uses for d.
func (d Destination) Address(v Version) string {
	if v.HornetQ() || d.Prefixed {
		return hornetQPrefixes[d.kind()] + d.Name
	}
	return d.Name
}

func (d Destination) kind() jms.DestinationKind {
	switch {
	case d.Routing == Anycast && d.Temporary:
		return jms.TemporaryQueue
	case d.Routing == Anycast:
		return jms.Queue
	case d.Routing == Multicast && d.Temporary:
		return jms.TemporaryTopic
	case d.Routing == Multicast:
		return jms.Topic
	default:
		return jms.UnknownKind
	}
}

// cutPrefix moves a prefix of either family from a destination's name into its kind.
func cutPrefix(d jms.Destination) jms.Destination {
	const longestPrefix = len("jms.tempqueue.")
	start := string(d.Name[:min(len(d.Name), longestPrefix)])
	for _, family := range [...]*prefixes{&replyPrefixes, &hornetQPrefixes} {
		if kind := family.match(start); kind != jms.UnknownKind {
			return jms.Destination{Name: d.Name[len(family[kind]):], Kind: kind}
		}
	}
	return d
}

// storedDestination gives a temporary destination that a client has named the address that it has in the broker.
func storedDestination(d jms.Destination) jms.Destination {
	if !d.Kind.IsTemporary() || command.IsTemporary(string(d.Name)) {
		return d
	}
	routing := command.Anycast
	if d.Kind.IsTopic() {
		routing = command.Multicast
	}
	d.Name = []byte(command.TemporaryAddress(routing, string(d.Name)))
	return d
}

// forClient reverses storedDestination. It also sets the kind of a temporary destination that the broker has named.
func (d Destination) forClient() Destination {
	if !command.IsTemporary(d.Name) {
		return d
	}
	d.Temporary, d.Routing = true, Anycast
	if command.TemporaryRouting(d.Name) == command.Multicast {
		d.Routing = Multicast
	}
	if name, ok := command.TemporaryName(d.Name); ok {
		d.Name = name
	}
	return d
}

// SplitSubscription returns the client ID, if any, and the subscription's name in the name of a queue. JMS clients join
// them with a dot, and escape dots and backslashes in both. A name of another form is taken as it is.
func SplitSubscription(queue string) (clientID, name string) {
	var part []byte
	var parts []string
	for i := 0; i < len(queue); i++ {
		switch c := queue[i]; {
		case c == '.':
			parts, part = append(parts, string(part)), part[:0]
		case c == '\\' && i+1 < len(queue):
			i++
			part = append(part, queue[i])
		default:
			part = append(part, c)
		}
	}
	switch {
	case len(parts) == 0:
		return "", string(part)
	case len(parts) == 1 && parts[0] != "" && len(part) > 0:
		return parts[0], string(part)
	}
	return "", queue
}
