package state

import "github.com/oncemq/oncemq/internal/broker/command"

// A failed send is tried again after as long as the failure has lasted, within these limits in ms.
const (
	minScheduleRetry = 1000
	maxScheduleRetry = 30_000
)

// advance stores the leader's progress. If sent is true, its message has been stored. failure says why it was not.
func (ct *crontab) advance(j *cronJob, to command.ScheduleProgress, sent bool, failure string) {
	now := ct.cluster.wall.now
	ct.update(j, func() {
		j.ScheduleProgress = to
		j.retryAt = 0
		if sent {
			j.Unsent = 0
		}
		if j.Unsent == 0 {
			j.checkpoint()
		}
		switch {
		case failure != "":
			if j.Failure == "" {
				j.FailingSince = now
			}
			j.Failure = failure
			j.retryAt = ct.cluster.wall.steady() + min(max(now-j.FailingSince, minScheduleRetry), maxScheduleRetry)
		case j.Unsent == 0:
			j.clearFailure(now)
		}
	})
	if sent && to.Unsent > 1 {
		ct.report(&command.ScheduleNews{Name: j.Name, To: j.To, Count: to.Unsent})
	}
}

// noteRun counts a message that a schedule has sent. Unsent due times can then probably be sent too.
func (ct *crontab) noteRun(j *cronJob) {
	ct.update(j, func() {
		j.LastRun = ct.cluster.wall.now
		j.Messages++
		ct.hurry(j)
	})
}
