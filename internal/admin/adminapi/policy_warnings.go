package adminapi

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"unicode"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/pattern"
	"github.com/oncemq/oncemq/internal/input"
)

// PatternWarnings returns a sentence if a valid pattern of a policy can match no address, or looks like another
// broker's wildcard. Such a policy is accepted, because earlier releases accepted it.
func PatternWarnings(text string) []string {
	const events = command.EventsPrefix + command.AnyWords
	var why string
	text, _ = command.CutSubscription(text)
	switch {
	case strings.ContainsFunc(text, unicode.IsControl):
		why = "matches no address, because no name contains control characters"
	case strings.HasPrefix(text, "$") && (text+"." == command.EventsPrefix || !pattern.Overlaps(text, events)):
		why = "matches no address, because only the topics " + events + " begin with $"
	case text == ">" || strings.HasSuffix(text, ".>"):
		why = `matches only a name that ends in ">"; the wildcard for any number of words is #`
	default:
		return nil
	}
	return []string{fmt.Sprintf("the pattern %q %s", text, why)}
}

// SubscriptionWarnings returns a sentence if a policy names a subscription of one topic that is not among the existing.
// Such a policy is accepted, because it should be there before its consumers start.
func SubscriptionWarnings(text string, existing []string) []string {
	topic, name := command.CutSubscription(text)
	if name == "" || command.IsWildcard(topic) || slices.Contains(existing, name) {
		return nil
	}
	return []string{fmt.Sprintf("the policy limits nothing yet, because no topic %q has a subscription %q%s",
		topic, name, cmp.Or(input.DidYouMean(name, existing), "; oncemq sub ls lists the subscriptions"))}
}

// RetryWarnings returns a sentence for each policy whose settings override a retry-for. It reports only the cases in
// which changed has that retry-for, or those settings. others lists the stored policies, and may have an earlier
// version of changed.
func RetryWarnings(changed Policy, others []Policy) []string {
	warnings := overridesOf(changed, changed)
	for _, other := range others {
		if other.Pattern != changed.Pattern {
			warnings = append(warnings, overridesOf(changed, other)...)
			warnings = append(warnings, overridesOf(other, changed)...)
		}
	}
	return warnings
}

// overridesOf returns a sentence if settings of specific win over what the retry-for of general supplies.
func overridesOf(general, specific Policy) []string {
	retryFor := command.RetryFor.Info().Name
	ms, isSet := general.Settings[retryFor]
	if !isSet || fmt.Sprint(ms) == "0" || pattern.Compare(general.Pattern, specific.Pattern) > 0 {
		return nil
	}
	if specific.Pattern != general.Pattern {
		_, hasItsOwn := specific.Settings[retryFor]
		if hasItsOwn || !pattern.Overlaps(general.Pattern, specific.Pattern) {
			return nil
		}
	}
	var names []string
	for _, s := range command.RetrySettings {
		if _, ok := specific.Settings[s.Info().Name]; ok {
			names = append(names, s.Info().Name)
		}
	}
	if len(names) == 0 {
		return nil
	}
	return []string{fmt.Sprintf("the policy %q sets %s, which overrides the retry-for of %q; "+
		"oncemq policy test shows the resulting schedule", specific.Pattern, strings.Join(names, " and "), general.Pattern)}
}
