package command

import "strings"

// prefixes specify whether an address is a queue or a topic, and are not part of its name. They are those of
// JMS destination URIs, of STOMP, and of other brokers.
var prefixes = []struct {
	text    string
	routing Routing
}{
	{"queue://", Anycast},
	{"topic://", Multicast},
	{"/queue/", Anycast},
	{"/topic/", Multicast},
	{"jms.queue.", Anycast},
	{"jms.topic.", Multicast},
}

// CutPrefix returns an address without its prefix, and the kind of address that the prefix names.
func CutPrefix(address string) (name string, routing Routing) {
	for _, p := range prefixes {
		if rest, ok := strings.CutPrefix(address, p.text); ok {
			return rest, p.routing
		}
	}
	return address, AnyRouting
}

// IsAttachable reports whether a client that attaches to an otherwise valid name reaches the queue with that name.
func IsAttachable(name string) bool {
	_, routing := CutPrefix(name)
	return routing == AnyRouting && !IsWildcard(name)
}
