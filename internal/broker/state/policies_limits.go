package state

import (
	"iter"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/pattern"
)

// A policy whose pattern is topic::name applies to the subscriptions with that name. It can have only the settings in
// command.SubscriptionSettings, and wins over every policy of the topic.

// limits are the rules in which a subscription can differ from its topic.
type limits struct {
	maxRate, groupRate command.Rate
	maxInFlight        uint32
	stallSeconds       uint32 // 0 leaves stall-time to the nodes and the alert rules
}

// neverStalls is the value of limits.stallSeconds for stall-time=0.
const neverStalls = 1<<32 - 1

// limits returns the limits of an address, which are also the defaults of its subscriptions.
func (r *rules) limits() limits {
	if r.limited == nil {
		return limits{}
	}
	return *r.limited
}

// set applies one setting of a policy, and ignores those that are no limits.
func (x *limits) set(v *command.PolicyValue) {
	switch v.Setting {
	case command.MaxRate:
		x.maxRate = command.Rate(v.Number)
	case command.GroupRate:
		x.groupRate = command.Rate(v.Number)
	case command.MaxInFlight:
		x.maxInFlight = uint32(v.Number)
	case command.StallTime:
		if x.stallSeconds = uint32(v.Number / 1000); v.Number == 0 {
			x.stallSeconds = neverStalls
		}
	default:
	}
}

// isUnwatched reports whether stall-time is 0.
func (x limits) isUnwatched() bool { return x.stallSeconds == neverStalls }

// stallTime returns the seconds that stall-time allows, or 0 if it is absent or 0.
func (x limits) stallTime() uint64 {
	if x.isUnwatched() {
		return 0
	}
	return uint64(x.stallSeconds)
}

// limitsOf returns the limits of a queue or subscription.
func (pt *policyTable) limitsOf(s *subscription) limits {
	if len(pt.list) == 0 {
		return limits{}
	}
	x := pt.rulesOf(s.address).limits()
	if pt.ofSubscriptions.Len() == 0 || s.isQueue() {
		return x
	}
	for p := range pt.applyingToSubscription(s.address.name, s.options.Name) {
		for i := range p.values {
			x.set(&p.values[i])
		}
	}
	return x
}

// applyingToSubscription yields the policies for the subscriptions of a topic with that name, least specific first.
func (pt *policyTable) applyingToSubscription(topic, name string) iter.Seq[*policy] {
	return func(yield func(*policy) bool) {
		level := pt.cluster.level.number
		if !command.SubscriptionsHavePolicies.In(level) {
			return
		}
		for p := range pt.ofSubscriptions.Of(name).From(0) {
			if topics, _ := command.CutSubscription(p.pattern); command.PolicyApplies(level, topics, topic) && !yield(p) {
				return
			}
		}
	}
}

// Compare orders the policies for one subscription's name by the patterns of their topics, least specific first.
func (p *policy) Compare(other *policy) int {
	a, _ := command.CutSubscription(p.pattern)
	b, _ := command.CutSubscription(other.pattern)
	return pattern.Compare(a, b)
}

// limitsInFlight reports whether s has the setting max-in-flight.
func (pt *policyTable) limitsInFlight(s *subscription) bool { return pt.limitsOf(s).maxInFlight != 0 }

// atInFlightLimit reports whether max-in-flight keeps s from delivering another message (C34).
func (pt *policyTable) atInFlightLimit(s *subscription) bool {
	limit := pt.limitsOf(s).maxInFlight
	return limit != 0 && s.inFlight >= uint64(limit)
}

// checkSubscriptionPolicy returns a refusal if a pattern names a subscription, and is invalid for one or has a setting
// that only a whole topic can have. Otherwise it returns nil.
func checkSubscriptionPolicy(text string, values []command.PolicyValue) *command.Refusal {
	topics, name := command.CutSubscription(text)
	if topics == text {
		return nil
	}
	if len(text) > maxName || strings.Count(text, ".") >= pattern.MaxWords || !utf8.ValidString(name) {
		return checkPattern(text)
	}
	if name == "" || hasWildcard(name) {
		return refusal(command.CondNotAllowed, "%+.300q needs the whole name of a subscription after ::, without "+
			"wildcards; the policy of %+.300q applies to each of its subscriptions", text, topics)
	}
	for _, v := range values {
		if info := v.Setting.Info(); info != nil && !slices.Contains(command.SubscriptionSettings, v.Setting) {
			return refusal(command.CondNotAllowed, "%s is the same for all subscriptions of a topic, so set it for %+.300q; "+
				"one subscription can have only max-rate, group-rate, max-in-flight and stall-time", info.Name, topics)
		}
	}
	return nil
}
