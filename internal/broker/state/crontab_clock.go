package state

import "cmp"

// If most clocks are ahead, a schedule sends its due times early. Once the cluster's time has been set back, it waits
// for those times to pass, so that none gets a second message. Only an operator can end that wait.

// aheadFailure is stored, so it can change only with a feature level.
const aheadFailure = "a wrong clock has made it send its next times early, so it waits until they have passed"

// IsAhead reports whether the schedule's Cause is that it has sent the due times up to Through early.
func (s *ScheduleInfo) IsAhead() bool { return s.Cause() == aheadFailure }

// clearFailure ends a schedule's failure, unless it is ahead of the clock.
func (j *cronJob) clearFailure(now int64) {
	if j.Through <= now {
		j.Failure, j.FailingSince = "", 0
		return
	}
	j.Failure, j.FailingSince = aheadFailure, cmp.Or(j.FailingSince, now)
	j.Next = j.Through // so that the leader ends the failure then, and not only at the next due time
}

// checkpoint notes the progress for uncount.
func (j *cronJob) checkpoint() {
	j.restarted = j.ScheduleProgress
	if j.Unsent == 0 {
		j.settled = j.ScheduleProgress
	}
}

// uncount takes back the unsent times after now. It returns to a checkpoint, from which the leader counts again.
func (j *cronJob) uncount(now int64) {
	isEarly := func() bool { return j.Unsent > 0 && j.Due > now }
	if isEarly() {
		j.ScheduleProgress = j.restarted
	}
	if !isEarly() {
		return
	}
	// The schedule was paused or changed under the wrong clock, so only its first unsent time is still known.
	j.ScheduleProgress = j.settled
	if j.Next > now {
		j.Through = max(j.Through, now)
	} else if j.Through < j.Next {
		j.Through, j.Due, j.Unsent = j.Next, j.Next, 1
	}
}

// followClock is called after an operator has set the time.
func (ct *crontab) followClock() {
	now := ct.cluster.wall.now
	for j := range ct.order.From(0) {
		if j.Through <= now && j.FailingSince <= now {
			continue
		}
		ct.update(j, func() {
			j.uncount(now)
			ct.moveBack(j, max(now, j.Due))
		})
	}
}

// rewind ends a schedule's wait. It does nothing to one that is not ahead.
func (ct *crontab) rewind(j *cronJob) {
	if now := ct.cluster.wall.now; j.Through > now {
		ct.update(j, func() { ct.moveBack(j, now) })
	}
}

// moveBack makes all times after through due, whether or not they have had their messages.
func (ct *crontab) moveBack(j *cronJob, through int64) {
	now := ct.cluster.wall.now
	j.Through = min(j.Through, through)
	j.Next = j.Through
	j.checkpoint()
	j.FailingSince = min(j.FailingSince, now)
	ct.hurry(j)
	if j.Failure == "" || j.Failure == aheadFailure {
		j.clearFailure(now)
	}
}
