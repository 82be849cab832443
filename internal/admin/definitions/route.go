package definitions

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/broker/command"
)

func (f *File) exportRoutes(ctx context.Context, api adminapi.Client) error {
	routes, err := adminapi.ListRoutes().All(ctx, api)
	f.Routes = map[string]adminapi.RouteSpec{}
	for _, r := range routes {
		f.Routes[r.Name] = r.RouteSpec
		f.listDeadLetters(r.To)
	}
	return err
}

func (p *parser) checkRoutes() {
	var earlier []command.Route
	each(p, p.file.Routes, func(name string) {
		put, err := p.file.Routes[name].Parse(name)
		if err == nil && len(earlier) >= command.MaxRoutes {
			err = fmt.Errorf("a cluster can have %d routes", command.MaxRoutes)
		}
		if err == nil {
			err = checkCycle(earlier, put.Route)
			earlier = append(earlier, put.Route)
		}
		p.fault(err, "route", "routes", name)
	})
}

func checkCycle(others []command.Route, r command.Route) error {
	if cycle := command.RouteCycle(others, r); cycle != nil {
		return fmt.Errorf("messages would go round in a cycle: %s", strings.Join(cycle, " -> "))
	}
	return nil
}

// diffRoutes returns the changes of routes, in an order that never has a cycle. Removals come as late as possible, so
// that no message slips through between a route and its successor. It begins with sources, which are the new addresses
// that have routes.
func diffRoutes(have, want *File, sources []Change, prune bool) (changes []Change, err error) {
	if err := checkRouteEnds(have, want); err != nil {
		return nil, err
	}
	pending, removals := compare("route", have.Routes, want.Routes)
	pending = additionsFirst(pending)
	if prune {
		pending = withRemovals(pending, removals, have, want)
	}
	pending = withSources(pending, sources)
	var current []command.Route
	for _, name := range slices.Sorted(maps.Keys(have.Routes)) {
		current = append(current, have.Routes[name].Named(name))
	}
	wanted := func(c Change) command.Route { return want.Routes[c.Name].Named(c.Name) }
	for len(pending) > 0 {
		at := slices.IndexFunc(pending, func(c Change) bool {
			return c.Kind != "route" || c.Action == Remove || checkCycle(current, wanted(c)) == nil
		})
		if at < 0 {
			return nil, want.at(fmt.Errorf("route %s: %w; remove one of the cluster's routes first",
				pending[0].Name, checkCycle(current, wanted(pending[0]))), "routes", pending[0].Name)
		}
		next := pending[at]
		pending = slices.Delete(pending, at, at+1)
		changes = append(changes, next)
		if next.Kind != "route" {
			continue
		}
		current = slices.DeleteFunc(current, func(r command.Route) bool { return r.Name == next.Name })
		if next.Action != Remove {
			current = append(current, wanted(next))
		}
	}
	return changes, nil
}

// additionsFirst moves the changes of existing routes to the end. Like a removal, such a change can end a path for
// which a new route is the successor.
func additionsFirst(puts []Change) []Change {
	var added, changed []Change
	for _, c := range puts {
		if c.Action == Add {
			added = append(added, c)
		} else {
			changed = append(changed, c)
		}
	}
	return append(added, changed...)
}

// newRoutesBySource returns the routes that only want has, by their source and then by name.
func newRoutesBySource(have, want *File) map[string]map[string]adminapi.RouteSpec {
	all := map[string]map[string]adminapi.RouteSpec{}
	for name, r := range want.Routes {
		if _, exists := have.Routes[name]; exists {
			continue
		}
		if all[r.From] == nil {
			all[r.From] = map[string]adminapi.RouteSpec{}
		}
		all[r.From][name] = r
	}
	return all
}

// withSources puts new addresses before the changes of routes. Each comes after its routes' targets, and directly
// before those routes. It modifies both arguments.
func withSources(routes, sources []Change) (all []Change) {
	var add func(address string)
	add = func(address string) {
		source, found := takeChange(&sources, address)
		if !found {
			return
		}
		names := slices.Sorted(maps.Keys(source.routes))
		for _, name := range names {
			add(source.routes[name].To)
		}
		all = append(all, source)
		for _, name := range names {
			if route, found := takeChange(&routes, name); found {
				route.WithSource = true
				all = append(all, route)
			}
		}
	}
	for len(sources) > 0 {
		add(sources[0].Name)
	}
	return append(all, routes...)
}

// takeChange removes the change with that name from a list.
func takeChange(list *[]Change, name string) (c Change, found bool) {
	at := slices.IndexFunc(*list, func(c Change) bool { return c.Name == name })
	if at < 0 {
		return c, false
	}
	c = (*list)[at]
	*list = slices.Delete(*list, at, at+1)
	return c, true
}

// withRemovals appends removals to puts, except that the old name of a renamed route directly follows the new one. A
// route counts as renamed if a new one is equal to it, or has its ends and is the only put at either of them.
func withRemovals(puts, removals []Change, have, want *File) (all []Change) {
	for _, put := range puts {
		to := want.Routes[put.Name]
		alone := !slices.ContainsFunc(puts, func(c Change) bool {
			other := want.Routes[c.Name]
			return c.Name != put.Name && (other.From == to.From || other.To == to.To)
		})
		at := slices.IndexFunc(removals, func(c Change) bool { return have.Routes[c.Name] == to })
		if at < 0 && alone {
			at = slices.IndexFunc(removals, func(c Change) bool {
				was := have.Routes[c.Name]
				return was.From == to.From && was.To == to.To
			})
		}
		if at < 0 || put.Action != Add {
			all = append(all, put)
			continue
		}
		put.Replaces = removals[at].Name
		all = append(all, put, removals[at])
		removals = slices.Delete(removals, at, at+1)
	}
	return append(all, removals...)
}

func checkRouteEnds(have, want *File) error {
	for _, name := range slices.Sorted(maps.Keys(want.Routes)) {
		for _, end := range []string{want.Routes[name].From, want.Routes[name].To} {
			if !hasAddress(have, want, end) {
				err := fmt.Errorf("route %s: there is no %q: list it under queues or topics", name, end)
				return want.at(err, "routes", name)
			}
		}
	}
	return nil
}

// suspensions returns a sentence for each route that is suspended once the changes are made to have.
func suspensions(have *File, changes []Change) (warnings []string) {
	after := File{
		Users: changed(have.Users, "user", changes), Roles: changed(have.Roles, "role", changes),
		Routes: changed(have.Routes, "route", changes),
	}
	for _, name := range slices.Sorted(maps.Keys(after.Routes)) {
		r := after.Routes[name].Named(name)
		lacks := r.DescribeLacks(r.Lacks(after.permitOf(r.Owner)))
		if r.Owner == "" || len(lacks) == 0 {
			continue
		}
		why := "lacks " + strings.Join(lacks, ", ")
		if _, exists := after.Users[r.Owner]; !exists {
			why = "is no user"
		}
		warnings = append(warnings, fmt.Sprintf("with these definitions, route %s is suspended, because its owner %s %s: "+
			"%q gets no messages from it, and sends to %q may be refused", name, r.Owner, why, r.To, r.From))
	}
	return warnings
}

// changed returns a copy of the definitions of one kind, with the changes made.
func changed[T any](have map[string]T, kind string, changes []Change) map[string]T {
	after := map[string]T{}
	maps.Copy(after, have)
	for _, c := range changes {
		if c.Kind != kind {
			continue
		}
		delete(after, c.Name)
		if to, ok := c.To.(T); ok {
			after[c.Name] = to
		}
	}
	return after
}
