package metrics

import "github.com/oncemq/oncemq/internal/broker/state"

// scheduleFigures names only the schedules that cannot send, so that thousands of healthy ones cost a scrape nothing.
type scheduleFigures struct {
	total   int
	blocked []state.ScheduleInfo
}

func schedulesOf(v *state.View) (f scheduleFigures) {
	_, f.total = v.SchedulesPage(state.Page{}, 0)
	f.blocked, _ = v.BlockedSchedulesPage(state.Page{Limit: maxListed}, 0)
	return f
}

func (f scheduleFigures) collect(s series) {
	s.put("schedules", "Schedules in the cluster.", float64(f.total))
	for i := range f.blocked {
		x := &f.blocked[i]
		s.put("schedule_blocked", "1 for each of the first 1,000 schedules that are blocked or suspended.",
			1, "schedule", x.Name)
		s.put("schedule_unsent_times", "Due times of such a schedule that wait for their message.",
			float64(x.Unsent), "schedule", x.Name)
	}
}
