package mutant

// These bugs let one customer's trouble hold up the others, or break a group's order to avoid that.
var (
	// WorkerKeepsGroups makes a worker's groups sticky.
	WorkerKeepsGroups = define("worker-keeps-groups", "C30", byWorkers,
		in("broker/state backlog.joinGroup").never(`l.isWorker()`))
	// FirstRetriesGoFirst lets the attempts without a pause go before all other messages.
	FirstRetriesGoFirst = define("first-retries-go-first", "C30", byWorkers,
		in("broker/state dispatcher.returnDelivery").never(`l.handlers == command.SeveralHandlers`))
	// GroupsGoByAge gives a quiet group no turn.
	GroupsGoByAge = define("groups-go-by-age", "C30", byWorkers,
		in("broker/state backlog.takeTurn").always(`code == 0`))
	// OldestLosesItsHalf gives every delivery to the round.
	OldestLosesItsHalf = define("oldest-loses-its-half", "C30", byWorkers,
		in("broker/state backlog.takeTurn").after(`bl.subscriptions.markPosition(s)`, `t.roundNext = true`))
	// TurnIgnoresOwner gives a group its turn while another consumer has one of its messages.
	TurnIgnoresOwner = define("turn-ignores-owner", "C30", byWorkers,
		in("broker/state backlog.mayHaveTurn").always(`bl.mayReceive(l, s.groups.byID[first.group])`))
)
