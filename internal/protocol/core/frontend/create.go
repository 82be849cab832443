package frontend

import (
	"cmp"
	"slices"
	"strings"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/gateway"
	"github.com/oncemq/oncemq/internal/protocol/core"
)

func (cat *catalog) createAddress(p *core.CreateAddress, done func(*core.Exception)) {
	d := parseDestination(p.Address)
	anycast, multicast := slices.Contains(p.Routing, core.Anycast), slices.Contains(p.Routing, core.Multicast)
	routing := command.Multicast
	if anycast {
		routing = command.Anycast
	}
	switch {
	case gateway.IsManagement(d.Name):
		done(exceptionOf(gateway.NoManagement()))
	case isNotifications(d.Name):
		done(d.problem)
	case anycast && multicast:
		done(unsupported("an address that is both anycast and multicast (%q)", p.Address))
	case p.AutoCreated && (anycast || (d.forReplies() && cat.known[p.Address].Temporary)), command.IsWildcard(d.stored):
		// The client creates the queue next, which may be a temporary one. A wildcard is only a way to subscribe.
		done(nil)
	case anycast && cat.known[p.Address].Temporary:
		cat.resolve(p.Address, func(_ destination, info *command.AddressInfo, r *gateway.Refusal) {
			if r != nil || info.Exists { // a new queue would hide the temporary one
				done(exceptionOf(r))
				return
			}
			delete(cat.known, p.Address)
			cat.createAddress(p, done)
		})
	default:
		delete(cat.known, p.Address)
		cat.c.gw.Catalog().CreateAddress(d.stored, routing, func(existed bool, r *gateway.Refusal) {
			if anycast && !existed && r == nil {
				cat.awaitsQueue = p.Address
			}
			done(exceptionOf(r))
		})
	}
}

// checkQueue refuses the kinds of queues that OncemQ does not have.
func checkQueue(p *core.CreateQueue, d *destination) *core.Exception {
	anycast := p.Routing == core.Anycast || d.required == command.Anycast
	switch {
	case d.problem != nil:
		return d.problem
	case d.queue != "":
		return unsupported("creating a queue under the name %q", d.spelled)
	case gateway.IsManagement(d.Name):
		return exceptionOf(gateway.NoManagement())
	case len(p.Unsupported) > 0:
		return unsupported("queue settings from a client (%s): set a policy instead", strings.Join(p.Unsupported, ", "))
	case p.MaxConsumers != core.NoLimit:
		return unsupported("the queue setting max-consumers")
	case p.Purge:
		return unsupported("the queue setting purge-on-no-consumers")
	case anycast && p.Queue != p.Address && p.Queue != d.Name:
		// The client also tries this when a consumer names a subscription that does not exist.
		return unsupported("an anycast queue (%q) with another name than its address (%q), "+
			"and has no subscription of that name", p.Queue, p.Address)
	case anycast && strings.TrimSpace(p.Filter) != "":
		return unsupported("a filter on an anycast queue (%q): give it to the consumers", p.Queue)
	}
	return nil
}

// createQueue refuses a name that a queue of any kind has, because the state keeps the kinds apart. The names that JMS
// clients use for the queues that they create need no check.
func (cat *catalog) createQueue(s *session, p core.CreateQueue, done func(*core.Exception)) {
	if p.Queue == cat.awaitsQueue && !p.Temporary {
		cat.awaitsQueue, p.WantsReply = "", false // the queue is new to the client
	}
	if !p.WantsReply || p.Shared || p.AutoCreated || command.IsUUID(p.Queue) || cat.c.codec.Version.HornetQ() {
		cat.createUnchecked(s, &p, done)
		return
	}
	cat.findQueue(s, p.Queue, func(q *queue, _ *core.Exception) {
		if q.info.Exists {
			done(exception(core.CodeQueueExists, "queue %q exists already", p.Queue))
			return
		}
		cat.createUnchecked(s, &p, done)
	})
}

func (cat *catalog) createUnchecked(s *session, p *core.CreateQueue, done func(*core.Exception)) {
	created := func(existed bool, r *gateway.Refusal) {
		// Without a reply the client is restoring its queues after a failover.
		if r == nil && existed && !p.Shared && p.WantsReply {
			done(exception(core.CodeQueueExists, "queue %q exists already", p.Queue))
			return
		}
		done(exceptionOf(r))
	}
	spelled := parseDestination(p.Address)
	if e := checkQueue(p, &spelled); e != nil {
		done(e)
		return
	}
	if p.Temporary && p.Queue == p.Address && (p.Filter == "" || core.IsPlaceholderFilter(p.Filter)) {
		if s.queried.spelled == p.Address && spelled.forReplies() {
			// Artemis's JMS client asks for the address of a reply, and creates it again if it is missing. It
			// never asks for the name of a new queue. The new queue would have no consumer, so the reply is
			// dropped instead.
			cat.remember(s.queried.asTemporary(command.Anycast))
			done(nil)
			return
		}
		cat.createTemporary(spelled, p.Filter != "", created)
		return
	}
	if p.Queue == p.Address {
		delete(cat.known, p.Address) // it may have been a temporary queue
	}
	cat.resolve(p.Address, func(d destination, _ *command.AddressInfo, r *gateway.Refusal) {
		// Without a routing type, a queue that has the name of its address is most likely meant as a plain queue.
		plain := p.Routing == core.RoutingUnsaid && p.Queue == p.Address && p.Filter == "" && d.Routing != core.Multicast
		switch {
		case r != nil:
			done(exceptionOf(r))
		case p.Routing != core.Anycast && !plain:
			cat.createSubscription(p, d.stored, created, done)
		case d.Temporary && d.Routing == core.Anycast:
			created(true, nil)
		default:
			cat.c.gw.Catalog().CreateAddress(d.stored, command.Anycast, created)
		}
	})
}

