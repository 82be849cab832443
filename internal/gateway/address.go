package gateway

import (
	"cmp"
	"errors"
	"strings"
	"unicode/utf8"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/message/selector"
)

// The reserved addresses. They store nothing: a protocol that has no requests of its own for outcomes can offer them as
// messages to these addresses (amqp-extensions.md).
const (
	AddressOutcome  = "$oncemq.outcome"
	AddressTx       = "$oncemq.tx"
	AddressPrepared = "$oncemq.prepared"
	AddressOutbox   = "$oncemq.outbox"
)

// TakesQuestions reports whether a message to an address is a request that the node answers itself.
func TakesQuestions(address string) bool {
	return address == AddressOutcome || address == AddressPrepared
}

// IsReserved reports whether an address is one of the reserved addresses.
func IsReserved(address string) bool {
	return address == AddressTx || address == AddressOutbox || TakesQuestions(address)
}

// checkAddress checks the name of a queue or topic.
func checkAddress(address string) *Refusal {
	switch {
	case address == "" || len(address) > command.NameLimit(address):
		return refuse(command.CondInvalid, "an address must have 1 to 255 bytes")
	case !utf8.ValidString(address):
		return refuse(command.CondInvalid, "an address must be valid UTF-8")
	case address[0] == '$':
		return refuse(command.CondNotFound, "addresses that begin with $ are reserved, and this one doesn't exist")
	}
	for _, r := range address {
		if r < 0x20 || (r >= 0x7f && r < 0xa0) {
			return refuse(command.CondInvalid, "an address must not contain control characters")
		}
	}
	for _, prefix := range []string{"temp-queue://", "temp-topic://"} {
		if strings.HasPrefix(address, prefix) {
			return notImplemented("an address with the prefix " + prefix)
		}
	}
	return nil
}

// Destination is an address that the connection's user may send to. Only Conn.Route and Conn.RouteReply create one.
type Destination struct {
	name string
	// Routing says whether the address must be a queue or a topic.
	Routing command.Routing
	// DropIfGone makes a send succeed without a trace if the address is temporary and no longer exists. It has no effect
	// below feature level 4.
	DropIfGone bool
	// MustExist keeps a send from creating the address.
	MustExist bool
	// qualified is the whole name if it was given as address::queue, which never creates it.
	qualified string
}

// Name returns the address.
func (d Destination) Name() string { return d.name }

// proposed returns the name by which commands refer to it.
func (d Destination) proposed() string { return cmp.Or(d.qualified, d.name) }

// Route checks an address and the user's permission to send to it. For a management address, the permission depends on
// the message, so the send checks it. A name of the form address::queue stands for that queue.
func (c *Conn) Route(address string, routing command.Routing) (Destination, *Refusal) {
	address = c.sendable(address)
	if first, queue, qualified := strings.Cut(address, "::"); qualified {
		return c.routeQualified(first, queue, routing)
	}
	if IsManagement(address) || address == AddressOutbox {
		return Destination{name: address, Routing: routing}, nil
	}
	if !IsReserved(address) {
		if r := cmp.Or(checkAddress(address), checkComposite(address)); r != nil {
			return Destination{}, r
		}
	}
	if r := c.access.check(command.PermSend, address); r != nil {
		return Destination{}, r
	}
	return Destination{name: address, Routing: routing}, nil
}

// routeQualified is Route for address::queue. The state decides whether the two belong together.
func (c *Conn) routeQualified(address, queue string, routing command.Routing) (Destination, *Refusal) {
	if routing == command.Multicast || !c.has(command.QualifiedQueues) {
		return Destination{}, notImplemented("sending to one subscription instead of its topic")
	}
	for _, name := range []string{address, queue} {
		if r := checkAddress(name); r != nil {
			return Destination{}, r
		}
		if r := c.access.check(command.PermSend, name); r != nil {
			return Destination{}, r
		}
	}
	return Destination{name: queue, Routing: command.Anycast, qualified: address + "::" + queue}, nil
}

// target is a destination together with whether a send creates it. For a temporary address, create means DropIfGone.
type target struct {
	Destination
	create bool
}

