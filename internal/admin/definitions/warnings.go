package definitions

import (
	"context"
	"maps"
	"slices"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/admin/diagnose"
)

// Warnings returns sentences about the routes and schedules that are suspended once the changes are made to have, about
// policies that match nothing or override a retry-for, about subscriptions that nobody may read, and about what stays
// of each user that they remove. An error is that of api.
func Warnings(ctx context.Context, api adminapi.Client, have *File, changes []Change) ([]string, error) {
	warnings := slices.Concat(suspensions(have, changes), suspendedSchedules(have, changes), policyWarnings(have, changes),
		unreadSubscriptions(have, changes))
	users := removedNames(changes, "user")
	if len(users) == 0 {
		return warnings, nil
	}
	owned, err := diagnose.ReadBelongings(ctx, api, "")
	if err != nil {
		return nil, err
	}
	topics := removedNames(changes, adminapi.KindTopic)
	deleted := map[subscriptionKey]bool{}
	for _, c := range changes {
		if s, ok := c.Was.(Subscription); ok && c.Action == Remove {
			deleted[s.key()] = true
		}
	}
	owned.Subscriptions = slices.DeleteFunc(owned.Subscriptions,
		func(s adminapi.Subscription) bool { return topics[s.Topic] || deleted[subscriptionOf(&s).key()] })
	owned.Routes = changed(have.Routes, "route", changes)
	owned.Schedules = changed(have.Schedules, kindSchedule, changes)
	for _, user := range slices.Sorted(maps.Keys(users)) {
		warnings = append(warnings, owned.LeftBy(user).Warnings...)
	}
	return warnings, nil
}

func policyWarnings(have *File, changes []Change) (warnings []string) {
	after := changed(have.Policies, "policy", changes)
	var all []adminapi.Policy
	for _, pattern := range slices.Sorted(maps.Keys(after)) {
		all = append(all, adminapi.Policy{Pattern: pattern, Settings: after[pattern]})
	}
	for _, c := range changes {
		if c.Kind != "policy" || c.Action == Remove {
			continue
		}
		warnings = append(warnings, adminapi.PatternWarnings(c.Name)...)
		for _, warning := range adminapi.RetryWarnings(adminapi.Policy{Pattern: c.Name, Settings: after[c.Name]}, all) {
			if !slices.Contains(warnings, warning) { // both of its policies may have changed
				warnings = append(warnings, warning)
			}
		}
	}
	return warnings
}

func removedNames(changes []Change, kind string) map[string]bool {
	names := map[string]bool{}
	for _, c := range changes {
		if c.Action == Remove && c.Kind == kind {
			names[c.Name] = true
		}
	}
	return names
}
