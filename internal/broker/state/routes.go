package state

import (
	"slices"
	"strings"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state/compact"
	"github.com/oncemq/oncemq/internal/broker/state/keys"
	msgcodec "github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/message/forward"
	"github.com/oncemq/oncemq/internal/varint"
)

// routeTable holds the routes, and computes where a sent message arrives (docs/messaging/routes.md). It knows
// addresses only by name. Routes exist from feature level 5 on.
//
// Invariants: both ends of every route exist, and the routes form no cycle.
type routeTable struct {
	writer  *writer
	cluster *clusterState
	access  *accessControl

	list []*route // sorted by name

	from, to  compact.Groups[string, *route] // by the name of that end
	byOwner   compact.Groups[string, *route]
	suspended compact.Sorted[*route]
	bytes     uint64 // memory cost
	// sources holds the addresses whose sends the routes concern. It follows the others only in a call of index.
	sources map[string]*routeSource

	dirty []*route
}

const (
	// maxFanOut limits the routes on all paths from one address, and so the work of a send.
	maxFanOut = 100
	// A route costs routeCost bytes of memory, and selectorByteCost for each byte of its selector's text.
	routeCost        = 2048
	selectorByteCost = 16
)

type route struct {
	persistence
	RouteInfo
	filter  *filter // nil if it takes every message
	overlay []byte  // the annotations that it adds; shared by its messages
}

// Compare orders routes by name.
func (r *route) Compare(other *route) int { return strings.Compare(r.Name, other.Name) }

func (r *route) cost() uint64 { return routeCost + selectorByteCost*uint64(len(r.Selector)) }

// RouteInfo describes a route.
type RouteInfo struct {
	command.Route
	// Suspended is true while its owner lacks a permission. The route then takes no messages.
	Suspended bool
	// LacksAtSource and LacksAtTarget are those permissions.
	LacksAtSource, LacksAtTarget command.Permission
	// Messages counts the messages that it has taken since this node loaded the state.
	Messages uint64
}

// Routes describes all routes, sorted by name.
func (v *View) Routes() []RouteInfo { return whole(v.RoutesPage(WholeList, 0)) }

// RoutesAt describes the routes from or to an address, sorted by name.
func (v *View) RoutesAt(address string) (all []RouteInfo) {
	for _, r := range v.routes.at(address) {
		all = append(all, v.routes.describe(r))
	}
	return all
}

// Route returns the route with that name.
func (v *View) Route(name string) (RouteInfo, bool) {
	if r := v.routes.find(name); r != nil {
		return v.routes.describe(r), true
	}
	return RouteInfo{}, false
}

// SuspendedRoutes describes the suspended routes, sorted by name.
func (v *View) SuspendedRoutes() (all []RouteInfo) {
	for r := range v.routes.suspended.From(0) {
		all = append(all, v.routes.describe(r))
	}
	return all
}

func (rt *routeTable) describe(r *route) RouteInfo {
	info := r.RouteInfo
	if r.Suspended {
		info.LacksAtSource, info.LacksAtTarget = r.Lacks(rt.access.permit(r.Owner, nil))
	}
	return info
}

func (rt *routeTable) position(name string) (at int, found bool) {
	return slices.BinarySearchFunc(rt.list, name, func(r *route, name string) int { return strings.Compare(r.Name, name) })
}

// find returns the route with that name, or nil.
func (rt *routeTable) find(name string) *route {
	if at, found := rt.position(name); found {
		return rt.list[at]
	}
	return nil
}

// define adds a route, or changes the one with that name. The caller must call index afterwards.
func (rt *routeTable) define(want command.Route, f *filter) *route {
	at, found := rt.position(want.Name)
	if !found {
		rt.list = slices.Insert(rt.list, at, &route{})
	} else {
		rt.unlink(rt.list[at])
	}
	var overlay msgcodec.MapBuilder
	overlay.Text(forward.OriginalAddress, want.From)
	r := rt.list[at]
	r.Route = want
	r.filter = f
	r.overlay = slices.Clip(overlay.Bytes())
	rt.from.Add(r.From, r)
	rt.to.Add(r.To, r)
	rt.byOwner.Add(r.Owner, r)
	rt.bytes += r.cost()
	return r
}