func (cat *catalog) createTemporary(d destination, topic bool, created func(bool, *gateway.Refusal)) {
	routing := command.Anycast
	if topic || d.required == command.Multicast {
		routing = command.Multicast
	}
	d = d.asTemporary(routing)
	cat.c.gw.Catalog().CreateTemporary(d.stored, func(existed bool, r *gateway.Refusal) {
		if r == nil {
			cat.remember(d)
		} else if r.Condition == command.CondLocked { // it is another connection's
			existed, r = true, nil
		}
		created(existed, r)
	})
}

func (cat *catalog) createSubscription(
	p *core.CreateQueue, topic string, created func(bool, *gateway.Refusal), done func(*core.Exception),
) {
	c := cat.c
	// A plain queue that is not durable would last until the broker restarts, which a cluster never does.
	plain := !p.Shared && p.WantsReply
	durable := !p.Temporary && (p.Durable || plain)
	o := gateway.SubscriptionOptions{
		SubscriptionName: parseSubscription(p.Queue, durable), Topic: topic, FilterText: p.Filter,
		Temporary: p.Temporary && !strings.HasPrefix(p.Queue, sharedPrefix),
	}
	if !o.Durable && !o.Temporary && !strings.HasPrefix(p.Queue, sharedPrefix) {
		if cat.shared == nil || len(cat.shared) >= maxConsumers {
			cat.shared = make(map[string]bool)
		}
		cat.shared[p.Queue] = true
	}
	// Only the durable subscriber of JMS is limited to one consumer.
	o.Shared = p.Shared || o.ClientID == "" || o.ClientID != c.clientID || !o.Durable
	answer := func(existed bool, r *gateway.Refusal) {
		switch {
		case r == nil || r.Condition != command.CondPrecondition:
			created(existed, r)
		case p.Shared:
			done(exception(core.CodeSharedQueueDiffers, "%s", r.Description))
		default:
			created(true, nil)
		}
	}
	cat.preferLiteral(p.Queue, &o, func() {
		c.parseFilter(p.Filter, !p.WantsReply, &o.SubscriptionName, func(filter []byte, e *core.Exception) {
			o.Filter = filter
			if e != nil {
				done(e)
				return
			}
			c.gw.Catalog().CreateSubscription(o, answer)
		})
	})
}

// preferLiteral makes o name the subscription that an operator has created for the queue, if its topic has one. A
// second one would hide the first and its messages.
func (cat *catalog) preferLiteral(queue string, o *gateway.SubscriptionOptions, done func()) {
	literal := literalSubscription(queue)
	if !o.Durable || literal == o.SubscriptionName {
		done()
		return
	}
	cat.c.gw.Catalog().QuerySubscription(literal, func(info command.SubscriptionInfo, _ *gateway.Refusal) {
		if info.Exists && info.Topic == o.Topic {
			o.SubscriptionName = literal
		}
		done()
	})
}

func (cat *catalog) deleteQueue(s *session, spelled string, done func(*core.Exception)) {
	deleted := func(r *gateway.Refusal) { done(exceptionOf(r)) }
	// A user may always unsubscribe. But some JMS clients also delete a queue whenever they close a consumer that named
	// it in full, and leave it to the delete permission whether the subscription survives that.
	leaving := s.visited == spelled
	cat.findQueue(s, spelled, func(q *queue, e *core.Exception) {
		switch {
		case e != nil || (!q.info.Exists && !q.hidden):
			done(cmp.Or(e, exception(core.CodeNoQueue, "queue %q does not exist", spelled)))
		case q.subscription != nil:
			if leaving && q.subscription.Durable {
				if r := cat.c.gw.Catalog().CheckDelete(q.source.Address); r != nil {
					deleted(r)
					return
				}
			}
			cat.c.gw.Catalog().DeleteSubscription(*q.subscription, deleted)
		default:
			cat.c.gw.Catalog().DeleteAddress(q.source.Address, brokerRouting(q.info.Routing), deleted)
		}
	})
}
