package diagnose

import (
	"context"
	"net/http"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/broker/command"
)

// Why implements [admin.Diagnoses].
func (Service) Why(ctx context.Context, from adminapi.Source, kind, name string) (e adminapi.Explanation, err error) {
	q, err := adminapi.GetQueue(name).With(adminapi.OfKind(kind)).Do(ctx, from)
	if adminapi.StatusOf(err) == http.StatusNotFound {
		return whyMissing(ctx, from, name, err)
	} else if err != nil {
		return e, err
	}
	problems, err := adminapi.ListProblems(name).Do(ctx, from)
	if err != nil {
		return e, err
	}
	e = adminapi.Explanation{Name: q.Name, Depth: q.Depth, InFlight: q.InFlight, Consumers: q.Consumers}
	routes, notes, err := routeReasons(ctx, from, q.Name)
	if err != nil {
		return e, err
	}
	retries, err := adminapi.ListRetries(q.Name).Do(ctx, from)
	if err != nil {
		return e, err
	}
	e.Retrying, e.OnHold, e.Retries = retries.Total, retries.OnHold, retries.Retries
	if retries.OnHold > 0 && retries.Next != "" { // those that need an operator must not be hidden by the others
		held, err := adminapi.ListRetries(q.Name).With(adminapi.OnlyOnHold).Do(ctx, from)
		if err != nil {
			return e, err
		}
		e.Retries = held.Retries
	}
	e.Failing = max(retries.Failing, retries.Total) // a node of v0.9.0 has only the latter
	steps := haltedSteps(ctx, from, &q, e.Retries)
	e.Reasons = append(problems.Reasons, steps...) // never nil, which JSON would show as null
	e.Reasons = append(e.Reasons, routes...)
	e.RouteNotes = notes
	e.Settings, err = adminapi.GetAddressPolicy(q.Name).All(ctx, from)
	if err != nil {
		return e, err
	}
	if room, displaces := adminapi.RoomBeforeLoss(e.Settings, q.Depth); displaces {
		e.SafeArrivals = &room
	}
	if schedule, err := ScheduleAt(LevelOf(ctx, from), e.Settings); err == nil && e.Failing > 0 {
		e.Reasons = append(e.Reasons, DescribeSchedule(schedule, e.Settings))
	}
	if q.Kind == adminapi.KindTopic {
		own, err := subscriptionSettings(ctx, from, q.Name)
		if err != nil {
			return e, err
		}
		e.Settings = append(e.Settings, own...)
	}
	// The status needs a permission that the caller may lack.
	if st, err := adminapi.GetStatus().Do(ctx, from); err == nil {
		e.Reasons = append(e.Reasons, st.Alarms...)
	}
	return e, nil
}

// subscriptionSettings returns the settings that policies give to single subscriptions of a topic.
func subscriptionSettings(ctx context.Context, from adminapi.Source, topic string) (own []adminapi.Origin, err error) {
	all, err := adminapi.ListPolicies().All(ctx, from)
	for _, p := range all {
		topics, name := command.CutSubscription(p.Pattern)
		if name == "" || !command.PolicyApplies(command.Level, topics, topic) {
			continue
		}
		for _, s := range command.SubscriptionSettings {
			if value, isSet := p.Settings[s.Info().Name]; isSet {
				own = append(own, adminapi.Origin{Setting: s.Info().Name, Value: value, Pattern: p.Pattern})
			}
		}
	}
	return own, err
}

// whyMissing explains an address that does not exist, if clients or outboxes wait for it. Otherwise it returns missing.
func whyMissing(ctx context.Context, from adminapi.Source, name string, missing error) (adminapi.Explanation, error) {
	problems, err := adminapi.ListProblems(name).Do(ctx, from)
	if err != nil || len(problems.Reasons) == 0 {
		return adminapi.Explanation{}, missing
	}
	return adminapi.Explanation{Name: name, Reasons: append([]string{missing.Error()}, problems.Reasons...)}, nil
}
