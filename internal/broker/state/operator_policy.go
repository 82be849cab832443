package state

import "github.com/oncemq/oncemq/internal/broker/command"

func (op *operator) changePolicyPut(c *command.PolicyPut) {
	found := op.policies.putPolicy(c)
	op.newRules()
	e := op.entry.emitReply(nil, command.EffectPolicy)
	e.Request, e.Existed = c.Request, found
}

func (op *operator) changePolicyDelete(c *command.PolicyDelete) {
	op.policies.deletePolicy(c)
	op.newRules()
	op.entry.emitReply(nil, command.EffectPolicy).Request = c.Request
}

// newRules makes all addresses look up their rules again, and those with something to hand out, or too much of it, look
// whether they may, or must.
func (op *operator) newRules() {
	op.jobs.changeRules()
	op.duplicates.ruleAllDuplicates()
	for _, id := range sortedKeys(op.links.byID) {
		op.links.awaitSettlement(op.links.byID[id])
	}
	for _, a := range op.addresses.bySlot {
		if a == nil || a.dying {
			continue
		}
		op.addresses.holdSenders(a)
		if t := a.temporary; t != nil && t.maker != unused {
			op.addresses.lapse(a) // it may have to go now
		}
		op.addresses.touchAll(a)
	}
	op.notifyPolicies()
}
