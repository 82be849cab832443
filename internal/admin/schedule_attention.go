package admin

import (
	"github.com/oncemq/oncemq/internal/admin/attention"
	"github.com/oncemq/oncemq/internal/broker/state"
)

// blockedSchedules describes the schedules that cannot send, and that the caller may view.
func (c caller) blockedSchedules(v *state.View) (all []attention.Concern) {
	blocked, _ := v.BlockedSchedulesPage(state.WholeList, 0)
	for i := range blocked {
		if c.canView(blocked[i].To) {
			all = append(all, attention.DescribeSchedule(&blocked[i], v.Clocks().Wall))
		}
	}
	return all
}
