package state

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state/compact"
	"github.com/oncemq/oncemq/internal/broker/state/keys"
	"github.com/oncemq/oncemq/internal/varint"
)

// crontab holds the schedules, which send messages at recurring times (docs/messaging/schedules.md). They have nothing
// to do with a topic's delayed messages, which the files *_schedule.go are about.
//
// It reads neither cron expressions nor time zones. It only lists the schedules whose time has come, and the leader
// answers each with a command.ScheduleAdvance.
type crontab struct {
	writer  *writer
	entry   *entry
	cluster *clusterState
	access  *accessControl

	byName         map[string]*cronJob
	order, blocked compact.Sorted[*cronJob]
	byOwner        compact.Groups[string, *cronJob]
	// A schedule that is not paused waits in one of these: for its next due time on the wall clock, or for a retry in
	// steady time. That goes on while a wrong clock makes the other stand still.
	wakes, retries compact.Sorted[cronWake]
	bytes          uint64 // memory cost

	dirty []*cronJob
}

// A schedule costs scheduleCost bytes of memory, propertyCost for each property, and its size.
const (
	scheduleCost = 768
	propertyCost = 32
)

// cronJob is a schedule. Its status has a key of its own, so that a run does not write the body again.
type cronJob struct {
	ScheduleInfo
	definition, status persistence
	retryAt            int64 // the steady time at which a failed send is tried again, or 0
	cost               uint64
	// settled is the last progress without unsent times, and restarted is that or the one after a later change of the
	// times. They serve to take back the times that a wrong clock has made due.
	settled, restarted command.ScheduleProgress
}

// ScheduleInfo describes a schedule. Its times are wall-clock times in ms. Its Properties must not be modified.
type ScheduleInfo struct {
	command.Schedule
	command.ScheduleProgress
	// Revision is the log position of the last change to anything here.
	Revision uint64
	Paused   bool
	// Suspended is true while its owner may not send to its address.
	Suspended bool
	// Failure says why the last attempt to send has failed, and FailingSince when the first of those attempts did.
	Failure      string
	FailingSince int64
	// LastRun is when it last sent a message, or 0. Messages counts them.
	LastRun  int64
	Messages uint64
}

// Cause says why the schedule cannot send. It is empty if nothing is known to be wrong, or the schedule is paused.
func (s *ScheduleInfo) Cause() string {
	switch {
	case s.Paused:
		return ""
	case s.Suspended:
		return s.suspension()
	}
	return s.Failure
}

// suspension is stored as a failure, so its text can change only with a feature level.
func (s *ScheduleInfo) suspension() string {
	return fmt.Sprintf("its owner %s is no user, or lacks the send permission on %+q", s.Owner, s.To)
}

// Compare orders schedules by name.
func (j *cronJob) Compare(other *cronJob) int { return strings.Compare(j.Name, other.Name) }

func (j *cronJob) info() ScheduleInfo { return j.ScheduleInfo }

// cronWake is the time at which a schedule next needs the leader.
type cronWake struct {
	at  int64
	job *cronJob
}

func (w cronWake) Compare(other cronWake) int {
	return cmp.Or(cmp.Compare(w.at, other.at), w.job.Compare(other.job))
}

func (j *cronJob) wake() cronWake { return cronWake{cmp.Or(j.retryAt, j.Next), j} }

// Schedule returns the schedule with that name.
func (v *View) Schedule(name string) (ScheduleInfo, bool) {
	if j := v.crontab.byName[name]; j != nil {
		return j.ScheduleInfo, true
	}
	return ScheduleInfo{}, false
}

// SchedulesPage lists the schedules by name, and returns the length of the whole list.
func (v *View) SchedulesPage(p Page, _ int64) ([]ScheduleInfo, int) {
	return describePage(&v.crontab.order, p, (*cronJob).info)
}

// BlockedSchedulesPage is like SchedulesPage for those that have a Cause.
func (v *View) BlockedSchedulesPage(p Page, _ int64) ([]ScheduleInfo, int) {
	return describePage(&v.crontab.blocked, p, (*cronJob).info)
}

