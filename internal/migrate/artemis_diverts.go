package migrate

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/broker/command"
)

// divert is one source and one target of a divert element, or the way from an address to a bound queue.
type divert struct {
	adminapi.RouteSpec
	e    *element
	name string
}

// routedKinds has the kind of address that each routing type of a divert reaches. Read only.
var routedKinds = map[string]string{
	"ANYCAST": adminapi.KindQueue, "MULTICAST": adminapi.KindTopic, "PASS": "", "STRIP": "",
}

// readDiverts declares the addresses that only diverts name.
func (rt *router) readDiverts(config *element) (all []divert) {
	rt.findReceivers(config)
	byName := map[string]*element{}
	byRoutingName := map[[2]string]*element{}
	for _, e := range config.all("diverts", "divert") {
		name := rt.r.required(e, "name")
		if first := byName[name]; first != nil {
			rt.r.leaveOut(Unneeded, e, "it had no effect, because line %d has the same name", first.line)
			continue
		}
		byName[name] = e
		if key := [2]string{rt.r.required(e, "address"), rt.r.text(e.take("routing-name"))}; key[1] != "" {
			if other := byRoutingName[key]; other != nil {
				rt.r.note(Changed, e, "routes do not take turns, as it did with the divert in line %d", other.line)
			}
			byRoutingName[key] = e
		}
		all = append(all, rt.readDivert(e, name)...)
	}
	rt.reportUnrouted(config, all)
	return all
}

// findReceivers sets rt.receivers. The readers of these elements report their missing properties.
func (rt *router) findReceivers(config *element) {
	rt.receivers = map[string]bool{}
	quiet := newReport(rt.r.property)
	for _, e := range slices.Concat(config.all("diverts", "divert"), config.all(settingsPath...)) {
		for _, name := range []string{"forwarding-address", "dead-letter-address", "expiry-address"} {
			for _, address := range nameList(quiet.text(e.peek(name))) {
				rt.receivers[address] = true
			}
		}
	}
}

func (rt *router) readDivert(e *element, name string) (all []divert) {
	d := divert{e: e, name: name}
	d.Copy = !rt.r.boolean(e.take("exclusive"))
	routing := cmp.Or(strings.ToUpper(rt.r.text(e.take("routing-type"))), "STRIP")
	kind, known := routedKinds[routing]
	if !known {
		rt.r.fault(e, "its routing-type is not STRIP, PASS, ANYCAST or MULTICAST")
	}
	targets := strings.Split(rt.r.required(e, "forwarding-address"), ",")
	var err error
	if d.Selector, err = rt.names.selector(rt.r, e); err != nil {
		rt.r.leaveOut(Unsupported, e, "its filter has no equivalent: %v", err)
		return nil
	}
	if e.peek("transformer") != nil || e.peek("transformer-class-name") != nil {
		rt.r.leaveOut(Unsupported, e, "a route does not change messages, and Java classes cannot be plugged in")
		return nil
	}
	for _, d.From = range rt.sources(e) {
		if routing == "PASS" {
			kind = rt.names.declared.kind(d.From)
		}
		for _, target := range targets {
			if d.To = rt.end(e, strings.TrimSpace(target), kind); d.To == "" {
				continue
			}
			if actual := rt.names.declared.kind(d.To); kind != "" && kind != actual {
				rt.r.note(Changed, e, "its routing-type kept messages from the %s %q, which now gets them", actual, d.To)
			} else if routing == "STRIP" && actual != rt.names.declared.kind(d.From) && !rt.names.syntax.hornetQ {
				rt.r.note(Changed, e, "messages of Qpid JMS kept their routing type, and so missed the %s %q, which now "+
					"gets them", actual, d.To)
			}
			all = append(all, d)
		}
	}
	return all
}

// sources returns the addresses whose messages a divert took.
func (rt *router) sources(e *element) (names []string) {
	address := rt.r.required(e, "address")
	match := rt.names.syntax.parse(e, address, nil)
	if match.expression == nil {
		kind := adminapi.KindQueue
		if !rt.receivers[address] {
			kind = rt.settings.defaultKind(address)
		}
		if name := rt.end(e, address, kind); name != "" {
			names = append(names, name)
		}
		return names
	}
	rt.r.note(Changed, e, "a route has one source, so only the declared addresses that match get one")
	for _, name := range slices.Sorted(maps.Keys(rt.names.declared.byName)) {
		if match.test(rt.names.declared.byName[name][0].name) == always {
			names = append(names, name)
		}
	}
	return names
}

// end returns the new name of a divert's address, or the empty string after a note. If nothing else says what kind a
// missing address is, it gets the given one, or becomes a queue.
func (rt *router) end(e *element, oldName, kind string) string {
	name, routing := command.CutPrefix(oldName)
	switch declared := rt.names.declared.byName[name]; {
	case declared != nil && declared[0].name == oldName:
		return name
	case declared != nil:
		rt.r.note(Unsupported, e, "%q and %q were different addresses, but both become %q; correct or rename one", oldName,
			declared[0].name, name)
		return ""
	case slices.ContainsFunc(rt.names.bound, func(q *boundQueue) bool { return q.name == name }):
		rt.r.note(Unsupported, e, "%q is a queue of another address, and a divert does not see queues", oldName)
		return ""
	case routing == command.Multicast:
		kind = adminapi.KindTopic
	case routing == command.Anycast || kind == "":
		kind = adminapi.KindQueue
	}
	old, name := rt.declare(e, oldName, kind)
	old.queues, old.guessed = []*element{nil}, true
	switch {
	case name == "":
	case kind == adminapi.KindTopic:
		rt.r.note(Changed, e, "%q is not declared; it became a topic, which stores nothing without a subscription and "+
			"refuses the clients of a queue; if it was a queue, add --queue %s", oldName, shellWord(oldName))
	default:
		rt.r.note(Changed, e, "%q is not declared; it became a queue, which keeps its messages until they are read and "+
			"refuses the clients of a topic; if it was a topic, add --topic %s", oldName, shellWord(oldName))
	}
	return name
}

// reportUnrouted reports the dead-letter and expiry addresses whose messages relied on a divert or a filter.
func (rt *router) reportUnrouted(config *element, diverts []divert) {
	for _, setting := range config.all(settingsPath...) {
		for _, e := range []*element{setting.peek("dead-letter-address"), setting.peek("expiry-address")} {
			if e == nil {
				continue
			}
			text, _ := rt.r.substitute(e, nil) // the policies report a missing property
			name, _ := command.CutPrefix(text)
			filtered := func(q *boundQueue) bool { return q.address == name && q.anycast && q.e.peek("filter") != nil }
			if slices.ContainsFunc(diverts, func(d divert) bool { return d.From == name }) ||
				slices.ContainsFunc(rt.names.bound, filtered) {
				rt.r.note(Changed, e, "routes take only sent messages, so no divert or filter of %q applies to these", name)
			}
		}
	}
}
