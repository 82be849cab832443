package mutant

// Mutants of schedules.
var (
	// StaleRunSent applies a command that the leader has computed from an earlier state of the schedule.
	StaleRunSent = define("stale-run-sent", "C34", bySchedules,
		in("broker/state operator.checkScheduleAdvance").never(`j.Revision != c.Revision`))
	// RefusedRunSkipped forgets a due time whose message was refused.
	RefusedRunSkipped = define("refused-run-skipped", "C34", bySchedules,
		in("broker/state crontab.advance").or(`if «sent» {`, `failure != ""`))
	// UnreadRunDropped sends a schedule's message to a topic that has no subscription.
	UnreadRunDropped = define("unread-run-dropped", "C34", bySchedules,
		in("broker/state operator.checkRun").never(`!op.policies.rulesOf(a).liveOnly`))
	// SuspendedScheduleRuns sends for an owner that has lost its permission.
	SuspendedScheduleRuns = define("suspended-schedule-runs", "C34", bySchedules,
		in("broker/state operator.checkRun").never(`j.Suspended`))
	// PausedScheduleRuns ignores a pause.
	PausedScheduleRuns = define("paused-schedule-runs", "C34", bySchedules,
		in("broker/state crontab.list").always(`!j.Paused`))
	// MissedRunsUncounted lets the message after downtime stand for only its own due time.
	MissedRunsUncounted = define("missed-runs-uncounted", "C34", bySchedules,
		in("schedule advance").before(`if p.Next > now && p.Unsent > 0`, `if p.Unsent > 1 { p.Unsent = 1 }`))
	// RunsByLeadersClock takes the due times from the leader's own clock.
	RunsByLeadersClock = define("runs-by-leaders-clock", "C22", bySchedules,
		in("broker/state operator.checkScheduleAdvance").never(
			`c.Progress.Through > max(j.Through, op.cluster.wall.now)`),
		in("cluster/replica leader.advanceSchedules").value(`l.progress.header.Wall`, "int64", `l.wall`))
)

// Schedules returns the mutants that the simulator's runs with schedules must find.
func Schedules() []Mutant { return foundBy(bySchedules) }
