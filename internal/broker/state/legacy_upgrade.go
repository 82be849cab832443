package state

import (
	"bytes"
	"slices"
	"strings"

	"github.com/oncemq/oncemq/internal/broker/command"
)

// This file converts what older feature levels have stored, when the level is raised or when the data is next used.

// upgradeTo converts the stored state to the feature level that Finalize has just set.
func (op *operator) upgradeTo(level uint32) {
	if command.Grants.NewIn(level) {
		op.access.grantClientRole()
	}
	if command.PolicyWithinGrant.NewIn(level) {
		op.applyAllPolicies(op.policies.anyHold())
	}
	if command.PoliciesSweep.NewIn(level) {
		op.jobs.sweepAll()
	}
	if command.IndexedSelectors.NewIn(level) {
		op.links.restartScans()
	}
	if command.KeepsHistory.NewIn(level) {
		op.addresses.extendGapToNow(nil) // lower levels have deleted addresses without a trace
	}
	if command.IDsFillMemory.NewIn(level) {
		op.duplicates.changeRules(slices.Collect(op.duplicates.order.From(0)))
	}
	if command.EmptiedPurgesEnd.NewIn(level) {
		for _, s := range slices.Clone(op.subscriptions.cleanups) {
			op.backlog.endEmptiedPurges(s)
		}
	}
	if command.RetriesKeepOrder.NewIn(level) || command.SettingsKeepSafeRetries.NewIn(level) {
		op.applyNewDefaults()
	}
	if command.SubscriptionsHavePolicies.NewIn(level) && op.policies.ofSubscriptions.Len() > 0 {
		for _, inc := range sortedKeys(op.addresses.byInc) {
			op.subscriptions.requestDispatchAll(op.addresses.byInc[inc]) // a stored policy may now raise a limit
		}
	}
}

// applyNewDefaults refreshes the rules of all addresses. Only those with a back-off need a sweep, which makes its group
// wait.
func (op *operator) applyNewDefaults() {
	op.policies.invalidateRules()
	hasBackoff := func(s *subscription) bool { return s.retrying.Len() > 0 }
	for _, inc := range sortedKeys(op.addresses.byInc) {
		a := op.addresses.byInc[inc]
		if op.policies.rulesOf(a).keepsOrder && (hasBackoff(a.queue) || slices.ContainsFunc(a.subs, hasBackoff)) {
			op.jobs.startSweep(a)
		}
	}
}

// grantClientRole runs on the upgrade to feature level 2. It gives every existing user the client role, so that
// none loses a permission.
func (ac *accessControl) grantClientRole() {
	for _, name := range sortedKeys(ac.users) {
		ac.grant(command.Subject{Name: name}, command.Access{Roles: []string{command.RoleClient}}, nil)
	}
}

// sweepAll applies the rules of feature level 3 to the messages that lower levels have stored.
func (jb *jobs) sweepAll() {
	for _, inc := range sortedKeys(jb.addresses.byInc) {
		jb.startSweep(jb.addresses.byInc[inc])
	}
}

// typed reports whether the selector is in the typed form. A selector with NOT IN or NOT LIKE has two
// encodings: an untyped form up to feature level 2, and a typed form from level 3.

func (f *filter) typed() bool { return f.bytes() != nil && f.selector.Typed() }

// same reports whether two filters, either of which may be nil, come from the same selector. The typed and the
// untyped form count as equal. Otherwise a consumer that attaches after an upgrade would seem to have a new
// selector, which replaces its durable subscription and drops the messages.
func (f *filter) same(other *filter) bool {
	if f.bytes() == nil || other.bytes() == nil || f.typed() == other.typed() {
		return bytes.Equal(f.bytes(), other.bytes())
	}
	return bytes.Equal(f.selector.AppendUntyped(nil), other.selector.AppendUntyped(nil))
}

// upgradeFilter switches a subscription to the typed form of its selector when a consumer attaches with that
// form.
func (sb *subscriptionTable) upgradeFilter(s *subscription, wanted *filter) {
	if wanted.typed() && !s.filter.typed() && s.filter.same(wanted) {
		s.filter.encoded, s.filter.selector = wanted.encoded, wanted.selector
		sb.mark(s)
	}
}

// Overreach describes a policy that reaches further than its author's permissions. Below feature level 3, a
// policy can apply to an address with # or $ in its name that its pattern does not cover at level 3. User may
// write Policy, and so affect Address, but has no permission to manage Address.
type Overreach struct{ Policy, Address, User string }

// Overreach returns one such case, if there is any.
func (v *View) Overreach() (Overreach, bool) {
	if v.cluster.has(command.PolicyWithinGrant) || len(v.policies.list) == 0 || len(v.access.granted) == 0 {
		return Overreach{}, false
	}
	var names []string
	for _, a := range v.addresses.bySlot {
		if a != nil && !a.deleting && strings.ContainsAny(a.name, "#$") {
			names = append(names, a.name)
		}
	}
	slices.Sort(names)
	for _, p := range v.policies.list {
		for _, name := range names {
			if !v.policies.applies(p, name) || command.PolicyApplies(command.PolicyWithinGrant.Level(), p.pattern, name) {
				continue
			}
			for _, user := range sortedKeys(v.access.granted) {
				permit := v.Permit(user)
				if permit.Allows(command.PermManage, p.pattern) && !permit.Allows(command.PermManage, name) &&
					!permit.Allows(command.PermManage, command.ClusterAddress) {
					return Overreach{p.pattern, name, user}, true
				}
			}
		}
	}
	return Overreach{}, false
}
