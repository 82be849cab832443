package diagnose

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/admin/attention"
	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state"
)

// LevelOf returns the cluster's feature level, or 0 if the caller may not view it.
func LevelOf(ctx context.Context, from adminapi.Source) uint32 {
	cluster, _ := adminapi.GetCluster().Do(ctx, from)
	return cluster.Level
}

// haltedSteps returns the steps that free the first group or exclusive queue that waits for a failing message, if there
// is one.
func haltedSteps(
	ctx context.Context, from adminapi.Source, q *adminapi.Queue, retries []adminapi.WaitingRetry,
) []string {
	at := slices.IndexFunc(retries, func(r adminapi.WaitingRetry) bool { return r.HoldsGroup || r.HoldsAll })
	if at < 0 {
		return nil
	}
	r := retries[at]
	giveUp := attention.Command(q.Kind+" retry --dead-letter --id "+r.ID, q.Name)
	if r.State == adminapi.RetryOnHold {
		return []string{
			fmt.Sprintf("group %.200q waits for message %s; to correct its body and retry it: %s", r.Group, r.ID,
				attention.Command(q.Kind+" retry --body FILE --id "+r.ID, q.Name)),
			"or give up on it, so that its group goes on without it: " + giveUp,
		}
	}
	var when string
	if r.State != adminapi.RetryDelayed && r.State != "" {
		when = attention.AfterUpgrade(LevelOf(ctx, from), command.GiveUpAnyWaiting)
	}
	if !r.HoldsGroup {
		return []string{fmt.Sprintf("later messages wait for message %s; to give up on it%s: %s", r.ID, when, giveUp)}
	}
	steps := []string{
		fmt.Sprintf("group %.200q waits for message %s; to give up on that message%s: %s", r.Group, r.ID, when, giveUp),
	}
	if q.Kind != adminapi.KindQueue {
		return steps // only a queue's messages can be moved
	}
	aside := q.Name + ".aside"
	selector := "JMSXGroupID = '" + strings.ReplaceAll(r.Group, "'", "''") + "'"
	return append(steps,
		"or move the whole group aside in order, in four steps; its later messages will pass the moved ones",
		"step 1: "+attention.Command("queue pause", q.Name),
		"step 2: wait until none of its messages is in flight: "+attention.Command("queue info", q.Name),
		"step 3: "+attention.Command("queue create", aside)+" && "+
			attention.Command("msg move --selector "+attention.Quote(selector), q.Name, aside),
		"step 4: "+attention.Command("queue resume", q.Name))
}

// ScheduleAt returns the retry schedule that follows from the settings of an address. level is a result of LevelOf,
// and counts as the highest if it is unknown.
func ScheduleAt(level uint32, origins []adminapi.Origin) (state.RetrySchedule, error) {
	settings := adminapi.Settings{}
	for _, o := range origins {
		for _, s := range append([]command.Setting{command.RetryFor}, command.RetrySettings...) {
			if o.Setting == s.Info().Name {
				settings[o.Setting] = o.Value
			}
		}
	}
	values, err := adminapi.ParseSettings(settings)
	return state.ScheduleOf(cmp.Or(level, command.Level), values), err
}

// DescribeSchedule returns a sentence about the attempts that a failing message gets. origins are the settings of its
// address.
func DescribeSchedule(s state.RetrySchedule, origins []adminapi.Origin) string {
	const shown = 8
	end := "a dead letter"
	holds := func(o adminapi.Origin) bool {
		return o.Setting == command.OnDeadLetter.Info().Name && o.Value == "hold"
	}
	if slices.ContainsFunc(origins, holds) {
		end = "on hold (without a group, a dead letter)"
	}
	span := func(ms uint64) time.Duration { return time.Duration(ms) * time.Millisecond }
	var delays []string
	for i, ms := range s.Delays {
		if i < shown || i == len(s.Delays)-1 {
			delays = append(delays, span(ms).String())
		} else if i == shown {
			delays = append(delays, "…")
		}
	}
	pauses := "without a pause"
	if last := len(delays) - 1; last >= 0 {
		if s.Attempts != s.AtOnce+uint64(len(s.Delays))+1 {
			delays[last] += " each"
		}
		pauses = "with pauses of about " + strings.Join(delays, ", ")
	}
	if s.AtOnce > 0 {
		pauses = fmt.Sprintf("the first %d at once, and the others %s", s.AtOnce+1, pauses)
	}
	isRate := func(o adminapi.Origin) bool {
		return (o.Setting == command.MaxRate.Info().Name || o.Setting == command.GroupRate.Info().Name) && o.Value != "0"
	}
	if slices.ContainsFunc(origins, isRate) {
		pauses += ", or later as the rate limit demands"
	}
	switch s.Attempts {
	case 0:
		return "a failing message is retried for ever, " + pauses
	case 1:
		return "a failing message is " + end + " after its first attempt"
	}
	return fmt.Sprintf("a failing message gets %d attempts in %v, %s; then it is %s",
		s.Attempts, span(s.Total), pauses, end)
}

// maxAdvised limits the sources of dead letters whose policies retryAdvice reads.
const maxAdvised = 5

// retryAdvice names retry-for for the sources of dead letters that use up all attempts within a minute.
func retryAdvice(ctx context.Context, from adminapi.Source, groups []adminapi.DeadLetterGroup) (advice []string) {
	seen := map[string]bool{}
	for _, g := range groups {
		address, _, _ := strings.Cut(g.Queue, "::")
		if g.Reason != "max-failures" || seen[address] || len(seen) == maxAdvised {
			continue
		}
		seen[address] = true
		origins, err := adminapi.GetAddressPolicy(address).All(ctx, from)
		if err != nil {
			continue // the caller may lack the permission
		}
		level := LevelOf(ctx, from)
		if s, err := ScheduleAt(level, origins); err == nil && s.Attempts != 0 && s.Total < 60_000 {
			advice = append(advice, fmt.Sprintf("%q uses up a message's attempts within seconds; to outlast an outage%s: %s",
				address, attention.AfterUpgrade(level, command.RetryTimes), longerRetries(address, origins)))
		}
	}
	return advice
}

// longerRetries returns the command that retries an address's messages for an hour. A max-failures in the address's own
// policy would override retry-for, so that is raised instead.
func longerRetries(address string, origins []adminapi.Origin) string {
	settings := []string{"retry-for=1h"}
	isOwnLimit := func(o adminapi.Origin) bool {
		return o.Setting == command.MaxFailures.Info().Name && o.Pattern == address
	}
	if slices.ContainsFunc(origins, isOwnLimit) {
		settings = append(settings, "max-failures=66")
	}
	return attention.Command("policy update", append([]string{address}, settings...)...)
}
