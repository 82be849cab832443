package state

import (
	"math"
	"slices"

	"github.com/oncemq/oncemq/internal/broker/command"
)

func (op *operator) checkPolicyPut(c *command.PolicyPut, p *plan) checkResult {
	if refused := checkFingerprint(c.Expects, op.policies.fingerprint(c.Pattern)); refused != nil {
		return p.refuse(refused)
	}
	if result := op.policies.checkPolicyPut(c, p); result != proceed {
		return result
	}
	return op.checkHistoriesStay(c.Pattern, c.Values, p)
}

func (op *operator) checkPolicyDelete(c *command.PolicyDelete, p *plan) checkResult {
	if refused := checkFingerprint(c.Expects, op.policies.fingerprint(c.Pattern)); refused != nil {
		return p.refuse(refused)
	}
	if result := op.policies.checkPolicyDelete(c, p); result != proceed {
		return result
	}
	return op.checkHistoriesStay(c.Pattern, nil, p)
}

// checkHistoriesStay refuses to replace a policy's values if a setting that they leave out would shorten a history that
// has records. Scripts and files from before that setting would otherwise drop them.
func (op *operator) checkHistoriesStay(pattern string, values []command.PolicyValue, p *plan) checkResult {
	omits := func(s command.Setting) bool {
		return !slices.ContainsFunc(values, func(v command.PolicyValue) bool { return v.Setting == s })
	}
	for _, h := range reachedBy(pattern, op.cluster.level.number, &op.addresses.histories.order) {
		was, next := op.policies.rulesOf(h.address), op.policies.rulesWith(h.origin, pattern, values)
		var omitted command.Setting
		switch {
		case next.history < was.history && omits(command.History):
			omitted = command.History
		case next.history != 0 && next.historyBytes != was.historyBytes && omits(command.HistoryBytes) &&
			next.historyBytes != 0 && next.historyBytes < h.address.bytes:
			omitted = command.HistoryBytes
		default:
			continue
		}
		return p.refuse(refusal(command.CondPrecondition, "without the setting %s of the policy %+q, %+q may drop its "+
			"history; keep that setting, or first set it to what you want (history=0 drops all records)",
			omitted.Info().Name, pattern, h.origin))
	}
	return proceed
}

func (op *operator) changePolicyPut(c *command.PolicyPut, _ *plan) {
	held := op.policies.anyHold()
	bindings := op.bindingsOfPolicy(c.Pattern)
	found := op.policies.putPolicy(c)
	op.applyPolicy(c.Pattern, held)
	op.endOutdated(bindings)
	e := op.entry.emitReply(nil, command.EffectPolicy)
	e.Request, e.Existed = c.Request, found
}

func (op *operator) changePolicyDelete(c *command.PolicyDelete, _ *plan) {
	held := op.policies.anyHold()
	bindings := op.bindingsOfPolicy(c.Pattern)
	op.policies.deletePolicy(c)
	op.applyPolicy(c.Pattern, held)
	op.endOutdated(bindings)
	op.entry.emitReply(nil, command.EffectPolicy).Request = c.Request
}

// applyPolicy brings everything up to date that depends on the policy with a pattern: cached rules, settle-timeouts,
// throttling, auto-deletion, the expiry of subscriptions, dispatch, eviction and duplicate IDs. held is true if some
// policy had when-full=hold before the change.
func (op *operator) applyPolicy(pattern string, held bool) {
	if !op.cluster.has(command.SettingsStayLocal) {
		op.applyAllPolicies(held)
		return
	}
	if op.cluster.has(command.SubscriptionsHavePolicies) {
		pattern, _ = command.CutSubscription(pattern)
	}
	op.policies.invalidateRules()
	op.store.reviewStalled()
	reached := reachedBy(pattern, op.cluster.level.number, &op.addresses.order.all)
	for _, a := range reached {
		timeout, kept := a.rules.settleTimeout, a.rules.history
		expiry, serial := a.rules.subscriptionExpiry, a.rules.serial
		op.jobs.changeRules(a)
		if a.topic && a.rules.serial && !serial {
			op.backlog.lockHeldGroups(a)
		}
		if a.rules.subscriptionExpiry != expiry {
			op.subscriptions.changeExpiries(a)
		}
		if kept == 0 && a.rules.history != 0 {
			op.addresses.beginRecording(a)
		}
		if a.rules.settleTimeout != timeout {
			for _, l := range a.allLinks {
				op.links.resetSettleTimer(l)
				if timeout == 0 && l.conn != nil {
					op.entry.emit(l.conn, command.EffectSettleTimeout).Link = l.number
				}
			}
		}
		op.followRules(a)
	}
	for _, h := range reachedBy(pattern, op.cluster.level.number, &op.addresses.histories.order) {
		op.jobs.reviewHistory(h)
	}
	op.duplicates.changeRules(reachedBy(pattern, op.cluster.level.number, &op.duplicates.order))
	op.notifyWindows(reached, held)
}

// followRules starts whatever the new rules of a may demand: throttling, auto-deletion, dispatch or eviction.
func (op *operator) followRules(a *address) {
	op.addresses.throttleIfFull(a)
	if t := a.temporary; t != nil && t.creatorLink != neverUsed {
		op.addresses.considerDeletion(a)
	}
	op.subscriptions.followRates(a)
	op.subscriptions.requestDispatchAll(a)
}

// notifyWindows tells the senders whose messages can reach one of the changed addresses about their hold windows. There
// are none to tell unless some policy has when-full=hold, or had it before the change, which held specifies. The
// notifications change no state and use none of the entry's work budget, so they need no feature level.
func (op *operator) notifyWindows(changed []*address, held bool) {
	now := &command.Policies{Holds: op.policies.anyHold(), Windows: map[command.Incarnation]command.HoldWindow{}}
	if !now.Holds && !held {
		return
	}
	feeding := op.addresses.feeding(changed)
	for _, a := range feeding {
		now.Windows[a.inc] = op.addresses.holdWindow(a)
	}
	op.clients.notifyWindows(now, feeding)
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
