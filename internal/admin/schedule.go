package admin

import (
	"cmp"
	"crypto/rand"
	"errors"
	"fmt"
	"maps"
	"net/http"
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

func scheduleOperations() []operation {
	managesAny := need{command.PermManage, toEach}
	return []operation{
		op("listSchedules", "GET /api/v1/schedules", "List schedules, with their last and next runs",
			viewEach, (*api).listSchedules, nil, listOf{"schedules", Schedule{}}, ""),
		op("getSchedule", "GET /api/v1/schedules/{schedule}", "Read a schedule's definition",
			viewEach, (*api).readSchedule, nil, ScheduleSpec{}, ""),
		op("putSchedule", "PUT /api/v1/schedules/{schedule}",
			"Create or replace a schedule; honours If-Match and If-None-Match",
			managesAny, (*api).putSchedule, ScheduleSpec{}, StoredSchedule{}, ""),
		op("deleteSchedule", "DELETE /api/v1/schedules/{schedule}", "Remove a schedule",
			managesAny, changeSchedule(command.ScheduleDelete), nil, Done{}, ""),
		op("pauseSchedule", "PUT /api/v1/schedules/{schedule}/pause", "Pause a schedule",
			managesAny, changeSchedule(command.SchedulePause), nil, Done{}, ""),
		op("resumeSchedule", "DELETE /api/v1/schedules/{schedule}/pause", "Resume a schedule",
			managesAny, changeSchedule(command.ScheduleResume), nil, Done{}, ""),
		op("runSchedule", "POST /api/v1/schedules/{schedule}/run",
			"Send a schedule's message now, with an ID of its own; also needs send on its address",
			managesAny, (*api).runSchedule, nil, ScheduleRun{}, ""),
	}
}

func showSchedule(s *state.ScheduleInfo) (shown Schedule, address string) {
	shown = Schedule{
		Name: s.Name, ScheduleSpec: ShowSchedule(&s.Schedule), State: "active", Cause: s.Cause(), Unsent: s.Unsent,
		LastRun: apivalue.Time(s.LastRun), Messages: s.Messages,
	}
	switch {
	case s.Paused:
		shown.State = "paused"
		return shown, s.To
	case s.Suspended:
		shown.State = "suspended"
	case shown.Cause != "":
		shown.State = "blocked"
	}
	if s.Through < s.Next && s.Next < command.MaxWall {
		shown.NextRun = apivalue.Time(s.Next)
	} else if next := nextTimes(&s.Schedule, s.Through, 1); len(next) > 0 { // the leader has yet to compute it
		shown.NextRun = next[0].UTC()
	}
	return shown, s.To
}

// nextTimes returns up to count due times after a time in ms. It returns none if this node cannot read the schedule.
func nextTimes(s *command.Schedule, after int64, count int) (times []time.Time) {
	calendar, err := schedule.Parse(s.Cron, s.Zone)
	for at := time.UnixMilli(after); err == nil && len(times) < count; times = append(times, at) {
		if at = calendar.Next(at); at.IsZero() {
			break
		}
	}
	return times
}

// narrowSchedules is the stateList.narrow of schedules.
func narrowSchedules(where string) func(*state.View, int64) []state.ScheduleInfo {
	name, ok := strings.CutPrefix(where, "name=")
	if !ok {
		return nil
	}
	return func(v *state.View, _ int64) (found []state.ScheduleInfo) {
		if s, exists := v.Schedule(name); exists {
			found = append(found, s)
		}
		return found
	}
}

func (a *api) listSchedules(w http.ResponseWriter, r *http.Request) error {
	return stateList[state.ScheduleInfo, Schedule]{
		key: "schedules", tiebreak: "name", page: (*state.View).SchedulesPage, narrow: narrowSchedules,
		show: showSchedule,
	}.write(a, w, r)
}

// findSchedule reads the path's schedule, if the caller may view it.
func (a *api) findSchedule(r *http.Request) (state.ScheduleInfo, error) {
	name := r.PathValue("schedule")
	notFound := fmt.Errorf("there is no schedule %.300q; see oncemq schedule ls", name)
	return find(a, r, notFound, func(v *state.View) (state.ScheduleInfo, bool) {
		s, ok := v.Schedule(name)
		return s, ok && callerOf(r).canView(s.To)
	})
}

func (a *api) readSchedule(w http.ResponseWriter, r *http.Request) error {
	s, err := a.findSchedule(r)
	if err != nil {
		return err
	}
	return writeTagged(w, r, ShowSchedule(&s.Schedule))
}

func (a *api) putSchedule(w http.ResponseWriter, r *http.Request) error {
	var want ScheduleSpec
	err := bodyOf(r, &want)
	put, invalid := want.Parse(r.PathValue("schedule"))
	if err = cmp.Or(err, invalid); err != nil {
		return badRequest(err)
	}
	if err := a.authorizeSchedule(r, put); err != nil {
		return err
	}
	put.OnlyNew = takeOnlyNew(r)
	e, err := a.changeIfMatch(r, put, &put.Expects, func(v *state.View) (definition, bool) {
		s, ok := v.Schedule(put.Schedule.Name)
		return definition{ShowSchedule(&s.Schedule), s.Fingerprint()}, ok && callerOf(r).canView(s.To)
	})
	if e.Refusal != nil && e.Refusal.Condition == command.CondPrecondition {
		return withStatus(http.StatusPreconditionFailed, errors.New(e.Refusal.Description))
	} else if err != nil {
		return err
	}
	return writeJSON(w, putStatus(e.Existed), StoredSchedule{
		Name: put.Schedule.Name, Existed: e.Existed, Next: nextTimes(&put.Schedule, e.Wall, 3),
	})
}

// authorizeSchedule checks the caller's permissions and limits, and makes it the owner unless it manages the cluster.
func (a *api) authorizeSchedule(r *http.Request, put *command.SchedulePut) error {
	put.By = callerOf(r).unlessManager()
	if put.By == "" {
		return nil
	}
	put.Schedule.Owner = put.By
	if limit := uint64(callerOf(r).permit.Limits.MessageBytes); limit != 0 && uint64(put.Schedule.Size()) > limit {
		return badRequest(fmt.Errorf("the schedule has %d bytes; this user may send %d", put.Schedule.Size(), limit))
	}
	return a.require(r, command.PermManage|command.PermSend, put.Schedule.To)
}

func changeSchedule(action command.ScheduleAction) handler {
	return func(a *api, w http.ResponseWriter, r *http.Request) error {
		c := &command.ScheduleChange{Name: r.PathValue("schedule"), Action: action, By: callerOf(r).unlessManager()}
		if _, err := a.change(r, c); err != nil {
			return err
		}
		return writeJSON(w, http.StatusOK, Done{Name: c.Name, Existed: true})
	}
}

func (a *api) runSchedule(w http.ResponseWriter, r *http.Request) error {
	s, err := a.findSchedule(r)
	if err != nil {
		return err
	}
	id, message, err := schedule.Run(&s.Schedule, rand.Text(), a.now())
	if err != nil {
		return unavailable(err)
	}
	e, err := a.Node.Request(r.Context(), &command.ScheduleChange{
		Name: s.Name, Action: command.ScheduleRun, By: callerOf(r).unlessManager(), Message: message,
	})
	if err := failureOf(e, err, adviseCheck); err != nil {
		return err
	}
	return writeJSON(w, http.StatusOK, ScheduleRun{Name: s.Name, ID: id})
}
