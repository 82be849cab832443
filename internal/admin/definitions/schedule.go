package definitions

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/broker/command"
)

const kindSchedule = "schedule"

func (f *File) exportSchedules(ctx context.Context, api adminapi.Client) error {
	schedules, err := adminapi.ListSchedules().All(ctx, api)
	f.Schedules = map[string]adminapi.ScheduleSpec{}
	for _, s := range schedules {
		f.Schedules[s.Name] = s.ScheduleSpec
		f.listDeadLetters(s.To)
	}
	return unless(http.StatusNotFound, err) // during an upgrade, the node may not know schedules yet
}

// listDeadLetters adds a dead-letter queue that is the target of a route or schedule. A file normally omits those, but
// another cluster would then refuse the file.
func (f *File) listDeadLetters(target string) {
	if strings.HasPrefix(target, command.DeadLetterPrefix) && !slices.Contains(f.Queues, target) {
		f.Queues = append(f.Queues, target)
	}
}

func (p *parser) checkSchedule(name string) {
	put, err := p.file.Schedules[name].Parse(name)
	p.fault(err, kindSchedule, "schedules", name)
	if err == nil {
		p.file.Schedules[name] = adminapi.ShowSchedule(&put.Schedule)
	}
}

// diffSchedules returns the changes of schedules. Removals come first, so that a renamed schedule never runs twice.
func diffSchedules(have, want *File, prune bool) ([]Change, error) {
	puts, removals := compare(kindSchedule, have.Schedules, want.Schedules)
	for _, c := range puts {
		if to := want.Schedules[c.Name].To; !hasAddress(have, want, to) {
			err := fmt.Errorf("schedule %s: there is no %q: list it under queues or topics", c.Name, to)
			return nil, want.at(err, "schedules", c.Name)
		}
	}
	if !prune {
		return puts, nil
	}
	return append(removals, puts...), nil
}

// hasAddress reports whether the cluster or the file has a queue or topic.
func hasAddress(have, want *File, name string) bool {
	_, exists := have.found[name]
	return exists || slices.Contains(want.Queues, name) || slices.Contains(want.Topics, name)
}

// suspendedSchedules returns a sentence for each schedule that is suspended once the changes are made to have.
func suspendedSchedules(have *File, changes []Change) (warnings []string) {
	after := File{Users: changed(have.Users, "user", changes), Roles: changed(have.Roles, "role", changes)}
	schedules := changed(have.Schedules, kindSchedule, changes)
	for _, name := range slices.Sorted(maps.Keys(schedules)) {
		if s := schedules[name]; s.Owner != "" && !after.permitOf(s.Owner).Allows(command.PermSend, s.To) {
			warnings = append(warnings, fmt.Sprintf("with these definitions, schedule %s is suspended, because its owner %s "+
				"is no user, or lacks the send permission on %q", name, s.Owner, s.To))
		}
	}
	return warnings
}
