package state

import (
	"math"

	"github.com/oncemq/oncemq/internal/broker/command"
)

func (op *operator) changePolicyPut(c *command.PolicyPut, _ *plan) {
	found := op.policies.putPolicy(c)
	op.applyPolicies()
	e := op.entry.emitReply(nil, command.EffectPolicy)
	e.Request, e.Existed = c.Request, found
}

func (op *operator) changePolicyDelete(c *command.PolicyDelete, _ *plan) {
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

// The state does not track ordinary sender links, so a change that concerns senders is sent to every
// connection, which knows its own links. These notifications change no state and use none of the entry's work
// budget, so they need no feature level.

// notifyPolicies tells all connections that a policy has changed, and which addresses now have when-full=hold.
// Such an address withholds credit from its senders when it is full.
func (op *operator) notifyPolicies() {
	if len(op.clients.conns) == 0 {
		return
	}
	now := &command.Policies{Holds: op.policies.anyHold(), Windows: map[command.Incarnation]command.HoldWindow{}}
	for _, a := range op.addresses.bySlot {
		if !now.Holds || a == nil || a.deleting {
			continue
		}
		if w := op.addresses.holdWindow(a); w != (command.HoldWindow{}) {
			now.Windows[a.inc] = w
		}
	}
	for _, id := range sortedKeys(op.clients.conns) {
		op.entry.emit(op.clients.conns[id], command.EffectPolicies).Detail = now
	}
}

// holdWindow returns a fifth of each of the address's limits, or zero unless it has when-full=hold. Throttled
// senders get credit again when the address falls below four fifths, so this is the capacity that they then
// find.
func (r *rules) holdWindow() command.HoldWindow {
	if r.whenFull != command.FullHold {
		return command.HoldWindow{}
	}
	fifth := func(limit uint64) uint32 { return uint32(min(limit, max(1, limit/5), math.MaxUint32)) }
	return command.HoldWindow{Messages: fifth(r.maxMessages), Bytes: fifth(r.maxBytes)}
}
