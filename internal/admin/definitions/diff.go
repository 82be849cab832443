package definitions

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"slices"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/input"
)

// These are the actions of a Change.
const (
	Add    = "add"
	Update = "update"
	Remove = "remove"
)

// Change is one difference between a cluster and a file.
type Change struct {
	Action string `json:"action"`
	// Kind is queue, topic, subscription, policy, role, user, route, schedule or bridge.
	Kind string `json:"kind"`
	Name string `json:"name"`
	Was  any    `json:"was,omitempty"`
	To   any    `json:"to,omitempty"`
	// InUse describes what would be lost by removing an address, or by deleting or transferring a subscription. It may
	// be empty.
	InUse string `json:"in_use,omitempty"`
	// Seen describes the messages that it deletes. Apply fails if there are others by then, unless AnyMessages is set.
	Seen        adminapi.Seen `json:"-"`
	AnyMessages bool          `json:"-"`
	// Replaces is the old name of a renamed route. The next change removes it, unless the cluster has done so with this.
	Replaces string `json:"-"`
	// WithSource marks a route that the creation of its source has put already.
	WithSource bool `json:"-"`

	routes    map[string]adminapi.RouteSpec // those that start at a new address
	deletes   *adminapi.Subscription        // the one that it removes or replaces, or nil
	transfers *adminapi.Subscription        // the one whose owner it changes, or nil
	loss      string                        // why Check refuses it, or empty
}

// Diff returns the changes that make have, which Export returned, agree with want, in an order in which they can be
// applied. Only prune removes anything, and it also returns what it spares. An address that would have to change
// between queue and topic is an error.
func Diff(have, want *File, prune bool) (changes []Change, kept []Kept, err error) {
	if prune {
		want, kept = keepAdministrator(have, want)
	}
	policies, oldPolicies := compare("policy", have.Policies, want.Policies)
	roles, oldRoles := compare("role", have.Roles, want.Roles)
	users, oldUsers := compare("user", have.Users, want.Users)
	wantedBridges := map[string]adminapi.BridgeSpec{}
	for name, spec := range want.Bridges {
		if have.lacksAwaitedTargets() {
			spec.AwaitTarget = false // the files that migrate writes have it, and must still apply there
		}
		wantedBridges[name] = spec.Keeping(have.Bridges[name])
	}
	bridges, oldBridges := compare("bridge", have.Bridges, wantedBridges)
	if !prune {
		oldPolicies = nil
	}
	order := newPolicyOrder(have, slices.Concat(policies, oldPolicies))
	changes, wanted := order.arrange(policies), map[string]bool{}
	var sources []Change
	routesFrom := newRoutesBySource(have, want)
	for i, name := range slices.Concat(want.Queues, want.Topics) {
		kind := adminapi.KindQueue
		wanted[name] = true
		if i >= len(want.Queues) {
			kind = adminapi.KindTopic
		}
		switch q, exists := have.found[name]; {
		case !exists && routesFrom[name] != nil:
			sources = append(sources, Change{Action: Add, Kind: kind, Name: name, routes: routesFrom[name]})
		case !exists:
			changes = append(changes, Change{Action: Add, Kind: kind, Name: name})
		case q.Kind != kind:
			return nil, nil, want.at(fmt.Errorf("%s is a %s, but the file defines it as a %s: delete it manually first",
				name, q.Kind, kind), kind+"s", name)
		}
	}
	routes, err := diffRoutes(have, want, sources, prune)
	if err != nil {
		return nil, nil, err
	}
	subscriptions, err := diffSubscriptions(have, want)
	if err != nil {
		return nil, nil, err
	}
	schedules, err := diffSchedules(have, want, prune)
	if err != nil {
		return nil, nil, err
	}
	early, late := splitSubscriptions(subscriptions, routesFrom, have)
	changes = append(changes, slices.Concat(roles, users, early, routes, late, schedules, bridges)...)
	if !prune {
		return changes, nil, nil
	}
	changes = append(changes, oldBridges...)
	creators := newCreators(want)
	for _, name := range slices.Concat(have.Queues, have.Topics) {
		q := have.found[name]
		if wanted[name] {
			continue
		}
		if reason := creators.reason(&q); reason != "" {
			kept = append(kept, Kept{q.Kind, name, reason})
			continue
		}
		c := Change{Action: Remove, Kind: q.Kind, Name: name, Seen: adminapi.Seen{Messages: q.Depth, Mark: q.Mark}}
		if q.Depth > 0 || q.Consumers+q.Subscriptions > 0 {
			c.InUse = input.Counted(q.Depth, "message") + ", " + input.Counted(q.Consumers, "consumer") + ", " +
				input.Counted(q.Subscriptions, "subscription")
		}
		changes = append(changes, c)
		order.noteRemoval(q)
	}
	oldSubscriptions, keptSubscriptions := pruneSubscriptions(have, want, removedNames(changes, adminapi.KindTopic))
	changes = append(changes, slices.Concat(oldSubscriptions, order.arrange(oldPolicies))...)
	return append(changes, administratorsLast(have, oldUsers, oldRoles)...), append(kept, keptSubscriptions...), nil
}

