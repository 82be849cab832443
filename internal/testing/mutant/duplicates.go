package mutant

// Mutants of duplicate IDs, and of the sends of an outbox.
var (
	// OtherBodySkipped takes a message with a used ID for a repeat, whatever its body.
	OtherBodySkipped = define("other-body-skipped", "C9", bySim|bySends,
		in("broker/state duplicateTable.hashBody").always(`!dt.cluster.has(command.BodiesAreCompared)`))
	// OtherBodyDiesAgain makes a dead letter of each repeat of such a message.
	OtherBodyDiesAgain = define("other-body-dies-again", "C9", bySim|bySends,
		in("broker/state duplicateTable.checkConflict").never(
			`dt.cluster.wall.steady()-x.at < dt.windows[x.window].retention`))
	// BodyHashForgotten stores an ID without the hash of its body.
	BodyHashForgotten = define("body-hash-forgotten", "C9", bySends,
		in("broker/state duplicateTable.flushDuplicates").never(`x.body != anyBody`))
	// DefaultLimitsIDs keeps the limit of 20,000 IDs for an address without a policy.
	DefaultLimitsIDs = define("default-limits-ids", "C9", bySends,
		in("broker/state duplicateTable.limitOf").always(`!dt.cluster.has(command.IDsFillMemory)`))
	// QuietAddressForgets evicts the IDs of the address that has been idle longest.
	QuietAddressForgets = define("quiet-address-forgets", "C9", bySends,
		in("broker/state duplicateTable.evictIDs").always(`!dt.cluster.has(command.IDsFillMemory)`))
	// ExplicitLimitUnprotected evicts the IDs of an address with duplicate-ids like any others.
	ExplicitLimitUnprotected = define("explicit-limit-unprotected", "C9", bySends,
		in("broker/state duplicateWindow.evictionRank").never(`w.explicit`))
	// RetrySkipsRoutes returns the dead letter of a used ID to its queue, past that queue's routes.
	RetrySkipsRoutes = define("retry-skips-routes", "C9", bySends,
		in("broker/state admission.unsent").always(`!to.topic && !to.routed`))
	// OutboxEventDropped lets a topic accept an outbox's event although only a live listener would get it.
	OutboxEventDropped = define("outbox-event-dropped", "C33", bySim|bySends,
		in("broker/state outlastsItsReaders").always(`s.options.Durable`))
)

// Sends returns the mutants that the tests in package state of what becomes of a send must find.
func Sends() []Mutant { return foundBy(bySends) }
