package mutant

// Mutants of schedules.
var (
	// StaleRunSent applies a command that the leader has computed from an earlier state of the schedule.
	StaleRunSent = define("stale-run-sent", "C34", bySchedules)
	// RefusedRunSkipped forgets a due time whose message was refused.
	RefusedRunSkipped = define("refused-run-skipped", "C34", bySchedules)
	// UnreadRunDropped sends a schedule's message to a topic that has no subscription.
	UnreadRunDropped = define("unread-run-dropped", "C34", bySchedules)
	// SuspendedScheduleRuns sends for an owner that has lost its permission.
	SuspendedScheduleRuns = define("suspended-schedule-runs", "C34", bySchedules)
	// PausedScheduleRuns ignores a pause.
	PausedScheduleRuns = define("paused-schedule-runs", "C34", bySchedules)
	// MissedRunsUncounted lets the message after downtime stand for only its own due time.
	MissedRunsUncounted = define("missed-runs-uncounted", "C34", bySchedules)
	// RunsByLeadersClock takes the due times from the leader's own clock.
	RunsByLeadersClock = define("runs-by-leaders-clock", "C22", bySchedules)
)

// Schedules returns the mutants that the simulator's runs with schedules must find.
func Schedules() []Mutant { return foundBy(bySchedules) }
