package mutant

// Mutants of schedules.
var (
	// StaleRunSent applies a command that the leader has computed from an earlier state of the schedule.
	StaleRunSent = define("stale-run-sent", "C34", byScenario)
	// RefusedRunSkipped forgets a due time whose message was refused.
	RefusedRunSkipped = define("refused-run-skipped", "C34", byScenario)
	// UnreadRunDropped sends a schedule's message to a topic that has no subscription.
	UnreadRunDropped = define("unread-run-dropped", "C34", byScenario)
	// SuspendedScheduleRuns sends for an owner that has lost its permission.
	SuspendedScheduleRuns = define("suspended-schedule-runs", "C34", byScenario)
	// PausedScheduleRuns ignores a pause.
	PausedScheduleRuns = define("paused-schedule-runs", "C34", byScenario)
	// MissedRunsUncounted lets the message after downtime stand for only its own due time.
	MissedRunsUncounted = define("missed-runs-uncounted", "C34", byScenario)
)
