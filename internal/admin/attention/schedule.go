package attention

import (
	"fmt"
	"time"

	"github.com/oncemq/oncemq/internal/broker/state"
	"github.com/oncemq/oncemq/internal/input"
)

// ReasonSchedule is the reason of a problem that stands for a schedule which cannot send.
const ReasonSchedule = "schedule"

// DescribeSchedule explains a schedule that has a Cause. now is the cluster's time in ms.
func DescribeSchedule(s *state.ScheduleInfo, now int64) Concern {
	c := Concern{
		Reason: ReasonSchedule, Address: s.To,
		Text: fmt.Sprintf("schedule %s cannot send, and has %s: %s",
			s.Name, input.Counted(s.Unsent, "unsent time"), s.Cause()),
		Cures: []Cure{
			{Text: "remove that cause; the schedule then sends one message for its unsent times"},
			{Text: "or pause it", Command: "oncemq schedule pause " + s.Name},
		},
	}
	if s.IsAhead() {
		c.Text = fmt.Sprintf("schedule %s sends nothing until after %s: %s",
			s.Name, time.UnixMilli(s.Through).UTC().Format(time.RFC3339), s.Cause())
		c.Cures[0] = Cure{"if the job may run again for those times, rewind it", "oncemq schedule rewind " + s.Name}
		c.Cures[1].Text = "or wait; a pause ends the alert meanwhile"
	}
	if s.FailingSince != 0 {
		c.Age = uint64(max(0, now-s.FailingSince) / 1000)
	}
	return c
}
