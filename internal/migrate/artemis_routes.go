package migrate

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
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
	settings *addressSettings
	// receivers has the old addresses to which the broker itself passed messages.
	receivers map[string]bool
	// subscriptions has the names in Source.Subscriptions, and whether each has been found.
	subscriptions map[string]bool
}

// readRoutes returns the routes, and declares the addresses that they need. It leaves out the multicast queues that
// subscriptions names, and fails if one of them is missing.
func readRoutes(
	r *report, config *element, settings *addressSettings, subscriptions []string,
) (map[string]adminapi.RouteSpec, error) {
	names := settings.reader.names
	rt := router{addressReader: addressReader{r, names}, routeList: newRouteList(r), settings: settings}
	rt.subscriptions = map[string]bool{}
	for _, name := range subscriptions {
		rt.subscriptions[name] = false
	}
	names.onlyQueue, names.queueOf = map[string]string{}, map[string]string{}
	names.sendOnly = map[string]bool{}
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
	var feeds []divert
	for _, address := range addresses {
		own := slices.DeleteFunc(slices.Clone(diverts), func(d divert) bool { return d.From != address })
		feeds = append(feeds, rt.feed(address, queues[address], own)...)
	}
	rt.write(append(feeds, diverts...), queues)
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
		rt.r.leaveOut(Unsupported, q.e, "its filter has no equivalent: %v", err)
		return false
	}
	name := rt.r.required(q.e, "name")
	_, listed := rt.subscriptions[name]
	switch {
	case listed && q.old.kind == adminapi.KindTopic:
		rt.subscriptions[name] = true
		rt.r.note(Manual, q.e, "its subscriber creates it; to keep messages until then, run: %s",
			subscribeCommand(q, subscriberArguments(name)))
	case rt.names.declared.kind(q.name) == "" && checkAddress(q.name) == nil:
		old := &oldAddress{name: q.old.name, kind: adminapi.KindQueue}
		rt.names.declared.byName[q.name] = []*oldAddress{old}
		rt.readQueue(old, q.e)
		return true
	case q.old.kind == adminapi.KindTopic:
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
			if name, _ := command.CutPrefix(rt.r.text(e.peek("name"))); (name == address || old.given) &&
				old.kind == adminapi.KindQueue {
				return true
			}
		}
	}
	return false
}

// feed returns the routes for the bound queues of an address, which has the given diverts.
func (rt *router) feed(address string, queues []*boundQueue, diverts []divert) (all []divert) {
	keeps := rt.hasOwnQueue(address)
	fed := rt.withoutTurns(address, queues, keeps)
	if len(fed) == 1 && fed[0].selector == "" && !keeps {
		rt.names.onlyQueue[address] = fed[0].name
	}
	if old := queues[0].old; old.kind == adminapi.KindQueue && !keeps && rt.settings.createsQueues(old.name) {
		rt.r.note(Changed, fed[0].e, "clients no longer create a queue %q that takes turns with it; if the old broker has "+
			"one, bridge it to %q too", address, fed[0].name)
	}
	for _, q := range queues {
		if !slices.Contains(fed, q) {
			all = append(all, rt.repeatDiverts(q, diverts)...)
			continue
		}
		spec := adminapi.RouteSpec{From: address, To: q.name, Selector: q.selector, Copy: true}
		all = append(all, divert{RouteSpec: spec, e: q.e, name: q.name})
		if !keeps {
			rt.names.queueOf[q.name] = address
		}
		if q.anycast && slices.ContainsFunc(diverts, divert.takesAll) { // no message takes the route to q
			all = append(all, rt.repeatDiverts(q, diverts)...)
		}
		rt.reportFed(q, len(fed) > 1, len(diverts) > 0)
	}
	return all
}

func (q *boundQueue) qualifiedName() string { return q.address + "::" + q.name }

func (d divert) takesAll() bool { return !d.Copy && d.Selector == "" }

// repeatDiverts gives the diverts of its address to a queue that gets only what is sent to its qualified name.
func (rt *router) repeatDiverts(q *boundQueue, diverts []divert) (all []divert) {
	if q.selector != "" && !slices.ContainsFunc(diverts, divert.takesAll) {
		rt.r.note(Changed, q.e, "a send to %q is stored even if its filter does not match", q.qualifiedName())
	}
	for _, d := range diverts {
		d.From, d.name = q.name, d.name+"-"+q.name
		all = append(all, d)
		rt.r.note(Changed, d.e, "what it takes from a send to %q has the _AMQ_ORIG_ADDRESS %q, also for later filters",
			q.qualifiedName(), q.name)
	}
	return all
}

