package state

import (
	"cmp"
	"slices"
	"strings"

	"github.com/oncemq/oncemq/internal/broker/command"
)

// checkRoutePut leaves the route's selector in p.filter.
func (op *operator) checkRoutePut(c *command.RoutePut, p *plan) *command.Refusal {
	want := &c.Route
	if refused := cmp.Or(op.checkRouteOwner(c), op.checkRouteName(c), op.checkRouteEnds(want)); refused != nil {
		return refused
	}
	changed := checkFingerprint(c.Expects, op.routes.fingerprint(want.Name))
	if refused := cmp.Or(changed, op.checkRouteSparesCluster(c)); refused != nil {
		return refused
	}
	if old := op.replacedBy(c); old != nil {
		if refused := op.routes.checkChange(old, c.By); refused != nil {
			return refused
		}
	}
	var err error
	if p.filter, err = newFilter(c.Filter); err != nil {
		return refusal(command.CondInvalid, "this version cannot read the route's selector")
	}
	if refused := checkRouteCycle(op.leadingTo(want.From), *want); refused != nil {
		return refused
	}
	if ExceedsFanOut(op.routes.around(*want)) {
		return refusal(command.CondLimit,
			"one message could pass more than %d routes, which is the limit: use a topic with subscriptions", maxFanOut)
	}
	return nil
}

// replacedBy returns the route of another name that c removes, or nil.
func (op *operator) replacedBy(c *command.RoutePut) *route {
	if c.Replaces == c.Route.Name {
		return nil
	}
	return op.routes.find(c.Replaces)
}

func (op *operator) checkRouteOwner(c *command.RoutePut) *command.Refusal {
	switch owner := c.Route.Owner; {
	case command.HasExternalPrefix(owner):
		return refusal(command.CondUnauthorized, "the external user %.300q cannot own a route, because the cluster "+
			"would not notice if it lost its permissions: use a local user, or one that may manage the cluster", owner)
	case c.By != "" && (c.By != owner || !op.routes.permitted(&c.Route)):
		return refusal(command.CondUnauthorized, "user %s must own the route, and needs %s on its source and send on "+
			"its target", c.By, command.RouteSourcePerms)
	}
	return nil
}

// checkRouteSparesCluster keeps a user from disabling a route that it may not remove: a moved message is not copied.
// From feature level 6 on, the routes of the cluster come first, so there is nothing to refuse.
func (op *operator) checkRouteSparesCluster(c *command.RoutePut) *command.Refusal {
	if c.By == "" || c.Route.Copy || op.cluster.has(command.ClusterRoutesFirst) {
		return nil
	}
	for r := range op.routes.from.Of(c.Route.From).From(0) {
		if r.Copy && r.Owner == "" {
			return refusal(command.CondUnauthorized, "moved messages would skip route %s, which belongs to the cluster: "+
				"user %s lacks the manage permission on %q", r.Name, c.By, command.ClusterAddress)
		}
	}
	return nil
}

func (op *operator) checkRouteName(c *command.RoutePut) *command.Refusal {
	switch old := op.routes.find(c.Route.Name); {
	case !validName(c.Route.Name):
		return refusal(command.CondInvalid, "%.300q can't be the name of a route", c.Route.Name)
	case old != nil && c.OnlyNew:
		return refusal(command.CondPrecondition, "route %s exists; change it with oncemq route set", old.Name)
	case old != nil:
		return op.routes.checkChange(old, c.By)
	case len(op.routes.list) >= command.MaxRoutes:
		return refusal(command.CondLimit, "a cluster can have %d routes", command.MaxRoutes)
	}
	return nil
}

func (op *operator) checkRouteEnds(r *command.Route) *command.Refusal {
	if refused := CheckRoute(r); refused != nil {
		return refused
	}
	for _, name := range []string{r.From, r.To} {
		if op.addresses.byName[name] == nil {
			return refusal(command.CondNotFound, "there is no queue or topic %q: create it first", name)
		}
	}
	return nil
}

// CheckRoute returns a refusal if the ends of r are invalid regardless of the state, and otherwise nil.
func CheckRoute(r *command.Route) *command.Refusal {
	for _, name := range []string{r.From, r.To} {
		if !validName(name) || command.IsWildcard(name) {
			return refusal(command.CondInvalid, "%.300q can't be the end of a route: name one queue or topic, "+
				"not a pattern, a subscription, a temporary address or one of the broker's", name)
		}
	}
	if isDeadLetterName(r.From) {
		return refusal(command.CondInvalid,
			"dead letters pass no routes, so %q can't be a source: set dead-letter-address, or use a bridge", r.From)
	}
	return checkRouteCycle(nil, *r)
}

