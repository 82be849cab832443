package mutant

// Mutants of the default retries.
var (
	// TenAttemptsOnly makes a dead letter at the tenth failure, although no policy asks for that.
	TenAttemptsOnly = define("ten-attempts-only", "C33", bySim|byWorkers,
		in("broker/state rules.setDefaultSchedule").skip(
			`r.maxFailures = r.redelivery.atOnce + r.redelivery.attemptsIn(defaultRetryTime)`))
	// StickyGroupGoesOn lets a sticky group go on while one of its messages waits for a retry.
	StickyGroupGoesOn = define("sticky-group-goes-on", "C33", bySim|byWorkers,
		in("broker/state backlog.reviewLock").and(`bl.policies.groupsWait(s.address)`, `bl.policies.serial(s.address)`))
	// ExclusiveGoesOn lets an exclusive queue go on during a failure's back-off.
	ExclusiveGoesOn = define("exclusive-goes-on", "C33", bySim|byWorkers,
		in("broker/state policyTable.awaitsRetry").never(`pt.rulesOf(s.address).keepsOrder`))
	// FailingMessageExpires drops a message that expires while the default schedule retries it.
	FailingMessageExpires = define("failing-message-expires", "C33", byWorkers,
		in("broker/state admission.expiresBetweenRetries").always(`am.addresses.isOwnDLQ(s.address)`))
	// FollowerExpires drops a message that expires while it waits behind a retry.
	FollowerExpires = define("follower-expires", "C33", bySends,
		in("broker/state backlog.mayBeHeldUp").never(`bl.isOrdered(s, mi)`))
	// AnySettingEndsDefault drops the default schedule for a setting that only shapes its pauses.
	AnySettingEndsDefault = define("any-setting-ends-default", "C33", bySends,
		in("broker/state rules.completeSchedule").or(`has(command.RetryFor)`, `has(command.RedeliveryMultiplier)`))
	// RetriesInQueueOrder always prefers the oldest message among the due retries.
	RetriesInQueueOrder = define("retries-in-queue-order", "C30", byWorkers,
		in("broker/state dispatcher.hasRivals").never(`dp.cluster.has(command.RetriesTakeTurns)`))
)