// reportFed reports how a queue that a route feeds differs for its clients.
func (rt *router) reportFed(q *boundQueue, hasSiblings, diverted bool) {
	selective := diverted || q.selector != ""
	if selective || hasSiblings {
		rt.r.note(Changed, q.e, "a role that may send to %q may now send straight to %q, past the diverts, filters and "+
			"other queues of the address", q.address, q.name)
	}
	switch {
	case q.old.kind == adminapi.KindTopic:
		rt.r.note(Changed, q.e, "a durable subscriber that reads it cannot unsubscribe or change its selector; if it "+
			"must, add --subscription %s", shellWord(rt.r.required(q.e, "name")))
		if selective {
			rt.r.note(Changed, q.e, "a send to %q is refused, because it would skip a divert or filter", q.qualifiedName())
		}
	case rt.hasOwnQueue(q.address):
		if selective {
			rt.r.note(Changed, q.e, "a send to %q skips the diverts and filters of its address", q.qualifiedName())
		}
	case hasSiblings:
		rt.r.note(Changed, q.e, "a send to %q reaches the other queues of its address too", q.qualifiedName())
		rt.r.note(Changed, q.e, "a consumer that names only the address reads the first of its queues by name")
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
				"what is sent to %q", taker, q.qualifiedName())
			continue
		case len(queues) > 1:
			rt.r.note(Changed, q.e, "queues do not take turns: a message that several filters match reaches each queue")
		}
		fed = append(fed, q)
	}
	return fed
}

// storesNothing reports whether an address that is now a queue kept no message under its own name.
func (rt *router) storesNothing(address string, hasBoundQueues bool) bool {
	old := rt.names.declared.byName[address][0]
	return old.kind == adminapi.KindQueue && !rt.hasOwnQueue(address) &&
		(hasBoundQueues || (!old.guessed && !rt.settings.createsQueues(old.name)))
}

// write adds the routes for all diverts and bound queues.
func (rt *router) write(all []divert, bound map[string][]*boundQueue) {
	var sources []string
	from := map[string][]*divert{}
	for i := range all {
		d := &all[i]
		d.Selector = atDestination(d.Selector, rt.names.declared.byName[d.From][0].name)
		if from[d.From] == nil {
			sources = append(sources, d.From)
		}
		from[d.From] = append(from[d.From], d)
	}
	hubs := map[string]string{}
	for _, address := range sources {
		old, first := rt.names.declared.byName[address][0], from[address][0].e
		switch {
		case rt.storesNothing(address, bound[address] != nil):
			hubs[address] = rt.passOn(address, from[address])
			if bound[address] == nil {
				rt.names.sendOnly[address] = true
				rt.r.note(Changed, first, "%q had no queue, so it stores nothing and refuses consumers; it takes sends over "+
					"every protocol", address)
			}
		case old.kind == adminapi.KindQueue && !old.guessed && !rt.hasOwnQueue(address):
			rt.r.note(Changed, first, "%q keeps what no route moves, as it did once a client had created its queue; if "+
				"nobody reads it, set auto-create-queues to false for it and translate again, or it fills up", address)
		}
	}
	for _, d := range all {
		d.Selector = withOrigins(d.Selector, func(old string) string {
			return cmp.Or(hubs[withoutPrefix(old)], withoutPrefix(old))
		})
		if strings.Contains(d.Selector, originName) {
			rt.r.note(Changed, d.e, "its filter can miss the earlier origin of a message that a consumer sends on")
		}
		if otherOrigins.MatchString(d.Selector) {
			rt.r.note(Changed, d.e, "its filter tests an _AMQ_ORIG_ property that routes do not set")
		}
		if rt.add(d.e, d.name, d.RouteSpec) && d.e.name == "divert" {
			rt.reportDivert(d)
		}
	}
}

// otherOrigins finds what a divert recorded in a message, apart from its address.
var otherOrigins = regexp.MustCompile(`ORIG[-_](QUEUE|MESSAGE|ROUTING)`)

// passOn changes the routes of a queue so that it keeps no message. It must stay a queue for its senders. passOn
// returns the topic from which the routes now start, if they need one.
func (rt *router) passOn(address string, routes []*divert) (hub string) {
	if slices.ContainsFunc(routes, (*divert).takesAll) {
		return ""
	}
	first := routes[0]
	if !slices.ContainsFunc(routes, func(d *divert) bool { return d.Copy != first.Copy }) {
		for _, d := range routes {
			d.Copy = false // every moving route that matches gets the message
		}
		if !slices.ContainsFunc(routes, func(d *divert) bool { return d.Selector == "" }) {
			rt.r.note(Changed, first.e, "a route to the new topic %q drops the messages of %q that match no filter",
				rt.addHub(first.e, address), address)
		}
		return ""
	}
	hub = rt.addHub(first.e, address)
	for _, d := range routes {
		d.From = hub
		rt.r.note(Changed, d.e, "the messages of %q pass through the new topic %q, which becomes their "+
			"_AMQ_ORIG_ADDRESS", address, hub)
		if strings.Contains(d.Selector, originName) {
			rt.r.fault(d.e, "its filter on the origin cannot be translated, because %q has an exclusive divert and no "+
				"queue of its own name; test another property, or declare that queue with --queue", address)
		}
	}
	return hub
}

// addHub moves all messages of an address to a new topic, and returns its name. The name is one word, which few
// wildcards match.
func (rt *router) addHub(e *element, address string) string {
	declared := rt.names.declared.byName
	hub := unusedName("routes-of-"+strings.ReplaceAll(address, ".", "-"), declared)
	declared[hub] = []*oldAddress{{name: declared[address][0].name, kind: adminapi.KindTopic, queues: []*element{{}}}}
	rt.add(e, hub, adminapi.RouteSpec{From: address, To: hub})
	return hub
}
