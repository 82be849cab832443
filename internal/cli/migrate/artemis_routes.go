package migrate

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/oncemq/oncemq/internal/admin"
	"github.com/oncemq/oncemq/internal/broker/command"
	corewire "github.com/oncemq/oncemq/internal/protocol/core"
)

// boundQueue is a queue that is not simply its address. It becomes a plain queue that a route feeds.
type boundQueue struct {
	e *element
	// name and address are those in OncemQ, and old is the address in the old broker.
	name, address string
	old           *oldAddress
	anycast       bool
	selector      string
}

// router writes the routes for diverts and for bound queues.
type router struct {
	addressReader
	*routeList
	// hubs has the topic that distributes the messages of an anycast address, by the address.
	hubs map[string]string
	// subscriptions has the names in Source.Subscriptions, and whether each has been found.
	subscriptions map[string]bool
}

// readRoutes returns the routes, and declares the addresses that they need. It leaves out the multicast queues that
// subscriptions names, and fails if one of them is missing.
func readRoutes(
	r *report, config *element, names *artemisNames, subscriptions []string,
) (map[string]admin.RouteSpec, error) {
	rt := router{addressReader: addressReader{r, names}, routeList: newRouteList(r), hubs: map[string]string{}}
	rt.subscriptions = map[string]bool{}
	for _, name := range subscriptions {
		rt.subscriptions[name] = false
	}
	names.onlyQueue = map[string]string{}
	diverts := rt.readDiverts(config)
	var addresses []string
	queues := map[string][]*boundQueue{}
	for _, q := range names.bound {
		if !rt.declareQueue(q) {
			continue
		}
		if queues[q.address] == nil {
			addresses = append(addresses, q.address)
		}
		queues[q.address] = append(queues[q.address], q)
	}
	for _, address := range addresses {
		diverted := slices.ContainsFunc(diverts, func(d divert) bool { return d.From == address })
		rt.feed(address, queues[address], diverted)
	}
	for _, d := range diverts {
		d.From = cmp.Or(rt.hubs[d.From], d.From)
		rt.add(d.e, d.name, d.RouteSpec)
	}
	for _, name := range subscriptions {
		if !rt.subscriptions[name] {
			return nil, fmt.Errorf("--subscription: the files have no multicast queue %q to translate", name)
		}
	}
	return rt.specs, nil
}

// selector takes the filter of e, and returns it as a JMS selector.
func (n *artemisNames) selector(r *report, e *element) (string, error) {
	filter := e.take("filter")
	version := corewire.Newest
	if n.syntax.hornetQ {
		version = corewire.VersionHornetQ
	}
	return corewire.Selector(version, r.text(cmp.Or(filter.take("string"), filter)))
}

// declareQueue gives a bound queue the settings and permissions of its address, or reports why it cannot be a queue.
func (rt *router) declareQueue(q *boundQueue) bool {
	var err error
	if q.selector, err = rt.names.selector(rt.r, q.e); err != nil {
		rt.r.note(Unsupported, q.e, "its filter has no equivalent: %v", err)
		return false
	}
	name := rt.r.required(q.e, "name")
	_, listed := rt.subscriptions[name]
	switch {
	case listed && q.old.kind == admin.KindTopic:
		rt.subscriptions[name] = true
		rt.r.note(Manual, q.e, "its subscriber creates it; to keep messages until then, run: %s",
			subscribeCommand(q, subscriberArguments(name)))
	case rt.names.declared.kind(q.name) == "" && checkAddress(q.name) == nil:
		old := &oldAddress{name: q.old.name, kind: admin.KindQueue}
		rt.names.declared.byName[q.name] = []*oldAddress{old}
		rt.readQueue(old, q.e)
		return true
	case q.old.kind == admin.KindTopic:
		rt.r.note(Manual, q.e, "no queue can have its name; for a subscription, run: %s",
			subscribeCommand(q, shellWord(name)))
	default:
		rt.r.note(Unsupported, q.e, "its name is invalid, or is that of another address; its consumers must use %q",
			q.address)
	}
	return false
}

