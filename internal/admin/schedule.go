package admin

import (
	"cmp"
	"crypto/rand"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/admin/apivalue"
	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state"
	"github.com/oncemq/oncemq/internal/schedule"
)

func scheduleOperations() []operation {
	managesAny := need{command.PermManage, toEach}
	return []operation{
		op("listSchedules", "GET /api/v1/schedules", "List schedules, with their last and next runs",
			viewEach, (*api).listSchedules, nil, listOf{"schedules", adminapi.Schedule{}}, ""),
		op("getSchedule", "GET /api/v1/schedules/{schedule}", "Read a schedule's definition",
			viewEach, (*api).readSchedule, nil, adminapi.ScheduleSpec{}, ""),
		op("putSchedule", "PUT /api/v1/schedules/{schedule}",
			"Create or replace a schedule; honours If-Match and If-None-Match",
			managesAny, (*api).putSchedule, adminapi.ScheduleSpec{}, adminapi.StoredSchedule{}, ""),
		op("deleteSchedule", "DELETE /api/v1/schedules/{schedule}", "Remove a schedule",
			managesAny, changeSchedule(command.ScheduleDelete), nil, adminapi.Done{}, ""),
		op("pauseSchedule", "PUT /api/v1/schedules/{schedule}/pause", "Pause a schedule",
			managesAny, changeSchedule(command.SchedulePause), nil, adminapi.Done{}, ""),
		op("resumeSchedule", "DELETE /api/v1/schedules/{schedule}/pause", "Resume a schedule",
			managesAny, changeSchedule(command.ScheduleResume), nil, adminapi.Done{}, ""),
		op("runSchedule", "POST /api/v1/schedules/{schedule}/run",
			"Send a schedule's message now, with an ID of its own; also needs send on its address; honours If-Match",
			managesAny, (*api).runSchedule, nil, adminapi.ScheduleRun{}, "key"),
		op("rewindSchedule", "POST /api/v1/schedules/{schedule}/rewind",
			"Make the times due again that a wrong clock has made a schedule send early",
			managesAny, changeSchedule(command.ScheduleRewind), nil, adminapi.Done{}, ""),
	}
}

func showSchedule(s *state.ScheduleInfo) (shown adminapi.Schedule, address string) {
	shown = adminapi.Schedule{
		Name: s.Name, ScheduleSpec: adminapi.ShowSchedule(&s.Schedule), State: "active", Cause: s.Cause(), Unsent: s.Unsent,
		LastRun: apivalue.Time(s.LastRun), Messages: s.Messages, Ahead: s.IsAhead(),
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
	return stateList[state.ScheduleInfo, adminapi.Schedule]{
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
	return writeTagged(w, r, adminapi.ShowSchedule(&s.Schedule))
}

func (a *api) putSchedule(w http.ResponseWriter, r *http.Request) error {
	var want adminapi.ScheduleSpec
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
		return definition{adminapi.ShowSchedule(&s.Schedule), s.Fingerprint()}, ok && callerOf(r).canView(s.To)
	})
	if e.Refusal != nil && e.Refusal.Condition == command.CondPrecondition {
		return withStatus(http.StatusPreconditionFailed, errors.New(e.Refusal.Description))
	} else if err != nil {
		return err
	}
	return writeJSON(w, putStatus(e.Existed), adminapi.StoredSchedule{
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
		return writeJSON(w, http.StatusOK, adminapi.Done{Name: c.Name, Existed: true})
	}
}

func (a *api) runSchedule(w http.ResponseWriter, r *http.Request) error {
	s, err := a.findSchedule(r)
	if err != nil {
		return err
	}
	if err := checkPreconditions(r, adminapi.ShowSchedule(&s.Schedule), true); err != nil {
		return err
	}
	key := cmp.Or(r.URL.Query().Get("key"), rand.Text())
	if !apivalue.IsName(key) {
		return badRequest(errors.New("a run's key has 1 to 100 letters, digits, dots, hyphens and underscores"))
	}
	id, message, err := schedule.Run(&s.Schedule, key, a.now())
	if err != nil {
		return unavailable(err)
	}
	e, err := a.Node.Request(r.Context(), &command.ScheduleChange{
		Name: s.Name, Action: command.ScheduleRun, By: callerOf(r).unlessManager(), Message: message,
		Expects: s.Fingerprint(), // the message must not go to the address of a newer definition
	})
	if err := failureOf(e, err, adviseCheck); err != nil {
		return err
	}
	return writeJSON(w, http.StatusOK, adminapi.ScheduleRun{Name: s.Name, ID: id})
}
