package mutant

// These bugs let one customer's trouble hold up the others, or break a group's order to avoid that.
var (
	// WorkerKeepsGroups makes a worker's groups sticky.
	WorkerKeepsGroups = define("worker-keeps-groups", "C30", byWorkers|byCustomers,
		in("broker/state backlog.joinGroup").never(`l.isWorker()`))
	// FirstRetriesGoFirst lets the attempts without a pause go before all other messages.
	FirstRetriesGoFirst = define("first-retries-go-first", "C30", byWorkers|byCustomers,
		in("broker/state dispatcher.returnDelivery").never(`l.handlers == command.SeveralHandlers`))
	// GroupsGoByAge gives a quiet group no turn.
	GroupsGoByAge = define("groups-go-by-age", "C30", byWorkers|byCustomers,
		in("broker/state backlog.takeTurn").always(`code == 0`))
	// OldestLosesItsHalf gives every delivery to the round.
	OldestLosesItsHalf = define("oldest-loses-its-half", "C30", byWorkers|byCustomers,
		in("broker/state backlog.takeTurn").after(`bl.subscriptions.markPosition(s)`, `t.roundNext = true`))
	// QuietRetryGoesByAge makes a quiet group's retry wait for the whole backlog.
	QuietRetryGoesByAge = define("quiet-retry-goes-by-age", "C30", byWorkers|byCustomers,
		in("broker/state backlog.retryInTurn").always(`s.retries.countDue() == 0`))
	// TurnIgnoresOwner gives a group its turn while another consumer has one of its messages.
	TurnIgnoresOwner = define("turn-ignores-owner", "C30", byWorkers|byCustomers,
		in("broker/state backlog.mayHaveTurn").always(`bl.mayReceive(l, s.groups.byID[first.group])`))
	// SettingEndsOrder lets a group go on during a back-off under a policy's own schedule.
	SettingEndsOrder = define("setting-ends-order", "C30", byCustomers,
		in("broker/state policyTable.groupsWait").and(`pt.rulesOf(a).keepsOrder`, `pt.rulesOf(a).redelivery.atOnce > 0`))
	// LimitEndsPauses retries without a pause under max-failures alone.
	LimitEndsPauses = define("limit-ends-pauses", "C33", byCustomers,
		in("broker/state rules.completeSchedule").before(`limit := r.maxFailures`, `return`))
	// DelayKeepsTenAttempts makes a dead letter at the tenth failure under redelivery-delay alone.
	DelayKeepsTenAttempts = define("delay-keeps-ten-attempts", "C33", byCustomers,
		in("broker/state rules.completeSchedule").never(`r.redelivery.delay != 0`))
)

// Customers returns the mutants that the simulator's runs with a customer in trouble must find.
func Customers() []Mutant { return foundBy(byCustomers) }
