package state

import (
	"slices"
	"strings"

	"github.com/oncemq/oncemq/internal/broker/command"
)

// A consumer can use a qualified name, address::queue. For a topic, the second half is the name of a
// subscription. For a queue, it repeats the queue's name. This lets a client read a subscription that it did
// not create. The state only looks the name up, and the gateway creates a missing subscription. The name can also
// stand for another queue: see queueUnder.

// separator joins the two halves of a qualified name. No address may contain it.
const separator = "::"

// otherQueue returns the queue, other than a, that a::name can stand for, or nil. Artemis has queues with their own
// names under an address, which become plain queues here. Under a topic, a route must lead to the queue.
func (ad *addressTable) otherQueue(a *address, name string) *address {
	q := ad.byName[name]
	if a == nil || q == nil || q == a || q.topic || !ad.cluster.has(command.QualifiedQueues) {
		return nil
	}
	if command.IsTemporary(a.name) || command.IsTemporary(name) {
		return nil
	}
	if a.topic && !slices.ContainsFunc(ad.routes.from.AppendTo(nil, a.name), func(r *route) bool { return r.To == name }) {
		return nil
	}
	return q
}

// sentTo returns the address that a sender's name stands for, or nil. For a qualified name, the gateway has checked
// the permission on both halves. If the first is a queue that passes its messages on to the second, the send goes to
// the first, so that it takes the other routes too.
func (ad *addressTable) sentTo(name string) *address {
	if a := ad.byName[name]; a != nil {
		return a
	}
	if a := ad.withoutHints(name); a != nil {
		return a
	}
	first, second, _ := strings.Cut(name, separator)
	a := ad.byName[first]
	q := ad.otherQueue(a, second)
	if q == nil || a.topic || !ad.cluster.has(command.QualifiedSendsTakeRoutes) {
		return q
	}
	if ad.routes.feeds(first, second) || (ad.isQueueOf(q, a) && ad.routes.reaches(first, second)) {
		return a
	}
	return q
}

// checkQualifiedSend refuses a send to topic::queue that would skip the selector of that bound queue, or a route to an
// address outside the topic. It cannot go to the topic instead, because the other subscribers must not get it.
func (ad *addressTable) checkQualifiedSend(name string) *command.Refusal {
	first, second, qualified := strings.Cut(name, separator)
	if !qualified {
		return nil
	}
	topic := ad.byName[first]
	q := ad.otherQueue(topic, second)
	if q == nil || !topic.topic || !ad.isQueueOf(q, topic) {
		return nil
	}
	for r := range ad.routes.from.Of(first).From(0) {
		to := ad.byName[r.To]
		skipsSelector := to == q && r.filter != nil
		if r.Owner == "" && (skipsSelector || !ad.isQueueOf(to, topic)) {
			return refusal(command.CondNotAllowed, "a send to %+q would skip a route or selector of the topic: "+
				"send to %+q, or straight to the queue %+q", name, first, second)
		}
	}
	return nil
}

// withoutHints returns the address that a missing name with hints stands for, or nil. A consumer of that name reads
// this address, so a new one would collect messages that nobody gets.
func (ad *addressTable) withoutHints(name string) *address {
	plain, hinted := command.CutHints(name)
	if !hinted || ad.byName[name] != nil || !ad.cluster.has(command.SendsIgnoreHints) {
		return nil
	}
	if command.IsTemporary(plain) || command.IsWildcard(plain) || !validName(plain) {
		return nil
	}
	return ad.byName[plain]
}

// checkHintedSend checks the permission on the result of withoutHints. The gateway has checked only the whole name.
func (ad *addressTable) checkHintedSend(name string, c *conn) *command.Refusal {
	a := ad.withoutHints(name)
	if a == nil || c.client.key.principal == command.Anonymous || ad.access.permitOf(c).Allows(command.PermSend, a.name) {
		return nil
	}
	return refusal(command.CondUnauthorized, "%+.300q stands for %+q, on which the user lacks the send permission",
		name, a.name)
}