// unlink takes a route out of all lists but the one by name.
func (rt *routeTable) unlink(r *route) {
	rt.from.Remove(r.From, r)
	rt.to.Remove(r.To, r)
	rt.byOwner.Remove(r.Owner, r)
	rt.suspended.Remove(r)
	rt.bytes -= r.cost()
}

// at returns the routes from or to an address, sorted by name.
func (rt *routeTable) at(name string) []*route {
	return sortedOnce(rt.to.AppendTo(rt.from.AppendTo(nil, name), name))
}

// uses reports whether an address is the source or the target of a route.
func (rt *routeTable) uses(name string) bool { return rt.from.Of(name) != nil || rt.to.Of(name) != nil }

// remove deletes a route that exists. The caller must call index afterwards.
func (rt *routeTable) remove(name string) {
	at, _ := rt.position(name)
	rt.unlink(rt.list[at])
	rt.list[at].gone = true
	rt.markRoute(rt.list[at])
	rt.list = slices.Delete(rt.list, at, at+1)
}

// permitted reports whether a route's owner has the permissions that it needs.
func (rt *routeTable) permitted(r *command.Route) bool {
	if r.Owner == "" {
		return true
	}
	permit := rt.access.permit(r.Owner, nil)
	return permit.Allows(command.RouteSourcePerms, r.From) && permit.Allows(command.PermSend, r.To)
}

// affectedBy returns the routes that the change that was just made to a user or role suspends or resumes.
func (rt *routeTable) affectedBy(s command.Subject) (affected []command.Route) {
	for _, user := range rt.access.usersOf(s) {
		for r := range rt.byOwner.Of(user).From(0) {
			if r.Suspended == rt.permitted(&r.Route) {
				affected = append(affected, r.Route)
			}
		}
	}
	return affected
}

// checkUnused refuses the deletion of an address that a route uses.
func (rt *routeTable) checkUnused(name string) *command.Refusal {
	if all := rt.at(name); len(all) > 0 {
		return refusal(command.CondLocked, "route %s uses %q: remove the route first", all[len(all)-1].Name, name)
	}
	return nil
}

// checkChange refuses to let the user by replace or remove r, unless it owns r or manages one of its ends. by is empty
// for a manager of the cluster.
func (rt *routeTable) checkChange(r *route, by string) *command.Refusal {
	permit := rt.access.permit(by, nil)
	switch {
	case by == "" || by == r.Owner:
		return nil
	case r.Owner == "":
		return refusal(command.CondUnauthorized, "route %s belongs to the cluster: user %s lacks the manage permission on %q",
			r.Name, by, command.ClusterAddress)
	case !permit.Allows(command.PermManage, r.From) && !permit.Allows(command.PermManage, r.To):
		return refusal(command.CondUnauthorized, "user %s lacks the manage permission on both ends of route %s", by, r.Name)
	}
	return nil
}

func (rt *routeTable) markRoute(r *route) { markDirty(&rt.dirty, r, &r.persistence) }

func (rt *routeTable) flushRoutes() {
	for _, r := range rt.dirty {
		rt.writer.write(&r.persistence, append(rt.writer.key(keys.Route), r.Name...), r.encode)
	}
	rt.dirty = resetList(rt.dirty)
}

func (r *route) encode(dst []byte) []byte {
	dst = command.AppendRoute(dst, &r.Route)
	if r.filter == nil {
		return dst
	}
	return append(dst, r.filter.encoded...)
}

func (m *loader) route(v *varint.Reader) error {
	stored := command.ReadRoute(v)
	f, err := newFilter(v.Rest())
	if err != nil {
		return stateError(err)
	}
	if m.addresses.byName[stored.From] == nil || m.addresses.byName[stored.To] == nil {
		return missing("the source or target")
	}
	m.routes.define(stored, f).stored = true
	return nil
}

func (rt *routeTable) fingerprint(name string) command.Fingerprint {
	if r := rt.find(name); r != nil {
		return r.Fingerprint()
	}
	return command.Undefined
}
