package adminapi

import (
	"cmp"
	"errors"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/oncemq/oncemq/internal/admin/apivalue"
	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state"
	"github.com/oncemq/oncemq/internal/input"
	"github.com/oncemq/oncemq/internal/schedule"
)

// ScheduleSpec is the definition of a schedule, which GET and PUT /api/v1/schedules/NAME exchange. It leaves out the
// runs, so its ETag changes only if somebody changes the schedule.
type ScheduleSpec struct {
	// To names a queue or topic that exists.
	To string `json:"to"`
	// Cron has the fields minute, hour, day, month and weekday. Zone is a name such as Europe/Berlin, by default UTC.
	Cron string `json:"cron"`
	Zone string `json:"zone,omitempty"`
	// Body is {} by default.
	Body string `json:"body,omitempty"`
	// Properties that look like integers are sent as integers.
	Properties map[string]string `json:"properties,omitempty"`
	// Owner is the user whose permission the schedule depends on, or empty for a schedule of the cluster. A caller that
	// may not manage the cluster always becomes the owner.
	Owner string `json:"owner,omitempty"`
}

// Schedule is an item of GET /api/v1/schedules.
type Schedule struct {
	Name string `json:"name"`
	ScheduleSpec
	// State is active, paused, suspended or blocked. In the last two it cannot send, and Cause says why.
	State string `json:"state"`
	Cause string `json:"cause,omitempty"`
	// Ahead is true if the cause is that a wrong clock has made it send all times before NextRun. A rewind ends that.
	Ahead bool `json:"ahead,omitempty"`
	// Unsent counts the due times that wait for their message.
	Unsent uint64 `json:"unsent"`
	// LastRun is when it last sent a message. NextRun is its next due time, unless it is paused.
	LastRun time.Time `json:"last_run,omitzero"`
	NextRun time.Time `json:"next_run,omitzero"`
	// Messages counts the messages that it has sent.
	Messages uint64 `json:"messages"`
}

// StoredSchedule answers PUT /api/v1/schedules/NAME.
type StoredSchedule struct {
	Name    string `json:"name"`
	Existed bool   `json:"existed"`
	// Next has the next three due times, with the offsets of the schedule's zone.
	Next []time.Time `json:"next"`
}

// ScheduleRun answers POST /api/v1/schedules/NAME/run.
type ScheduleRun struct {
	Name string `json:"name"`
	// ID is that of the message that was sent.
	ID string `json:"id"`
}

// Parse checks everything that needs no cluster, fills in the defaults, and returns the command that stores the
// schedule.
func (s ScheduleSpec) Parse(name string) (*command.SchedulePut, error) {
	want := command.Schedule{
		Name: name, To: s.To, Owner: s.Owner, Body: cmp.Or(s.Body, "{}"),
		Cron: strings.Join(strings.Fields(input.Clean(s.Cron)), " "), Zone: cmp.Or(input.Trim(s.Zone), "UTC"),
	}
	for _, key := range slices.Sorted(maps.Keys(s.Properties)) {
		want.Properties = append(want.Properties, [2]string{key, s.Properties[key]})
	}
	switch {
	case !apivalue.IsName(name):
		return nil, errors.New("a schedule's name has 1 to 100 letters, digits, dots, hyphens and underscores")
	case want.To == "" || want.Cron == "":
		return nil, errors.New("a schedule needs both to and cron")
	}
	_, err := schedule.Parse(want.Cron, want.Zone)
	if err = cmp.Or(err, CheckNoPrefix(s.To), schedule.CheckMessage(&want)); err != nil {
		return nil, err
	}
	if refused := state.CheckSchedule(&want); refused != nil {
		return nil, errors.New(refused.Description)
	}
	if err := checkOwner(s.Owner); err != nil {
		return nil, err
	}
	return &command.SchedulePut{Schedule: want}, nil
}

// ShowSchedule returns a schedule's definition as the API shows it.
func ShowSchedule(s *command.Schedule) ScheduleSpec {
	spec := ScheduleSpec{
		To: s.To, Cron: s.Cron, Zone: s.Zone, Body: s.Body, Owner: s.Owner, Properties: map[string]string{},
	}
	for _, p := range s.Properties {
		spec.Properties[p[0]] = p[1]
	}
	return spec
}
