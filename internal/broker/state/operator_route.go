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
	if refused := op.checkRouteSparesCluster(c); refused != nil {
		return refused
	}
	var err error
	if p.filter, err = newFilter(c.Filter); err != nil {
		return refusal(command.CondInvalid, "this version cannot read the route's selector")
	}
	others := op.routes.definitions(want.Name)
	if refused := checkRouteCycle(slices.Concat(others, op.localBridges()), *want); refused != nil {
		return refused
	}
	if ExceedsFanOut(append(others, *want)) {
		return refusal(command.CondLimit,
			"one message could pass more than %d routes, which is the limit: use a topic with subscriptions", maxFanOut)
	}
	return nil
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
func (op *operator) checkRouteSparesCluster(c *command.RoutePut) *command.Refusal {
	if c.By == "" || c.Route.Copy {
		return nil
	}
	for _, r := range op.routes.list {
		if r.From == c.Route.From && r.Copy && r.Owner == "" {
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

// localBridges returns the bridges with both ends in this cluster, as routes without names.
func (op *operator) localBridges() (all []command.Route) {
	for _, name := range sortedKeys(op.bridges.byName) {
		if b := op.bridges.byName[name]; b.From.Local() && b.To.Local() {
			all = append(all, command.Route{From: b.From.Address, To: b.To.Address})
		}
	}
	return all
}

// checkBridgeCycle refuses a new bridge that would close a cycle with a route in it.
func (op *operator) checkBridgeCycle(b *command.Bridge) *command.Refusal {
	if !b.From.Local() || !b.To.Local() {
		return nil
	}
	added := command.Route{From: b.From.Address, To: b.To.Address}
	all := append(op.routes.definitions(""), op.localBridges()...)
	all = append(all, added)
	ahead := reachable(all, added.To, func(r *command.Route) (string, string) { return r.From, r.To })
	behind := reachable(all, added.From, func(r *command.Route) (string, string) { return r.To, r.From })
	for _, r := range op.routes.list {
		if ahead[r.From] && behind[r.To] {
			return checkRouteCycle(all, r.Route)
		}
	}
	return nil
}

// reachable returns start and the addresses to which routes lead from there, in the direction that ends gives them.
func reachable(all []command.Route, start string, ends func(*command.Route) (from, to string)) map[string]bool {
	found := map[string]bool{start: true}
	for pending := []string{start}; len(pending) > 0; pending = pending[1:] {
		for i := range all {
			if from, to := ends(&all[i]); from == pending[0] && !found[to] {
				found[to] = true
				pending = append(pending, to)
			}
		}
	}
	return found
}

func (op *operator) changeRoutePut(c *command.RoutePut, p *plan) command.Effect {
	existed := op.routes.find(c.Route.Name) != nil
	for _, name := range []string{c.Route.From, c.Route.To} {
		op.addresses.dropDisposal(op.addresses.byName[name].queue) // the route relies on it from now on
	}
	op.changeRoutes(func() { op.routes.markRoute(op.routes.define(c.Route, p.filter)) })
	return command.Effect{Existed: existed}
}

func (op *operator) checkRouteDelete(c *command.RouteDelete, _ *plan) *command.Refusal {
	r := op.routes.find(c.Name)
	if r == nil {
		return refusal(command.CondNotFound, "there is no route %.300q; see oncemq route ls", c.Name)
	}
	return op.routes.checkChange(r, c.By)
}

func (op *operator) changeRouteDelete(c *command.RouteDelete, _ *plan) command.Effect {
	op.changeRoutes(func() { op.routes.remove(c.Name) })
	return command.Effect{}
}

// reviewRoutes suspends and resumes routes after a change to a user or role.
func (op *operator) reviewRoutes(changed command.Subject) {
	if op.routes.affectedBy(changed) {
		op.changeRoutes(func() {})
	}
}

// changeRoutes also tells the connections, whose senders may now feed an address with when-full=hold.
func (op *operator) changeRoutes(change func()) {
	op.addresses.changeRoutes(change)
	op.notifyPolicies()
}
