package state

import "slices"

// Below feature level 6, a change of a policy visits addresses that it does not concern. That can show in
// the state, for example as a restarted settle-timeout.

// applyAllPolicies is operator.applyPolicy for all addresses.
func (op *operator) applyAllPolicies(held bool) {
	op.policies.invalidateRules()
	all := slices.Collect(op.addresses.listed)
	slices.SortFunc(all, compareAddresses)
	for _, a := range all {
		op.jobs.changeRules(a)
	}
	op.duplicates.changeRules(slices.Collect(op.duplicates.order.From(0)))
	for _, id := range sortedKeys(op.links.byID) {
		op.links.resetSettleTimer(op.links.byID[id])
	}
	for a := range op.addresses.listed {
		op.followRules(a)
	}
	op.notifyWindows(all, held)
}