// splitSubscriptions puts subscriptions before the routes that feed them, unless their topic is created with routes.
func splitSubscriptions(
	all []Change, routesFrom map[string]map[string]adminapi.RouteSpec, have *File,
) (early, late []Change) {
	for _, c := range all {
		topic := c.To.(Subscription).Topic
		if _, exists := have.found[topic]; exists || routesFrom[topic] == nil {
			early = append(early, c)
		} else {
			late = append(late, c)
		}
	}
	return early, late
}

// NeedsForce returns an error for a change that would delete something in use, or else nil. force says how the caller
// can allow that.
func (c *Change) NeedsForce(force string) error {
	switch {
	case c.InUse == "":
		return nil
	case c.transfers != nil:
		return fmt.Errorf("%s %s has another user in the file, and has %s; nothing was changed: %s to hand it over, "+
			"or list it for both users", c.Kind, c.Name, c.InUse, force)
	case c.Action == Update:
		return fmt.Errorf("%s %s differs from the file, and has %s; nothing was changed: correct the file, or %s to "+
			"replace it with an empty one", c.Kind, c.Name, c.InUse, force)
	}
	return fmt.Errorf("%s %s isn't in the file, and has %s; nothing was changed: add it to the file or %s",
		c.Kind, c.Name, c.InUse, force)
}

// Policies returns a cluster's policies as they will be after the changes. It may modify all.
func Policies(all []adminapi.Policy, changes []Change) []adminapi.Policy {
	for _, c := range changes {
		if c.Kind != "policy" {
			continue
		}
		all = slices.DeleteFunc(all, func(p adminapi.Policy) bool { return p.Pattern == c.Name })
		if settings, ok := c.To.(adminapi.Settings); ok {
			all = append(all, adminapi.Policy{Pattern: c.Name, Settings: settings})
		}
	}
	return all
}

// same compares two values as the admin API shows them.
func same[T any](a, b T) bool {
	x, _ := json.Marshal(a) // they came from JSON or YAML
	y, _ := json.Marshal(b)
	return bytes.Equal(x, y)
}

func compare[T any](kind string, have, want map[string]T) (put, removed []Change) {
	for _, name := range slices.Sorted(maps.Keys(want)) {
		if was, ok := have[name]; !ok {
			put = append(put, Change{Action: Add, Kind: kind, Name: name, To: want[name]})
		} else if !same(was, want[name]) {
			put = append(put, Change{Action: Update, Kind: kind, Name: name, Was: was, To: want[name]})
		}
	}
	for _, name := range slices.Sorted(maps.Keys(have)) {
		if _, ok := want[name]; !ok {
			removed = append(removed, Change{Action: Remove, Kind: kind, Name: name, Was: have[name]})
		}
	}
	return put, removed
}

// Transfers reports whether the change hands a subscription to another user, which removes nothing.
func (c *Change) Transfers() bool { return c.transfers != nil }
