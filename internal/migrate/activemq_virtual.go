package migrate

import (
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/pattern"
)

// The usual names of virtual topics and their queues. The OpenWire adapter serves these without routes.
const (
	virtualTopics  = "VirtualTopic.#"
	consumerPrefix = "Consumer.*."
)

// forwarding is a route that an element asks for.
type forwarding struct {
	e        *element
	from, to destination
	selector string
	copies   bool
}

// readVirtualDestinations returns the routes, and declares their ends.
func (c *classic) readVirtualDestinations(broker *element) map[string]adminapi.RouteSpec {
	var composites []forwarding
	var topics []*element
	for _, interceptor := range broker.all("destinationInterceptors", "virtualDestinationInterceptor") {
		for _, list := range inline(c.r, interceptor, "virtualDestinations") {
			for i, name := range []string{"compositeQueue", "compositeTopic"} {
				for _, e := range list.all(name) {
					composites = append(composites, c.readComposite(e, classicKinds[i])...)
				}
			}
			topics = append(topics, list.all("virtualTopic")...)
		}
	}
	var feeds []forwarding
	if isOn(c.r, broker, "useVirtualTopics") && broker.peek("destinationInterceptors") == nil {
		feeds = c.feedConsumerQueues(broker, "VirtualTopic.>", consumerPrefix, "")
	} else if topics == nil {
		off := &element{name: "virtual topics", file: broker.file, line: broker.line, address: consumerPrefix + virtualTopics}
		c.r.note(Changed, off, "they were off; now an undeclared queue with such a name gets its topic's messages")
	}
	for _, e := range topics {
		feeds = append(feeds, c.readVirtualTopic(e)...)
	}
	return c.writeRoutes(append(composites, feeds...))
}

func (c *classic) readComposite(e *element, kind string) (all []forwarding) {
	keepsUnmatched := c.r.boolean(e.take("sendWhenNotMatched"))
	copies := !isOn(c.r, e, "forwardOnly") && !keepsUnmatched
	sources := parseDestinations(kind, c.r.required(e, "name"))
	sources = slices.DeleteFunc(sources, func(d destination) bool {
		if d.isWildcard() {
			c.r.note(Changed, e, "a route has one source, so only the declared addresses that match get one")
			return false
		}
		return c.declare(e, d) == ""
	})
	add := func(target *element, selector string, targets []destination) {
		for _, to := range targets {
			if c.declare(target, to) == "" {
				continue
			}
			for _, from := range sources {
				all = append(all, forwarding{e: target, from: from, to: to, selector: selector, copies: copies})
			}
		}
	}
	for _, k := range classicKinds {
		for _, target := range inline(c.r, e, "forwardTo", k) {
			add(target, "", parseDestinations(k, physicalName(c.r, target)))
		}
	}
	if all == nil && !copies && !keepsUnmatched {
		c.r.note(Changed, e, "a message that no route takes is not dropped, but reaches the %s itself", kind)
	}
	for _, target := range e.all("forwardTo", "filteredDestination") {
		add(target, c.r.required(target, "selector"), parseDestinations(readTarget(c.r, target)))
	}
	return all
}

func (c *classic) readVirtualTopic(e *element) (all []forwarding) {
	prefix, postfix := textOr(c.r, e, "prefix", consumerPrefix), c.r.text(e.take("postfix"))
	for _, d := range parseDestinations(adminapi.KindTopic, textOr(c.r, e, "name", descendants)) {
		if prefix != consumerPrefix || postfix != "" || !pattern.Covers(virtualTopics, d.pattern) {
			c.r.note(Unsupported, e, "a queue that is not named Consumer.NAME.VirtualTopic.TOPIC gets messages only "+
				"through a route; declare each with --queue, which adds its route")
		}
		all = append(all, c.feedConsumerQueues(e, d.name, prefix, postfix)...)
	}
	return all
}

// feedConsumerQueues copies from the topics that match a name to their declared consumer queues.
func (c *classic) feedConsumerQueues(e *element, name, prefix, postfix string) (all []forwarding) {
	words := func(text string) string { return strings.ReplaceAll(regexp.QuoteMeta(text), `\*`, `[^.]+`) }
	consumer, err := regexp.Compile("^" + words(prefix) + "(.+)" + words(postfix) + "$")
	if err != nil {
		c.r.fault(e, "its prefix or postfix is not valid text")
		return nil
	}
	for _, queue := range c.declared.names(adminapi.KindQueue) {
		to := destination{kind: adminapi.KindQueue, name: c.declared.byName[queue][0].name}
		m := consumer.FindStringSubmatch(to.name)
		if m == nil || !pattern.Match(classicPattern(name), m[1]) {
			continue
		}
		if from := (destination{kind: adminapi.KindTopic, name: m[1]}); c.declare(e, from) != "" {
			all = append(all, forwarding{e: e, from: from, to: to, copies: true})
		}
	}
	return all
}

// writeRoutes lets all routes of a source copy if anything else needs its messages. A moving route would take them
// from the copying ones and from a virtual topic's subscriptions, whereas Classic serves each on its own.
func (c *classic) writeRoutes(all []forwarding) map[string]adminapi.RouteSpec {
	list := newRouteList(c.r)
	sources := map[string]*element{}
	for _, name := range slices.Sorted(maps.Keys(c.declared.byName)) {
		old := c.declared.byName[name][0]
		own := slices.DeleteFunc(slices.Clone(all), func(f forwarding) bool { return f.from.test(old) != always })
		copies := slices.ContainsFunc(own, func(f forwarding) bool { return f.copies }) ||
			(old.kind == adminapi.KindTopic && pattern.Match(virtualTopics, name))
		for _, f := range own {
			if copies && !f.copies {
				c.r.note(Changed, f.e, "its route copies, because other destinations need the messages of %q too", name)
			}
			to := c.declare(f.e, f.to)
			selector := atDestination(f.selector, old.kind+"://"+old.name)
			if selector != f.selector {
				c.r.note(Changed, f.e, "its selector takes %s to be %q, also in a forwarded message", destinationName, name)
			}
			sources[name] = f.e
			list.add(f.e, name+"-to-"+to, adminapi.RouteSpec{From: name, To: to, Selector: selector, Copy: copies})
		}
	}
	for _, name := range slices.Sorted(maps.Keys(sources)) {
		c.reportSecondPaths(sources[name], name, list.routes)
	}
	return list.specs
}

// reportSecondPaths reports the addresses to which several paths lead from a source.
func (c *classic) reportSecondPaths(e *element, source string, routes []command.Route) {
	reached := []string{source}
	for i := 0; i < len(reached); i++ {
		for _, route := range routes {
			switch {
			case route.From != reached[i]:
			case slices.Contains(reached, route.To):
				c.r.note(Changed, e, "%q gets a message of %q once for each path; ActiveMQ took the second for a "+
					"duplicate", route.To, source)
			default:
				reached = append(reached, route.To)
			}
		}
	}
}