func (c *Conn) targetOf(to Destination) target {
	if command.IsTemporary(to.name) {
		return target{to, to.DropIfGone && c.has(command.GoneTemporaryDrops)}
	}
	return target{to, to.qualified == "" && !to.MustExist && MissingService(to.name) == nil && c.access.mayCreate(to.name)}
}

// Source is what a consumer reads.
type Source struct {
	Address string
	// Routing says whether the address must be a queue or a topic.
	Routing command.Routing
	// Queue, if set, names a subscription of the address, or the address itself if that is a queue. A consumer
	// creates a missing subscription if the topic's policy has auto-create.
	Queue string
	// SubscriptionID, if not zero, names an existing subscription instead: see Catalog.QuerySubscription.
	SubscriptionID uint64
	// Browse asks for copies of a queue's messages. It means nothing for a topic.
	Browse bool
	// hinted means that the client's name ended in hints: see command.CutHints.
	hinted bool
}

// existing reports whether the source names a queue or subscription that the state only looks up.
func (s Source) existing() bool { return s.Queue != "" || s.SubscriptionID != 0 }

// CheckSource checks a source and the user's permission to read it. It returns the source as the broker understands it:
// wildcards and events are topics, and Browse is cleared for a topic. Session.AddConsumer makes the same check.
func (c *Conn) CheckSource(s Source) (Source, *Refusal) {
	if plain, ok := s.withoutHints(); ok && !c.access.has(command.PermConsume, s.Address) {
		s = plain // the user could not read an address of the whole name
	}
	name := s.Address
	if strings.HasPrefix(name, command.EventsPrefix) {
		s.Routing, name = command.Multicast, name[1:]
	}
	if r := checkAddress(name); r != nil {
		return s, r
	}
	if !s.existing() && s.Routing == command.AnyRouting && command.IsWildcard(s.Address) {
		s.Routing = command.Multicast
	}
	s.Browse = s.Browse && (s.Routing != command.Multicast || s.SubscriptionID != 0)
	switch {
	case command.IsTemporary(s.Address):
		return s, c.access.checkClaim(s.Address) // the state admits only its owner
	case s.Browse:
		return s, c.access.check(command.PermBrowse, s.Address)
	}
	return s, c.access.check(command.PermConsume, s.Address)
}

// Temporary asks for a new temporary address, which the state names. The zero value asks for none.
type Temporary struct {
	Kind     command.Dynamic
	Lifetime command.Lifetime
}

func (t Temporary) wanted() bool { return t.Kind != command.DynamicNone }

// endsWithLink reports whether the address is deleted with the producer or consumer that created it.
func (t Temporary) endsWithLink() bool { return t.wanted() && t.Lifetime == command.UntilClosed }

// prefix returns the start of the address's name.
func (t Temporary) prefix() string {
	if t.Kind == command.DynamicTopic {
		return command.TemporaryTopicPrefix
	}
	return command.TemporaryQueuePrefix
}

// CheckTemporary checks the user's permission to create a temporary address. Adding a producer or consumer makes the
// same check.
func (c *Conn) CheckTemporary(t Temporary) *Refusal {
	return c.access.check(command.PermCreate, t.prefix())
}

// ParseSelector turns a JMS selector into the form that ConsumerOptions.Filter takes at the cluster's feature level.
func (c *Conn) ParseSelector(text string) ([]byte, *Refusal) {
	s, err := selector.Parse(text)
	if syntax := (*selector.SyntaxError)(nil); errors.As(err, &syntax) {
		return nil, c.refuseSelector(syntax)
	} else if err != nil {
		return nil, refuse(command.CondInvalid, err.Error())
	}
	if !c.has(command.TypedSelectors) {
		return s.AppendUntyped(nil), nil
	}
	return s.AppendTo(nil), nil
}

func (c *Conn) refuseSelector(why error) *Refusal {
	r := refuse(command.CondInvalid, "the selector isn't valid: "+why.Error())
	c.NoteRefusal("", r)
	return r
}
