package state

import "github.com/oncemq/oncemq/internal/broker/command"

// This file counts how messages leave a queue or subscription, to tell when much of its work is lost (rule C29 in
// internal/rules.md). The counts are not stored, and only monitoring depends on them.

const (
	// The window consists of the present period and the two before it, so it covers the last 10 to 15 minutes.
	outflowPeriods = 3
	periodSeconds  = 5 * 60
	// minLost is the number of losses below which they count as strays.
	minLost = 10
	// maxLossGap is the number of seconds without a loss that ends a spell of losses.
	maxLossGap = 60 * 60
	// maxExpiryHops limits how many expiry addresses are followed in search of a consumer.
	maxExpiryHops = 4
)

// tally counts the messages that have left in some time.
type tally struct{ consumed, lost uint32 }

// lossy reports whether at least a quarter of them were lost.
func (t tally) lossy() bool { return t.lost > 0 && 3*uint64(t.lost) >= uint64(t.consumed) }

// outflow is the recent past of a subscription. Its times are results of clusterState.second, or 0.
type outflow struct {
	// periods has the newest first, which began at periodStart.
	periods     [outflowPeriods]tally
	periodStart uint32
	// spell counts from a loss on, for as long as it stays lossy. It lets a quiet queue reach minLost, which it would
	// never do within the window.
	spell                  tally
	lastLoss, lastConsumed uint32
}

// advance makes the period of a second the newest.
func (o *outflow) advance(second uint32) {
	passed := uint32(secondsBetween(o.periodStart, second)) / periodSeconds
	if passed == 0 {
		return
	}
	old := o.periods
	o.periods = [outflowPeriods]tally{}
	copy(o.periods[min(passed, outflowPeriods):], old[:])
	o.periodStart = second - second%periodSeconds
}

// window sums up the periods that are recent when the newest one is age seconds old.
func (o outflow) window(age uint64) (sum tally) {
	for _, t := range o.periods[:outflowPeriods-min(age/periodSeconds, outflowPeriods)] {
		sum.consumed += t.consumed
		sum.lost += t.lost
	}
	return sum
}

// noteConsumed counts a message that a consumer of s has finished. It is lost if that was too late.
func (ad *addressTable) noteConsumed(s *subscription, tooLate bool) {
	o := &s.outflow
	o.lastConsumed = ad.cluster.second()
	if tooLate {
		ad.noteLost(s)
		return
	}
	o.advance(o.lastConsumed)
	o.periods[0].consumed++
	o.spell.consumed++
	if !o.spell.lossy() {
		o.spell = tally{}
	}
}

// noteLost counts a message whose time has run out in s.
func (ad *addressTable) noteLost(s *subscription) {
	o, second := &s.outflow, ad.cluster.second()
	if secondsBetween(o.lastLoss, second) > maxLossGap {
		o.spell = tally{}
	}
	o.advance(second)
	o.lastLoss = second
	o.periods[0].lost++
	o.spell.lost++
}

// isLiveWork reports whether the messages that expire into the named queue are still meant to be consumed. That needs a
// sign of consumers, there or where they expire next. A stall-time is such a sign, since it declares a deadline. An
// earlier consumer is one only in a queue whose backlog would raise an alert.
func (ad *addressTable) isLiveWork(name string) bool {
	for range maxExpiryHops {
		a := ad.byName[name]
		if a == nil || a.isDLQ || ad.policies.takesDeadLetters(name) {
			return false
		}
		r := ad.policies.rulesOf(a)
		isWatched := !r.limits().isUnwatched() && r.whenFull != command.FullRing
		if len(a.queue.links) > 0 || (isWatched && (a.traffic.Consumed > 0 || r.limits().stallTime() > 0)) {
			return true
		}
		name = r.expiryAddress
	}
	return false
}
