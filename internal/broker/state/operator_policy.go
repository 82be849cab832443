package state

import "github.com/oncemq/oncemq/internal/broker/command"

func (op *operator) changePolicyPut(c *command.PolicyPut) {
	found := op.policies.putPolicy(c)
	op.applyPolicies()
	e := op.entry.emitReply(nil, command.EffectPolicy)
	e.Request, e.Existed = c.Request, found
}

func (op *operator) changePolicyDelete(c *command.PolicyDelete) {
	op.policies.deletePolicy(c)
	op.applyPolicies()
	op.entry.emitReply(nil, command.EffectPolicy).Request = c.Request
}

// applyPolicies brings everything that depends on policies up to date: cached rules, duplicate IDs,
// settle-timeouts, throttling, auto-deletion, dispatch and eviction.
func (op *operator) applyPolicies() {
	op.jobs.changeRules()
	op.duplicates.applyRulesToAll()
	for _, id := range sortedKeys(op.links.byID) {
		op.links.resetSettleTimer(op.links.byID[id])
	}
	for _, a := range op.addresses.bySlot {
		if a == nil || a.deleting {
			continue
		}
		op.addresses.throttleIfFull(a)
		if t := a.temporary; t != nil && t.creatorLink != neverUsed {
			op.addresses.considerDeletion(a) // it may have to be deleted now
		}
		op.addresses.requestDispatchAll(a)
	}
	op.notifyPolicies()
}
