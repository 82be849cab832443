package attention

import (
	"fmt"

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
	if s.FailingSince != 0 {
		c.Age = uint64(max(0, now-s.FailingSince) / 1000)
	}
	return c
}
