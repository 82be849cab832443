package gateway

import (
	"cmp"
	"strings"

	"github.com/oncemq/oncemq/internal/broker/command"
)

// A consumer first asks for its source as it has named it. Only if the state finds nothing does the name get the
// meaning that it has on another broker, so that meaning never hides a queue or a subscription.

// withoutHints returns the source without the hints at the end of its name, and reports whether there were some.
func (s Source) withoutHints() (Source, bool) {
	last := &s.Address
	if s.Queue != "" {
		last = &s.Queue
	}
	*last, s.hinted = command.CutHints(*last)
	return s, s.hinted && !s.Browse
}

// sendable drops the hints from a sender's name if the state would not: if the name is qualified, or if the user could
// not send to an address of the whole name.
func (c *Conn) sendable(name string) string {
	plain, hinted := command.CutHints(name)
	if !hinted || (c.access.has(command.PermSend, name) && !strings.Contains(name, "::")) {
		return name
	}
	if address, queue, _ := strings.Cut(plain, "::"); address == queue {
		return address
	}
	return plain
}

// planFallback decides what the consumer tries next if its source does not exist.
func (k *Consumer) planFallback(o ConsumerOptions) {
	from := o.Source
	switch plain, hinted := from.withoutHints(); {
	case from.Browse, from.SubscriptionID != 0, o.Bridge != nil:
	case hinted && !k.c.has(command.SendsIgnoreHints): // a sender would still create a queue of the whole name
	case hinted:
		o.Source = plain
		k.fallback = func(*Refusal) { k.reopen(o) }
	case from.Queue != "":
		k.fallback = func(notFound *Refusal) { k.checkSubscription(o, notFound) }
	// Only MassTransit's form: without hints, a program may be waiting for a real queue, or for a sender to create it.
	case from.hinted && from.virtualTopic() != "" && !strings.Contains(from.Address, ","):
		o.Source = Source{Address: from.virtualTopic(), Queue: from.Address}
		o.Subscription = command.Subscription{}
		o.FilterText = "" // on Classic, the queue gets every message
		k.fallback = func(*Refusal) { k.reopen(o) }
	}
}

// reopen asks the state again, after it has refused the consumer.
func (k *Consumer) reopen(o ConsumerOptions) {
	var r *Refusal
	if o.Source, r = k.c.CheckSource(o.Source); r != nil {
		k.refuse(r)
		return
	}
	k.replicated = replicatedCredit{} // the state has ignored any early credit
	o.EarlyCredit = false
	k.open(o)
}

// checkSubscription goes on to create the missing subscription of topic::name, if Artemis would create that queue.
func (k *Consumer) checkSubscription(o ConsumerOptions, notFound *Refusal) {
	from, catalog := o.Source, k.c.Catalog()
	if r := checkForeignSource(Source{Address: from.Queue}); r != nil {
		k.giveUp(o, r)
		return
	}
	var namesake *command.AddressInfo
	catalog.ask(&command.AddressQuery{Name: from.Queue[:min(len(from.Queue), maxQueried)]}, nil, func(e *command.Effect) {
		namesake, _ = e.Detail.(*command.AddressInfo) // answers come in order
	})
	catalog.QueryAddress(from.Address, func(topic command.AddressInfo, _ *Refusal) {
		// The consumer may mean a queue that it cannot read, or that lacks its route. A subscription would hide that.
		isQueue := namesake == nil || (namesake.Exists && namesake.Routing == command.Anycast)
		hasTopic := topic.Exists && topic.Routing == command.Multicast && !topic.Temporary
		switch {
		case k.phase != consumerOpening:
		case isQueue:
			k.giveUp(o, notFound)
		case hasTopic && !topic.AutoCreates:
			k.giveUp(o, refuse(notFound.Condition, notFound.Description+"; the topic's policy disables auto-create"))
		case hasTopic, !topic.Exists && topic.Creatable && topic.MayCreate && from.mayBeNewTopic():
			k.createSubscription(o)
		default:
			k.giveUp(o, notFound)
		}
	})
}

// giveUp refuses a consumer that has no subscription to read, unless it may subscribe instead.
func (k *Consumer) giveUp(o ConsumerOptions, r *Refusal) {
	if !o.OrSubscribe {
		k.refuse(r)
		return
	}
	o.Subscription = command.Subscription{Name: o.Source.Queue, Shared: true, Global: true, Durable: true}
	o.Source.Queue = ""
	k.visitor = false
	k.reopen(o)
}

// mayBeNewTopic reports whether the first half of a qualified name can be taken for a topic. Artemis's job::jobs can
// also be a queue, whose senders a new topic would lock out.
func (s Source) mayBeNewTopic() bool {
	return s.Routing != command.Anycast || VirtualTopicOf(s.Queue) == s.Address
}

// createSubscription creates a shared durable subscription, and then reads it. As on Artemis, it keeps the consumer's
// selector unless the consumer has asked for a queue.
func (k *Consumer) createSubscription(o ConsumerOptions) {
	wanted := SubscriptionOptions{
		SubscriptionName: command.SubscriptionName{Name: o.Source.Queue, Durable: true},
		Topic:            o.Source.Address, Shared: true, implicit: k.c.has(command.ImplicitSubscriptions),
	}
	if o.FilterText != "" && o.Source.Routing != command.Anycast {
		wanted.Filter, wanted.FilterText = o.Filter, o.FilterText
	}
	k.c.Catalog().CreateSubscription(wanted, func(_ bool, notCreated *Refusal) {
		if k.phase != consumerOpening {
			return
		}
		k.reopen(o) // even after a refusal, because another consumer may have created it meanwhile
		k.fallback = func(notFound *Refusal) { k.giveUp(o, cmp.Or(notCreated, notFound)) }
	})
}
