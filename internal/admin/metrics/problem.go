package metrics

import (
	"strings"

	"github.com/oncemq/oncemq/internal/admin/attention"
	"github.com/oncemq/oncemq/internal/broker/state"
	"github.com/oncemq/oncemq/internal/refused"
)

// maxListed limits the entries of the attention list that get a series.
const maxListed = 1000

// problemLabels identifies a series. Several subscriptions of a topic can have the same name.
type problemLabels struct{ queue, kind, subscription, reason string }

func (l problemLabels) pairs() []string {
	return []string{"queue", l.queue, "kind", l.kind, "subscription", l.subscription, "reason", l.reason}
}

func labelsOf(p *state.Problem) problemLabels {
	l := problemLabels{queue: p.Address, kind: attention.KindOf(p), reason: string(p.Kind)}
	// A full topic's largest subscription can change, which would restart its alert.
	if p.Kind.IsOfReader() {
		l.subscription = strings.ToValidUTF8(attention.SubscriptionOf(p), "?")
	}
	return l
}

// collectProblems reports the attention list. It also reports the stalls of the listed and the chosen addresses from
// their start, so that an alert can have its own time limit.
func (x *State) collectProblems(s series) {
	listed := attention.Select(x.problems, x.stallTime)
	s.put("attention_entries", "Entries in the list of what needs attention, without alarms, refusals and outboxes.",
		float64(len(listed)))
	named := map[string]bool{}
	for _, q := range x.chosen {
		named[q.Name] = true
	}
	entries := map[problemLabels]bool{}
	// Lost and stopped work has a limit of its own, so that it neither hides the other entries nor is hidden by them.
	var usual, grave int
	for i := range listed {
		p := &listed[i]
		isUsual := p.Kind != state.ProblemLosing && usual < maxListed
		isGrave := (p.Kind == state.ProblemLosing || attention.HasStopped(p, x.stallTime)) && grave < maxListed
		if isUsual {
			usual++
		}
		if isGrave {
			grave++
		}
		if isUsual || isGrave {
			entries[labelsOf(p)] = true
			named[p.Address] = true
		}
	}
	for l := range entries {
		s.put("attention", "1 for each of the first 1,000 entries that need attention, whatever metrics-queues is.",
			1, l.pairs()...)
	}
	x.collectStalls(s, named, entries)
}

// collectBlocked reports what relays have told this node. Relays of several users may read one outbox, so their rows
// are not added up.
func collectBlocked(s series, all []refused.Blocked) {
	ages, rows := map[string]uint64{}, map[string]uint64{}
	for _, b := range all {
		ages[b.Address] = max(ages[b.Address], uint64(b.Age.Seconds()))
		rows[b.Address] = max(rows[b.Address], b.Rows)
	}
	s.by("outbox_blocked_age_seconds", "Age of the first blocked outbox row for an address, as relays tell this node.",
		"queue", ages)
	s.by("outbox_blocked_rows", "Blocked rows for an address, in the outbox that has most.", "queue", rows)
}

// collectStalls reports the stalls of the named addresses, and their policies' limits. A topic may have very many
// subscriptions, so only those in entries, or with a stall-time of their own, get their own series.
func (x *State) collectStalls(s series, named map[string]bool, entries map[problemLabels]bool) {
	type reader struct{ queue, subscription string }
	listed := map[reader]bool{}
	for l := range entries {
		listed[reader{l.queue, l.subscription}] = true
	}
	ages, limits := map[problemLabels]uint64{}, map[reader]uint64{}
	for i := range x.problems {
		p := &x.problems[i]
		if !p.Kind.IsStall() || !named[p.Address] {
			continue
		}
		l := labelsOf(p)
		if !listed[reader{l.queue, l.subscription}] && !p.OwnStallTime {
			l.subscription = ""
		}
		ages[l] = max(ages[l], p.Age)
		if p.Backlog != nil && p.Backlog.Stopped > 0 {
			l.reason = "stopped"
			ages[l] = max(ages[l], p.Backlog.Stopped)
		}
		if p.OwnStallTime {
			limits[reader{l.queue, l.subscription}] = p.StallTime
		} else if p.StallTime != 0 {
			limits[reader{queue: l.queue}] = p.StallTime
		}
	}
	for l, age := range ages {
		s.put("stall_age_seconds", "How long messages have been hung, looping, unread, behind, failing, dropping or "+
			"paused, or all work has been stopped. A subscription is named once it needs attention.", float64(age), l.pairs()...)
	}
	for r, limit := range limits {
		if r.subscription == "" {
			s.put("stall_max_age_seconds", "The stall-time of a stalled queue or topic, if a policy sets it.",
				float64(limit), "queue", r.queue)
			continue
		}
		s.put("subscription_stall_max_age_seconds", "The stall-time of a stalled subscription, if it has its own.",
			float64(limit), "queue", r.queue, "subscription", r.subscription)
	}
}
