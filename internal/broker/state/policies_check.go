package state

import (
	"cmp"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/pattern"
)

// This file checks the commands that change a policy.

// CheckPolicy returns a refusal if the policy is invalid regardless of the state, and otherwise nil.
func CheckPolicy(text string, values []command.PolicyValue) *command.Refusal {
	addresses, _ := command.CutSubscription(text)
	return cmp.Or(checkSubscriptionPolicy(text, values), checkPolicy(addresses, values))
}

// checkPolicy is CheckPolicy for a pattern of addresses.
func checkPolicy(text string, values []command.PolicyValue) *command.Refusal {
	refused := checkPattern(text)
	for i := 0; refused == nil && i < len(values); i++ {
		refused = checkValue(&values[i])
	}
	return refused
}

func (pt *policyTable) checkPolicyPut(c *command.PolicyPut, p *plan) checkResult {
	refused := checkPolicy(c.Pattern, c.Values)
	if pt.cluster.has(command.SubscriptionsHavePolicies) {
		refused = CheckPolicy(c.Pattern, c.Values)
	}
	if refused = cmp.Or(refused, pt.checkTargets(c.Values)); refused != nil {
		return p.refuse(refused)
	}
	if origin, ok := command.CutHistory(c.Pattern); ok && pt.cluster.has(command.KeepsHistory) {
		return p.refuse(refusal(command.CondNotAllowed, "a history has no policy of its own: set one for %+q", origin))
	}
	if _, found := pt.findPolicy(c.Pattern); !found && len(pt.list) >= maxPolicies {
		return p.refuse(refusal(command.CondLimit, "there are %d policies, which is the limit", maxPolicies))
	}
	return proceed
}

func checkPattern(text string) *command.Refusal {
	words := strings.Split(text, ".")
	if text == "" || len(text) > maxName || !utf8.ValidString(text) || len(words) > pattern.MaxWords {
		return refusal(command.CondNotAllowed, "%+.300q is not a valid address pattern: use 1 to %d bytes of UTF-8, "+
			"and at most %d words separated by dots", text, maxName, pattern.MaxWords)
	}
	for _, word := range words {
		if word != command.AnyWord && word != command.AnyWords && hasWildcard(word) {
			return refusal(command.CondNotAllowed,
				"%+.300q is not a valid address pattern: * and # stand for whole words, as in orders.* or orders.#",
				text)
		}
	}
	return nil
}

func hasWildcard(word string) bool {
	return slices.ContainsFunc([]byte(word), func(b byte) bool { return b == '*' || b == '#' })
}

func checkValue(v *command.PolicyValue) *command.Refusal {
	info := v.Setting.Info()
	switch {
	case info == nil:
		return refusal(command.CondNotAllowed, "setting %d isn't known", v.Setting)
	case info.Kind != command.SettingText && v.Number > info.Max:
		return refusal(command.CondNotAllowed, "%s can't be %d: the highest is %d", info.Name, v.Number, info.Max)
	case info.Kind == command.SettingRate && !command.Rate(v.Number).IsValid():
		return refusal(command.CondNotAllowed, "%s can't be %v: it needs 1 to %d deliveries in a period of a second to "+
			"a year", info.Name, command.Rate(v.Number), command.MaxRateCount)
	case v.Setting == command.RedeliveryMultiplier && v.Number < 100:
		return refusal(command.CondNotAllowed, "%s must be at least 1", info.Name)
	case v.Number > 0 && v.Number < info.Min:
		return refusal(command.CondNotAllowed, "%s of %d ms is less than a second; add a unit, as in 1h or 7d",
			info.Name, v.Number)
	case len(v.Text) > command.MaxSettingText || !utf8.ValidString(v.Text):
		return refusal(command.CondNotAllowed, "%s takes up to %d bytes of UTF-8", info.Name, command.MaxSettingText)
	case v.Text == "" || info.Kind != command.SettingText || v.Setting == command.LastValueKey:
	case !validName(v.Text):
		return refusal(command.CondNotAllowed, "%s: %+.300q can't be the name of a queue", info.Name, v.Text)
	}
	return nil
}

func (pt *policyTable) checkPolicyDelete(c *command.PolicyDelete, p *plan) checkResult {
	if _, found := pt.findPolicy(c.Pattern); !found {
		return p.refuse(refusal(command.CondNotFound, "there is no policy for %+.300q", c.Pattern))
	}
	return proceed
}

// checkTargets refuses a policy that would make the broker create a queue that no client can attach to.
func (pt *policyTable) checkTargets(values []command.PolicyValue) *command.Refusal {
	for _, v := range values {
		target := v.Setting == command.DeadLetterAddress || v.Setting == command.ExpiryAddress
		if target && v.Text != "" && pt.cluster.has(command.AttachableTargets) && !command.IsAttachable(v.Text) {
			return refusal(command.CondNotAllowed, "%s: clients could not attach to a queue named %+.300q; use a name "+
				"without wildcards and without a prefix such as queue://", v.Setting.Info().Name, v.Text)
		}
	}
	return nil
}

func (pt *policyTable) fingerprint(pattern string) command.Fingerprint {
	if at, found := pt.findPolicy(pattern); found {
		return command.PolicyFingerprint(pt.list[at].values)
	}
	return command.Undefined
}
