package mutant

// Mutants of the default retries.
var (
	// TenAttemptsOnly makes a dead letter at the tenth failure, although no policy asks for that.
	TenAttemptsOnly = define("ten-attempts-only", "C33", bySim|byWorkers)
	// StickyGroupGoesOn lets a sticky group go on while one of its messages waits for a retry.
	StickyGroupGoesOn = define("sticky-group-goes-on", "C33", bySim|byWorkers)
	// ExclusiveGoesOn lets an exclusive queue go on during a failure's back-off.
	ExclusiveGoesOn = define("exclusive-goes-on", "C33", bySim|byWorkers)
	// FailingMessageExpires drops a message that expires while the default schedule retries it.
	FailingMessageExpires = define("failing-message-expires", "C33", byWorkers)
	// FollowerExpires drops a message that expires while it waits behind a retry.
	FollowerExpires = define("follower-expires", "C33", bySends)
	// AnySettingEndsDefault drops the default schedule for a setting that only shapes its pauses.
	AnySettingEndsDefault = define("any-setting-ends-default", "C33", bySends)
	// RetriesInQueueOrder always prefers the oldest message among the due retries.
	RetriesInQueueOrder = define("retries-in-queue-order", "C30", byWorkers)
)
