package diagnose

import (
	"fmt"
	"maps"
	"slices"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/admin/attention"
	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/pattern"
)

// RetryChanges returns a paragraph for each policy whose retry settings get another meaning at feature level 12. It
// judges a policy together with those that cover its whole pattern.
func RetryChanges(policies []adminapi.Policy) (changes []string) {
	limit, delay := command.MaxFailures.Info().Name, command.RedeliveryDelay.Info().Name
	policies = slices.SortedFunc(slices.Values(policies), func(a, b adminapi.Policy) int {
		return pattern.Compare(a.Pattern, b.Pattern)
	})
	for _, p := range policies {
		if p.Settings[limit] == nil && p.Settings[delay] == nil {
			continue
		}
		settings := adminapi.Settings{}
		for _, other := range policies {
			if command.PolicyApplies(command.Level, other.Pattern, p.Pattern) {
				maps.Copy(settings, other.Settings)
			}
		}
		if ms := settings[command.RetryFor.Info().Name]; ms != nil && fmt.Sprint(ms) != "0" {
			continue
		}
		var origins []adminapi.Origin
		for name, value := range settings {
			origins = append(origins, adminapi.Origin{Setting: name, Value: value})
		}
		level := command.SettingsKeepSafeRetries.Level()
		before, _ := ScheduleAt(level-1, origins) // the cluster has accepted these settings
		after, _ := ScheduleAt(level, origins)
		if len(after.Delays) == 0 {
			continue
		}
		text := fmt.Sprintf("- The policy %q: its groups and exclusive queues wait during a pause.\n", p.Pattern)
		if was, is := DescribeSchedule(before, origins), DescribeSchedule(after, origins); was != is {
			keep := delay + "=0"
			if settings[limit] == nil {
				keep = limit + "=10"
			}
			text += fmt.Sprintf("  Until now, %s.\n  Afterwards, %s.\n  To keep its attempts and pauses: %s\n",
				was, is, attention.Command("policy update", p.Pattern, keep))
		}
		changes = append(changes, text)
	}
	return changes
}