// subscribeCommand returns the command that creates a subscription in place of q. arguments name the subscription.
func subscribeCommand(q *boundQueue, arguments string) string {
	text := fmt.Sprintf("oncemq sub create %s %s --user USER", shellWord(q.address), arguments)
	if q.selector != "" {
		text += " --selector " + shellWord(q.selector)
	}
	return text
}

// subscriberArguments names the JMS subscription that Artemis keeps in a queue.
func subscriberArguments(queue string) string {
	clientID, name := corewire.SplitSubscription(queue)
	if clientID == "" {
		return shellWord(name)
	}
	return shellWord(name) + " --client-id " + shellWord(clientID)
}

// hasOwnQueue reports whether the old broker had a queue with the name of an anycast address.
func (rt *router) hasOwnQueue(address string) bool {
	for _, old := range rt.names.declared.byName[address] {
		for _, e := range old.queues {
			if name, _ := command.CutPrefix(rt.r.text(e.peek("name"))); name == address && old.kind == admin.KindQueue {
				return true
			}
		}
	}
	return false
}

// feed writes the routes from an address to its bound queues.
func (rt *router) feed(address string, queues []*boundQueue, diverted bool) {
	keeps := rt.hasOwnQueue(address)
	for _, q := range queues {
		if q.anycast && (diverted || q.selector != "") {
			rt.r.note(Changed, q.e, "a send to %q skips the diverts and filters of its address", address+"::"+q.name)
		}
	}
	queues = rt.withoutTurns(address, queues, keeps)
	single := len(queues) == 1 && queues[0].selector == "" && !keeps
	if single {
		rt.names.onlyQueue[address] = queues[0].name
	}
	from := address
	moves := !keeps && rt.names.declared.kind(address) == admin.KindQueue
	if moves && (diverted || !single) {
		from, moves = rt.addHub(queues[0]), false
	}
	for _, q := range queues {
		if rt.add(q.e, q.name, admin.RouteSpec{From: from, To: q.name, Selector: q.selector, Copy: !moves}) &&
			q.old.kind == admin.KindTopic {
			rt.r.note(Changed, q.e, "it became a queue that a route feeds; if a JMS durable subscriber read it, translate "+
				"again with --subscription %s, or it fills up and stops the topic's senders",
				shellWord(rt.r.required(q.e, "name")))
		}
	}
}

// withoutTurns leaves out the anycast queues that took turns with one that accepts every message.
func (rt *router) withoutTurns(address string, queues []*boundQueue, hasOwn bool) (fed []*boundQueue) {
	taker := ""
	if hasOwn {
		taker = address
	} else if at := slices.IndexFunc(queues, func(q *boundQueue) bool { return q.anycast && q.selector == "" }); at >= 0 {
		taker = queues[at].name
	}
	for _, q := range queues {
		switch {
		case !q.anycast || q.name == taker:
		case taker != "":
			rt.r.note(Changed, q.e, "queues do not take turns: %q gets all that is sent to the address, and this one "+
				"what is sent to %q", taker, address+"::"+q.name)
			continue
		case len(queues) > 1:
			rt.r.note(Changed, q.e, "queues do not take turns: a message that several filters match reaches each queue")
		}
		fed = append(fed, q)
	}
	return fed
}

// addHub moves all messages of q's address to a new topic, and returns its name. The address must stay a queue for its
// senders, but a queue would keep the messages that routes only copy. The name is one word, which few wildcards match.
func (rt *router) addHub(q *boundQueue) string {
	hub := unusedName("routes-of-"+strings.ReplaceAll(q.address, ".", "-"), rt.names.declared.byName)
	rt.names.declared.byName[hub] = []*oldAddress{{name: q.old.name, kind: admin.KindTopic, queues: []*element{{}}}}
	rt.hubs[q.address] = hub
	if rt.add(q.e, hub, admin.RouteSpec{From: q.address, To: hub}) {
		rt.r.note(Changed, q.e, "the messages of its address pass through the new topic %q, which has the routes", hub)
	}
	return hub
}