// SchedulesOwnedBy counts the schedules of a user, who need not exist.
func (v *View) SchedulesOwnedBy(user string) int { return v.crontab.byOwner.Of(user).Len() }

// DueSchedules returns up to limit schedules that wait for a command.ScheduleAdvance as of the last entry. Retries come
// last, so that they delay no other schedule.
func (v *View) DueSchedules(limit int) (due []ScheduleInfo) {
	add := func(list *compact.Sorted[cronWake], now int64) {
		for w := range list.From(0) {
			if w.at > now || len(due) == limit {
				return
			}
			due = append(due, w.job.ScheduleInfo)
		}
	}
	add(&v.crontab.wakes, v.cluster.wall.now)
	add(&v.crontab.retries, v.cluster.wall.steady())
	return due
}

// nextWake returns the wall-clock time at which an entry must make a schedule due. It is Never while one is due,
// because the leader's command for that is such an entry.
func (ct *crontab) nextWake() int64 {
	next := min(firstWake(&ct.wakes), ct.cluster.wall.fromSteady(firstWake(&ct.retries)))
	if next <= ct.cluster.wall.now {
		return Never
	}
	return next
}

func firstWake(list *compact.Sorted[cronWake]) int64 {
	for w := range list.From(0) {
		return w.at
	}
	return Never
}

// listOf returns the list in which a schedule waits.
func (ct *crontab) listOf(j *cronJob) *compact.Sorted[cronWake] {
	if j.retryAt != 0 {
		return &ct.retries
	}
	return &ct.wakes
}

// define adds a schedule, or replaces the definition of the one with that name. The caller must list it afterwards.
func (ct *crontab) define(want command.Schedule) *cronJob {
	j := ct.byName[want.Name]
	if j == nil {
		j = &cronJob{}
		ct.byName[want.Name] = j
	} else {
		ct.unlink(j)
	}
	j.Schedule = want
	j.Suspended = !ct.permitted(&want)
	j.cost = uint64(scheduleCost + propertyCost*len(want.Properties) + want.Size())
	ct.order.Add(j)
	ct.byOwner.Add(j.Owner, j)
	ct.bytes += j.cost
	return j
}

// unlink undoes the bookkeeping of define.
func (ct *crontab) unlink(j *cronJob) {
	ct.order.Remove(j)
	ct.byOwner.Remove(j.Owner, j)
	ct.bytes -= j.cost
}

// list adds a schedule to the lists that depend on its status, and unlist takes it out of them.
func (ct *crontab) list(j *cronJob) {
	if !j.Paused {
		ct.listOf(j).Add(j.wake())
	}
	if j.Cause() != "" {
		ct.blocked.Add(j)
	}
}

func (ct *crontab) unlist(j *cronJob) {
	ct.listOf(j).Remove(j.wake())
	ct.blocked.Remove(j)
}

// update makes a change to a schedule. It reports to all nodes if that blocks or frees the schedule.
func (ct *crontab) update(j *cronJob, change func()) {
	wasBlocked := j.Cause() != ""
	ct.unlist(j)
	change()
	j.Revision = command.IndexPosition(ct.entry.index, min(ct.entry.position, command.MaxPosition))
	ct.list(j)
	markDirty(&ct.dirty, j, &j.status)
	if cause := j.Cause(); (cause != "") != wasBlocked && !j.Paused {
		ct.report(&command.ScheduleNews{Name: j.Name, To: j.To, Cause: cause})
	}
}

func (ct *crontab) report(news *command.ScheduleNews) {
	ct.entry.effects = append(ct.entry.effects, command.Effect{Kind: command.EffectSchedule, Detail: news})
}

// put stores a definition. If its times are new, they count from now.
func (ct *crontab) put(want command.Schedule) {
	j := ct.byName[want.Name]
	isNew := j == nil
	if isNew {
		j = ct.define(want)
		j.Suspended = false // so that update reports a suspension
	}
	ct.update(j, func() {
		if isNew || j.Cron != want.Cron || j.Zone != want.Zone {
			j.restartAt(ct.cluster.wall.now)
		}
		ct.define(want)
		j.definition.marked = true
		j.retryAt = 0
		ct.hurry(j)
	})
}

