package frontend

import (
	"slices"
	"strings"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/protocol/core"
)

// destination is an address as a client spells it and as the broker stores it.
type destination struct {
	core.Destination
	spelled, stored string
	// queue is the second half of address::queue, if that differs from the first.
	queue string
	// required is the kind of address that the spelling asks for.
	required command.Routing
	// problem is why the address cannot be used, or nil.
	problem *core.Exception
}

// parseDestination interprets an address as far as its spelling allows. A name without a prefix can still turn out to
// be a temporary address: see destination.learn.
func parseDestination(spelled string) destination {
	d := destination{Destination: core.ParseAddress(core.VersionHornetQ, spelled), spelled: spelled}
	if d.required = brokerRouting(d.Routing); d.required == command.AnyRouting {
		d.Name, d.required = command.CutPrefix(spelled)
	}
	address, queue, qualified := strings.Cut(d.Name, "::")
	d.Name, d.stored = address, address
	switch {
	case command.IsTemporary(d.Name):
		d.Temporary, d.required = true, command.TemporaryRouting(d.Name)
	case d.Temporary:
		d.stored = command.TemporaryAddress(d.required, d.Name)
	}
	d.Routing = coreRouting(d.required)
	switch {
	case spelled == "":
		d.problem = exception(core.CodeNoQueue, "the address is missing")
	case isNotifications(d.Name):
		d.problem = unsupported("the notification address %q: use OncemQ's admin API", d.Name)
	case qualified && queue != address:
		d.queue = queue
	}
	return d
}

func isNotifications(name string) bool {
	return name == "activemq.notifications" || name == "hornetq.notifications"
}

// asTemporary returns the temporary queue or topic of d's name.
func (d destination) asTemporary(routing command.Routing) destination {
	if !d.Temporary {
		d.stored = command.TemporaryAddress(routing, d.Name)
		d.Temporary = true
		d.Routing = coreRouting(routing)
	}
	return d
}

// forReplies reports whether the name was generated for one temporary address. No other address will ever have it, so a
// message to it may be dropped once that is gone.
func (d *destination) forReplies() bool {
	return command.IsGeneratedName(d.Name) || command.IsTemporary(d.Name)
}

// learn adds what the state knows about the address.
func (d *destination) learn(info *command.AddressInfo) {
	if d.fits(info) {
		d.stored = info.Address
		d.Routing = coreRouting(info.Routing)
		d.Temporary = command.IsTemporary(info.Address)
	}
}

// fits reports whether an address exists, and is of the kind that the spelling asks for.
func (d *destination) fits(info *command.AddressInfo) bool {
	return info.Exists && (d.required == command.AnyRouting || d.required == info.Routing)
}

// topicDestination describes a topic by its stored name.
func topicDestination(stored string) core.Destination {
	d := core.Destination{Name: stored, Routing: core.Multicast, Temporary: command.IsTemporary(stored)}
	if name, ok := command.TemporaryName(stored); ok {
		d.Name = name
	}
	return d
}

func brokerRouting(r core.Routing) command.Routing {
	switch r {
	case core.Anycast:
		return command.Anycast
	case core.Multicast:
		return command.Multicast
	default:
		return command.AnyRouting
	}
}

func coreRouting(r command.Routing) core.Routing {
	switch r {
	case command.Anycast:
		return core.Anycast
	case command.Multicast:
		return core.Multicast
	default:
		return core.RoutingUnsaid
	}
}

// sharedPrefix begins the queue name of a shared JMS subscription that is not durable.
const sharedPrefix = "nonDurable."

// parseSubscription returns the subscription that a queue name stands for. Splitting the name makes it the same
// subscription for every protocol.
func parseSubscription(queue string, durable bool) command.SubscriptionName {
	rest, shared := strings.CutPrefix(queue, sharedPrefix)
	clientID, name := core.SplitSubscription(rest)
	return command.SubscriptionName{ClientID: clientID, Name: name, Durable: durable && !shared}
}

var escaper = strings.NewReplacer(`\`, `\\`, `.`, `\.`)

// literalSubscription returns the subscription that an operator creates under a queue's name. It differs from
// parseSubscription's if the name has one dot, or a backslash.
func literalSubscription(queue string) command.SubscriptionName {
	return command.SubscriptionName{Name: queue, Durable: true}
}

// subscriptionsNamed returns the subscriptions that a queue name can stand for, the most likely first.
func subscriptionsNamed(queue string) []command.SubscriptionName {
	names := slices.Compact([]command.SubscriptionName{parseSubscription(queue, true), parseSubscription(queue, false)})
	if literal := literalSubscription(queue); literal != names[0] {
		names = append(names, literal)
	}
	return names
}

// queueName returns a name under which subscriptionsNamed finds a subscription.
func queueName(s command.SubscriptionName) string {
	switch {
	case s.ClientID != "":
		return escaper.Replace(s.ClientID) + "." + escaper.Replace(s.Name)
	case slices.Contains(subscriptionsNamed(s.Name), s):
		return s.Name
	}
	return escaper.Replace(s.Name)
}
