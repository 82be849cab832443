package replica

import (
	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/schedule"
)

// advanceSchedules proposes the commands for the schedules that are due, one batch at a time. It takes the time from
// the last applied entry and never from a clock, so the clocks of a minority cannot make a schedule run early (C22).
func (l *leader) advanceSchedules() {
	applied := l.progress.index
	underWay := len(l.packer.system) > 0 || (applied < l.schedulesAt && !l.packer.idle())
	if len(l.progress.schedules) == 0 || underWay {
		return
	}
	l.schedulesAt = l.packer.nextIndex(applied)
	for _, c := range schedule.Advance(l.progress.schedules, l.progress.header.Wall) {
		l.packer.system = append(l.packer.system, c)
	}
}

// logSchedule logs what has become of a schedule. Like logExpiry, it is silent on a node without an epoch.
func (a *applier) logSchedule(news *command.ScheduleNews) {
	switch {
	case a.epoch == 0:
	case news.Count > 0:
		a.logger.Warn("a schedule has sent one message for several due times", "event", "queue.schedule-missed",
			"schedule", news.Name, "address", news.To, "count", news.Count)
	case news.Cause != "":
		a.logger.Warn("a schedule cannot send", "event", "queue.schedule-blocked",
			"schedule", news.Name, "address", news.To, "cause", news.Cause)
	default:
		a.logger.Info("a schedule can send again", "event", "queue.schedule-unblocked",
			"schedule", news.Name, "address", news.To)
	}
}
