package mutant

// Mutants of the way in which work is divided.
var (
	// LinksTakeTurns offers a serial subscription's messages to its consumers in turn, however many they hold.
	LinksTakeTurns = define("links-take-turns", "C30", byWorkers,
		in("broker/state dispatcher.balances").never(`hasSerialGroups || x.maxInFlight != 0`))
	// RetryTimeIsFree gives retries a share of the deliveries, however long they take.
	RetryTimeIsFree = define("retry-time-is-free", "C30", byWorkers,
		in("broker/state dispatcher.endWork").always(`l.sub.unreachable()`))
	// BouncesForEver puts a first attempt behind a running retry, however often that has sent it back.
	BouncesForEver = define("bounces-for-ever", "C30", byWorkers,
		in("broker/state dispatcher.passesOver").first(`return false`))
	// RetriesGoLast delivers a due retry only if no first attempt waits.
	RetriesGoLast = define("retries-go-last", "C30", byWorkers,
		in("broker/state dispatcher.retryYields").always(`s.retries.share != retryShare{}`))
)