// restartAt makes the times count from now. A due time that the leader was about to send is kept.
func (j *cronJob) restartAt(now int64) {
	if !j.Paused && j.Through < j.Next && j.Next <= now {
		j.Unsent++
		j.Due = j.Next
	}
	j.Through = max(j.Through, now) // it is ahead if the time was set back
	j.Next = j.Through
	j.checkpoint()
}

// hurry has the leader try at once what has failed, or is unsent.
func (ct *crontab) hurry(j *cronJob) {
	if j.Unsent > 0 || j.Failure != "" {
		j.retryAt = ct.cluster.wall.steady()
	}
}

// setPaused pauses or resumes a schedule. The times in between are not due.
func (ct *crontab) setPaused(j *cronJob, paused bool) {
	if j.Paused == paused {
		return
	}
	ct.update(j, func() {
		j.restartAt(ct.cluster.wall.now)
		ct.hurry(j)
		j.Paused = paused
	})
}

func (ct *crontab) remove(j *cronJob) {
	ct.unlist(j)
	ct.unlink(j)
	delete(ct.byName, j.Name)
	j.definition = persistence{marked: true, stored: j.definition.stored, gone: true}
	j.status.gone = true
	markDirty(&ct.dirty, j, &j.status)
}

// permitted reports whether a schedule's owner may send to its address.
func (ct *crontab) permitted(s *command.Schedule) bool {
	return s.Owner == "" || ct.access.permit(s.Owner, nil).Allows(command.PermSend, s.To)
}

// review suspends and resumes schedules after a change to a user or role.
func (ct *crontab) review(changed command.Subject) {
	for _, user := range ct.access.usersOf(changed) {
		permit := ct.access.permit(user, nil)
		for j := range ct.byOwner.Of(user).From(0) {
			if j.Suspended == permit.Allows(command.PermSend, j.To) {
				ct.update(j, func() {
					j.Suspended = !j.Suspended
					ct.hurry(j)
				})
			}
		}
	}
}

func (ct *crontab) flushSchedules() {
	for _, j := range ct.dirty {
		if j.definition.marked {
			ct.writer.write(&j.definition, append(ct.writer.key(keys.Schedule), j.Name...), func(dst []byte) []byte {
				return command.AppendSchedule(dst, &j.Schedule)
			})
		}
		ct.writer.write(&j.status, append(ct.writer.key(keys.ScheduleStatus), j.Name...), j.encodeStatus)
	}
	ct.dirty = resetList(ct.dirty)
}

func (j *cronJob) encodeStatus(dst []byte) []byte {
	dst = command.AppendScheduleProgress(putUint(dst, j.Revision), j.ScheduleProgress)
	dst = command.AppendScheduleProgress(command.AppendScheduleProgress(dst, j.settled), j.restarted)
	dst = putUint(putInt(putBools(dst, j.Paused), j.LastRun), j.Messages)
	return putString(putInt(putInt(dst, j.retryAt), j.FailingSince), j.Failure)
}

func (m *loader) scheduleStatus(k, v *varint.Reader) error {
	j := m.crontab.byName[string(k.Rest())]
	if j == nil {
		return missing("the schedule")
	}
	j.Revision = v.Uint()
	j.ScheduleProgress = command.ReadScheduleProgress(v)
	j.settled = command.ReadScheduleProgress(v)
	j.restarted = command.ReadScheduleProgress(v)
	j.Paused = v.Byte() == 1
	j.LastRun = v.Int()
	j.Messages = v.Uint()
	j.retryAt = v.Int()
	j.FailingSince = v.Int()
	j.Failure = v.Text()
	j.status.stored = true
	m.crontab.list(j)
	return nil
}

func (ct *crontab) fingerprint(name string) command.Fingerprint {
	if j := ct.byName[name]; j != nil {
		return j.Fingerprint()
	}
	return command.Undefined
}