func checkRouteCycle(others []command.Route, r command.Route) *command.Refusal {
	if cycle := command.RouteCycle(others, r); cycle != nil {
		return refusal(command.CondInvalid, "messages would go round in a cycle: %s", strings.Join(cycle, " -> "))
	}
	return nil
}

// leadingTo returns the routes and local bridges on all paths to an address. A bridge is a route without a name.
func (op *operator) leadingTo(address string) (all []command.Route) {
	closure([]string{address}, func(name string) (sources []string) {
		for r := range op.routes.to.Of(name).From(0) {
			all = append(all, r.Route)
			sources = append(sources, r.From)
		}
		for b := range op.bridges.localTo.Of(name).From(0) {
			all = append(all, command.Route{From: b.From.Address, To: name})
			sources = append(sources, b.From.Address)
		}
		return sources
	})
	return all
}

// checkBridgeCycle refuses a new bridge that would close a cycle with a route in it.
func (op *operator) checkBridgeCycle(b *command.Bridge) *command.Refusal {
	if !b.From.Local() || !b.To.Local() {
		return nil
	}
	all := append(op.leadingTo(b.From.Address), command.Route{From: b.From.Address, To: b.To.Address})
	targets := make(map[string][]string)
	for _, r := range all {
		targets[r.From] = append(targets[r.From], r.To)
	}
	// Everything in all leads to the bridge, so a route is in a cycle if the bridge also leads to it.
	ahead := closure([]string{b.To.Address}, func(name string) []string { return targets[name] })
	inCycle := slices.DeleteFunc(slices.Clone(all), func(r command.Route) bool {
		return r.Name == "" || !slices.Contains(ahead, r.From)
	})
	if len(inCycle) == 0 {
		return nil
	}
	first := slices.MinFunc(inCycle, func(a, b command.Route) int { return strings.Compare(a.Name, b.Name) })
	return checkRouteCycle(all, first)
}

func (op *operator) changeRoutePut(c *command.RoutePut, p *plan) command.Effect {
	changed := []command.Route{c.Route}
	old := op.routes.find(c.Route.Name)
	if old != nil {
		changed = append(changed, old.Route)
	}
	for _, name := range []string{c.Route.From, c.Route.To} {
		op.subscriptions.dropDisposal(op.addresses.byName[name].queue) // the route relies on it from now on
	}
	replaced := op.replacedBy(c)
	if replaced != nil {
		changed = append(changed, replaced.Route)
	}
	op.changeRoutes(changed, func() {
		if replaced != nil {
			op.routes.remove(replaced.Name)
		}
		op.routes.markRoute(op.routes.define(c.Route, p.filter))
	})
	return command.Effect{Existed: old != nil}
}

func (op *operator) checkRouteDelete(c *command.RouteDelete, _ *plan) *command.Refusal {
	r := op.routes.find(c.Name)
	if r == nil {
		return refusal(command.CondNotFound, "there is no route %.300q; see oncemq route ls", c.Name)
	}
	return op.routes.checkChange(r, c.By)
}

func (op *operator) changeRouteDelete(c *command.RouteDelete, _ *plan) command.Effect {
	op.changeRoutes([]command.Route{op.routes.find(c.Name).Route}, func() { op.routes.remove(c.Name) })
	return command.Effect{}
}

// reviewRoutes suspends and resumes routes after a change to a user or role.
func (op *operator) reviewRoutes(changed command.Subject) {
	if affected := op.routes.affectedBy(changed); len(affected) > 0 {
		op.changeRoutes(affected, func() {})
	}
}

// changeRoutes also tells the senders that may now feed an address with when-full=hold, or no longer do.
func (op *operator) changeRoutes(routes []command.Route, change func()) {
	var sources []string
	for _, r := range routes {
		sources = append(sources, r.From)
	}
	bindings := op.bindingsAbove(sources)
	op.notifyWindows(op.addresses.changeRoutes(routes, change), op.policies.anyHold())
	op.endOutdated(bindings)
}
