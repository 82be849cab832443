package state

import (
	"cmp"

	"github.com/oncemq/oncemq/internal/broker/command"
)

// CheckSchedule returns a refusal if s is invalid regardless of the state, and otherwise nil. It does not read the
// cron expression or the zone.
func CheckSchedule(s *command.Schedule) *command.Refusal {
	switch size := s.Size(); {
	case !validName(s.Name):
		return refusal(command.CondInvalid, "%.300q can't be the name of a schedule", s.Name)
	case !validName(s.To) || command.IsWildcard(s.To):
		return refusal(command.CondInvalid, "a schedule can't send to %.300q: name one queue or topic, "+
			"not a pattern, a subscription, a temporary address or one of the broker's", s.To)
	case size > command.MaxScheduleBytes:
		return refusal(command.CondTooLarge, "the schedule has %d bytes with its body and properties; the limit is %d",
			size, command.MaxScheduleBytes)
	case command.HasExternalPrefix(s.Owner):
		return refusal(command.CondUnauthorized, "the external user %.300q cannot own a schedule, because the cluster "+
			"would not notice if it lost its permissions: use a local user, or one that may manage the cluster", s.Owner)
	}
	return nil
}

func (op *operator) checkSchedulePut(c *command.SchedulePut, _ *plan) *command.Refusal {
	want := &c.Schedule
	changed := checkFingerprint(c.Expects, op.crontab.fingerprint(want.Name))
	if refused := cmp.Or(CheckSchedule(want), changed); refused != nil {
		return refused
	}
	old := op.crontab.byName[want.Name]
	switch {
	case c.By != "" && (c.By != want.Owner || !op.crontab.permitted(want)):
		return refusal(command.CondUnauthorized, "user %s must own the schedule, and needs send on its address", c.By)
	case old != nil && c.OnlyNew:
		return refusal(command.CondPrecondition, "schedule %s exists; change it with oncemq schedule set", old.Name)
	case op.addresses.byName[want.To] == nil && (old == nil || old.To != want.To):
		return refusal(command.CondNotFound, "there is no queue or topic %q: create it first", want.To)
	case old == nil && len(op.crontab.byName) >= command.MaxSchedules:
		return refusal(command.CondLimit, "a cluster can have %d schedules", command.MaxSchedules)
	case old != nil:
		if refused := op.checkScheduleOwner(old, c.By); refused != nil || want.Size() <= old.Size() {
			return refused
		}
	}
	return op.totals.checkCapacity()
}

// checkScheduleOwner refuses to let the user by change a schedule, unless it owns that or manages its address. by is
// empty for a manager of the cluster.
func (op *operator) checkScheduleOwner(j *cronJob, by string) *command.Refusal {
	switch {
	case by == "" || by == j.Owner:
		return nil
	case j.Owner == "":
		return refusal(command.CondUnauthorized,
			"schedule %s belongs to the cluster: user %s lacks the manage permission on %q",
			j.Name, by, command.ClusterAddress)
	case !op.access.permit(by, nil).Allows(command.PermManage, j.To):
		return refusal(command.CondUnauthorized, "user %s lacks the manage permission on the address of schedule %s",
			by, j.Name)
	}
	return nil
}

func (op *operator) changeSchedulePut(c *command.SchedulePut, _ *plan) command.Effect {
	existed := op.crontab.byName[c.Schedule.Name] != nil
	op.crontab.put(c.Schedule)
	return command.Effect{Existed: existed, Wall: max(op.cluster.wall.now, op.crontab.byName[c.Schedule.Name].Through)}
}

func (op *operator) checkScheduleChange(c *command.ScheduleChange, p *plan) *command.Refusal {
	j := op.crontab.byName[c.Name]
	if j == nil {
		return refusal(command.CondNotFound, "there is no schedule %.300q; see oncemq schedule ls", c.Name)
	}
	refused := cmp.Or(op.checkScheduleOwner(j, c.By), checkFingerprint(c.Expects, j.Fingerprint()))
	if refused != nil || c.Action != command.ScheduleRun {
		return refused
	}
	if c.By != "" && !op.access.permit(c.By, nil).Allows(command.PermSend, j.To) {
		return refusal(command.CondUnauthorized, "user %s lacks the send permission on %q", c.By, j.To)
	}
	return op.checkRun(j, c.Message, p)
}

func (op *operator) changeSchedule(c *command.ScheduleChange, p *plan) command.Effect {
	switch j := op.crontab.byName[c.Name]; c.Action {
	case command.ScheduleDelete:
		op.crontab.remove(j)
	case command.SchedulePause, command.ScheduleResume:
		op.crontab.setPaused(j, c.Action == command.SchedulePause)
	case command.ScheduleRun:
		op.run(j, c.Message, p)
	case command.ScheduleRewind:
		op.crontab.rewind(j)
	}
	return command.Effect{}
}

// checkRun checks a schedule's message like an operator's send, but also refuses one that a topic would drop. Its
// refusals are stored, so their texts can change only with a feature level.
func (op *operator) checkRun(j *cronJob, message []byte, p *plan) *command.Refusal {
	a := op.addresses.byName[j.To]
	switch {
	case j.Suspended:
		return refusal(command.CondUnauthorized, "%s", j.suspension())
	case a == nil:
		return refusal(command.CondNotFound, "there is no queue or topic %+q", j.To)
	case !op.addresses.wanted(a, sent{message: message, user: j.Owner}, &clientKey{}) &&
		!op.policies.rulesOf(a).liveOnly:
		return refusal(command.CondPrecondition, "the message would reach no subscription through %+q", j.To)
	}
	return op.checkPublish(&command.Publish{Address: j.To, Message: message, User: j.Owner}, p)
}

// run stores a message that checkRun has accepted.
func (op *operator) run(j *cronJob, message []byte, p *plan) {
	if e := op.changePublish(&command.Publish{Address: j.To, Message: message, User: j.Owner}, p); !e.Existed {
		op.crontab.noteRun(j)
	}
}

// checkScheduleAdvance ignores a command that is stale, or for which the entry has no steps or memory left. The
// schedule then stays due, so the leader tries again. A message that cannot be sent leaves its refusal in p.
func (op *operator) checkScheduleAdvance(c *command.ScheduleAdvance, p *plan) checkResult {
	j := op.crontab.byName[c.Name]
	switch {
	case j == nil, j.Revision != c.Revision:
		return ignore
	case c.Progress.Through > max(j.Through, op.cluster.wall.now):
		return ignore // the time has been set back
	case op.entry.position > 1 && (op.entry.steps > op.entry.maxSteps || op.entry.memory.hasUsedShare()):
		return ignore
	case c.Failure != "":
		p.refusal = refusal(command.CondInternal, "%s", c.Failure)
	case len(c.Message) > 0:
		p.refusal = op.checkRun(j, c.Message, p)
	}
	return proceed
}

func (op *operator) changeScheduleAdvance(c *command.ScheduleAdvance, p *plan) {
	j := op.crontab.byName[c.Name]
	if p.refusal != nil {
		op.crontab.advance(j, c.Progress, false, p.refusal.Description)
		return
	}
	if len(c.Message) > 0 {
		op.run(j, c.Message, p)
	}
	op.crontab.advance(j, c.Progress, len(c.Message) > 0, "")
}
