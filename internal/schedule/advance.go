package schedule

import (
	"math"
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state"
)

const (
	// Batch is how many schedules Advance should get at once.
	Batch = 100
	// A call of Advance counts about maxTimes due times and composes about maxBytes, so that it takes a few ms.
	maxTimes = 2000
	maxBytes = 256 << 10
)

// Advance returns the commands that bring some of the due schedules up to now, which is the state's time in ms. After
// a long downtime, a schedule needs several commands, of which only the last has a message.
func Advance(due []state.ScheduleInfo, now int64) (commands []*command.ScheduleAdvance) {
	times, bytes := 0, 0
	for i := 0; i < len(due) && times < maxTimes && bytes < maxBytes; i++ {
		c := advance(&due[i], now)
		commands = append(commands, c)
		times += int(c.Progress.Unsent - min(due[i].Unsent, c.Progress.Unsent))
		bytes += len(c.Message)
	}
	return commands
}

// advance counts from Through, not from Next. An earlier leader may have computed that with other zone data.
func advance(s *state.ScheduleInfo, now int64) *command.ScheduleAdvance {
	c := &command.ScheduleAdvance{Name: s.Name, Revision: s.Revision, Progress: s.ScheduleProgress}
	calendar, err := Parse(s.Cron, s.Zone)
	if err != nil {
		c.Failure = "the leader cannot read it: " + err.Error()
		return c
	}
	p := &c.Progress
	for range maxTimes {
		p.Next = command.MaxWall
		if next := calendar.Next(time.UnixMilli(p.Through)); !next.IsZero() {
			p.Next = next.UnixMilli()
		}
		if p.Next > now {
			break
		}
		p.Through, p.Due = p.Next, p.Next
		p.Unsent++
	}
	if p.Next > now && p.Unsent > 0 {
		due := time.UnixMilli(p.Due).In(calendar.zone)
		c.Message = compose(&s.Schedule, DueID(s.Name, due), due, int32(min(p.Unsent, math.MaxInt32)), now)
	}
	return c
}
