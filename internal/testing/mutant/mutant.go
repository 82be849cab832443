// Package mutant defines deliberate bugs in the product, which prove that the tests can find such bugs.
//
// Without the build tag mutants, [On] always returns false and the compiler drops the code that depends on it, so no
// bug can be enabled in a released binary. With the tag, [Set] or the environment variable ONCEMQ_MUTANT enables one
// mutant at a time.
//
// Each mutant is defined once, with its name, the rule that it breaks, and the tests that must find it.
package mutant

// Mutant is the name of one deliberate bug.
type Mutant string

// finders is a set of the test suites that must find a mutant.
type finders uint16

const (
	bySim        finders = 1 << iota // the simulator's random seeds
	byMembers                        // the membership tests of package replica
	bySmallDisk                      // the test of package replica that fills a small disk
	byRepair                         // the tests of package repair
	byValueFiles                     // the tests of package kv
	byForming                        // the simulation of a cluster that forms itself
	byScenario                       // the simulator's scripted scenarios alone
	byStandby                        // the simulator's runs with two sites
	byBridges                        // the simulation of a bridge between two clusters
	byWorkers                        // the seeded workers of package state
	bySends                          // the tests in package state of what becomes of a send
	byOwners                         // the tests of a subscription's owner in package state
	bySchedules                      // the simulator's runs with schedules
)

// Mutants of a cluster that forms itself.
var (
	// SilentIsEmpty takes a member that does not answer for an empty one.
	SilentIsEmpty = define("silent-member-is-empty", "raft", byForming)
	// OneRoundOfAnswers creates a cluster from answers that were not all true at once.
	OneRoundOfAnswers = define("one-round-of-answers", "raft", byForming)
	// OpenBeforeAllVote serves clients while other members may still discard their data.
	OpenBeforeAllVote = define("open-before-all-vote", "raft", byForming)
	// ClaimsNotCompared lets members with different secrets serve as different clusters.
	ClaimsNotCompared = define("claims-not-compared", "C17", byForming)
	// HaltForgotten lets a halted node decide again after a restart.
	HaltForgotten = define("halt-forgotten", "C17", byForming)
	// ClustersNotCompared lets a member serve whatever cluster the other listed members belong to.
	ClustersNotCompared = define("clusters-not-compared", "C17", byForming)
	// ListsNotCompared lets a node with another cluster's list replace its namesake.
	ListsNotCompared = define("lists-not-compared", "C17", byForming)
	// DirectoryReadOnce acts on what the data directory held when the node started.
	DirectoryReadOnce = define("directory-read-once", "C17", byForming)
	// ReadyBeforeVoting reports a replacement as ready while the cluster still counts on the node that it replaces.
	ReadyBeforeVoting = define("ready-before-voting", "[8.8]", byForming)
)

// Mutants of the way in which work is divided.
var (
	// LinksTakeTurns offers a serial subscription's messages to its consumers in turn, however many they hold.
	LinksTakeTurns = define("links-take-turns", "C30", byWorkers)
	// RetryTimeIsFree gives retries a share of the deliveries, however long they take.
	RetryTimeIsFree = define("retry-time-is-free", "C30", byWorkers)
	// BouncesForEver puts a first attempt behind a running retry, however often that has sent it back.
	BouncesForEver = define("bounces-for-ever", "C30", byWorkers)
	// RetriesGoLast delivers a due retry only if no first attempt waits.
	RetriesGoLast = define("retries-go-last", "C30", byWorkers)
)

// Mutants of a standby site.
var (
	// StandbyVotes lets the leader make a standby a voter.
	StandbyVotes = define("standby-votes", "[8.8]", byStandby)
	// FirstStandbyPromoted promotes the standby with the lowest ID, whatever its data.
	FirstStandbyPromoted = define("first-standby-promoted", "[8.7]", byStandby)
	// SessionsOutliveTimeline answers for transactions that a promoted standby may have missed.
	SessionsOutliveTimeline = define("sessions-outlive-timeline", "C5", byStandby)
)

// Mutants of bridges.
var (
	// BridgeUnfenced lets an earlier run of a bridge claim an end after a later one.
	BridgeUnfenced = define("bridge-run-not-fenced", "C12", byBridges)
	// BridgeReturnsHeld returns the deliveries of a bridge that loses its connection to the source.
	BridgeReturnsHeld = define("bridge-returns-held-messages", "C9", byBridges)
	// BridgeConsumesAll takes every message that was in flight for one that has crossed.
	BridgeConsumesAll = define("bridge-consumes-held-messages", "C13", byBridges)
	// BridgeOvertakes stores a bridge's message although the one before it was refused.
	BridgeOvertakes = define("bridge-overtakes-refusal", "C11", byBridges)
	// BridgeIgnoresRestore lets a bridge go on after one of its ends has lost its latest entries.
	BridgeIgnoresRestore = define("bridge-ignores-restore", "C5", byBridges)
	// BridgeAcceptsEarly consumes a message at the source before the target has answered.
	BridgeAcceptsEarly = define("bridge-accepts-early", "C14", byBridges)
)

// Mutants of the replicated state.
var (
	// LastNumber applies a record although an earlier one is missing.
	LastNumber = define("last-number-for-sequence", "[1.1]", bySim)
	// AnyEpoch applies records from a node's previous epoch.
	AnyEpoch = define("any-epoch", "[1.2]", bySim)
	// ConnOutlivesEpoch keeps a node's connections when its epoch ends.
	ConnOutlivesEpoch = define("connections-outlive-epoch", "[1.3]", bySim)
	// FormerConnLives keeps a client's previous connection after a takeover.
	FormerConnLives = define("former-connection-lives", "[1.4]", bySim)
	// OperationCount commits a transaction that lacks some of its operations.
	OperationCount = define("operation-count-ignored", "[2.1]", bySim)
	// OutcomeLookup applies a repeated commit again.
	OutcomeLookup = define("outcome-not-looked-up", "[2.1]", bySim)
	// OutcomeUndecided answers "rolled back" without recording it.
	OutcomeUndecided = define("outcome-does-not-decide", "[2.2]", bySim)
	// HalfCommit leaves out the last send of a commit.
	HalfCommit = define("half-a-commit", "C1", bySim)
	// RollbackKeeps does not return the deliveries that a rolled-back transaction settled.
	RollbackKeeps = define("rollback-keeps-deliveries", "C8", bySim)
	// AbsentAccepted reports a resumed delivery that is gone as accepted.
	AbsentAccepted = define("absent-is-accepted", "[3.3]", bySim)
	// WithdrawPartly leaves the deliveries dispatched during a Withdraw with the link.
	WithdrawPartly = define("withdraw-leaves-the-rest", "[3.4]", bySim)
	// AnyAttempt accepts the settlement of an earlier delivery attempt.
	AnyAttempt = define("any-attempt-settles", "C12", bySim)
	// ReturnedLast delivers returned messages after newer ones.
	ReturnedLast = define("returned-goes-last", "C11", bySim)
	// NumberRepeats stores a repeated numbered send again.
	NumberRepeats = define("numbers-not-compared", "C9", bySim)
	// GraceForever never returns the deliveries that are reserved for a lost client.
	GraceForever = define("grace-forever", "[3.7]", bySim)
	// StreamNotStored forgets the numbers of sends at a restart.
	StreamNotStored = define("stream-not-stored", "[6.1]", bySim)
	// OutcomeNotStored forgets transaction outcomes at a restart.
	OutcomeNotStored = define("outcome-not-stored", "[6.1]", bySim)
	// MapOrder closes connections in the random order of a map.
	MapOrder = define("map-order", "[4.3]", bySim)
	// ResendStored stores a message again that a JMS client resends.
	ResendStored = define("resend-stored-again", "C9", bySim)
	// AnythingFits delivers messages that do not match the consumer's selector.
	AnythingFits = define("anything-fits", "row 32", bySim)
	// BackUnseen hides a returned message from a selector that has already scanned past it.
	BackUnseen = define("what-comes-back-is-unseen", "row 32", bySim)
	// OneForAll removes a topic's message from all subscriptions when one consumes it.
	OneForAll = define("one-consumes-for-all", "row 73", bySim)
	// PriorityIgnored delivers the oldest message first, whatever its priority.
	PriorityIgnored = define("priority-ignored", "row 51", bySim)
	// DelayIgnored delivers a delayed message at once.
	DelayIgnored = define("delay-ignored", "row 53", bySim)
	// DuplicateStored stores a message whose duplicate ID is known.
	DuplicateStored = define("duplicate-id-not-compared", "C9", bySim)
	// DuplicateForgotten forgets duplicate IDs at a restart.
	DuplicateForgotten = define("duplicate-id-not-stored", "[6.1]", bySim)
	// GroupIgnored delivers a group's messages to any consumer.
	GroupIgnored = define("group-ignored", "C11", bySim)
	// RetryIsOvertaken lets a serial group go on while one of its messages waits for a retry.
	RetryIsOvertaken = define("retry-is-overtaken", "C30", bySim)
	// ExclusiveIgnored delivers messages to the standby consumers of an exclusive queue.
	ExclusiveIgnored = define("exclusive-ignored", "C11", bySim)
	// PreparedNotStored forgets prepared transactions at a restart.
	PreparedNotStored = define("prepared-not-stored", "C15", bySim)
	// SecondDecision lets a second decision change the outcome of a prepared transaction.
	SecondDecision = define("second-decision-counts", "C15", bySim)
	// MovedStays leaves a message that an operator moves in its source queue too.
	MovedStays = define("moved-stays", "C13", bySim)
	// SendsUnlinked does not note in a sent message which commit sent it.
	SendsUnlinked = define("sends-unlinked", "C24", bySim)
	// RecordLosesBody deletes the body of a message although a history still refers to it.
	RecordLosesBody = define("record-loses-body", "C24", bySim)
	// ReturnIsRecorded records a delivery that goes back to its queue as consumed.
	ReturnIsRecorded = define("return-is-recorded", "C24", bySim)
	// ReplayStepRepeats sends the copies of a repeated or late step of a replay again.
	ReplayStepRepeats = define("replay-step-repeats", "C24", bySim)
	// RouteLeavesMoved keeps a message in its source although a route has moved it.
	RouteLeavesMoved = define("route-leaves-moved-message", "C13", bySim)
	// PagedBeforeStored pages messages out before the store has their changes.
	PagedBeforeStored = define("paged-before-stored", "[6.1]", bySim)
	// PagedNeverExpires drops the expiry timer of a message that is paged out.
	PagedNeverExpires = define("paged-never-expires", "[4.3]", bySim)
)

// Mutants of replication.
var (
	// VoteNotStored does not write the term and the vote to the log.
	VoteNotStored = define("vote-not-stored", "raft", bySim)
	// MemoryCut cuts log entries that the state has applied but not flushed.
	MemoryCut = define("log-cut-by-the-memory-index", "[6.2]", bySim)
	// EarlyApply makes the leader apply uncommitted entries.
	EarlyApply = define("applied-before-the-quorum", "raft", bySim)
	// NoRewind does not resend the records that a broken stream lost.
	NoRewind = define("records-not-sent-again", "[1.1]", bySim)
	// LocalBarrier answers a read from a state that may be stale.
	LocalBarrier = define("barrier-without-a-majority", "C16", bySim)
	// AlwaysLease lets a node that is cut off keep delivering messages.
	AlwaysLease = define("lease-without-end", "[3.8]", bySim)
	// OldQuorum makes a leader count the quorum by the previous configuration.
	OldQuorum = define("old-quorum", "[8.8]", bySim|byMembers)
	// ChangeNotStored reverts to the previous configuration at a restart.
	ChangeNotStored = define("configuration-not-stored", "[8.8]", bySim|byMembers)
	// RequesterCounts counts a recovering node towards the majority that confirms its own checkpoint.
	RequesterCounts = define("asker-counts", "C14", bySim)
	// LowCheckpoint confirms a checkpoint that ends before the leader's log did.
	LowCheckpoint = define("checkpoint-too-low", "C14", bySim)
	// OneWayIsAlive treats a node that can send but not receive as alive.
	OneWayIsAlive = define("one-way-node-keeps-its-epoch", "[3.8]", bySim)
	// GivenUpEpochStays keeps messages reserved for the clients that a lagging node has closed.
	GivenUpEpochStays = define("given-up-epoch-stays", "[3.5]", bySim)
	// StalledLeaderStays keeps a leader that cannot commit from handing over.
	StalledLeaderStays = define("stalled-leader-stays", "[3.5]", bySim)
	// EarlyCommitOfLearner takes the leader and a learner for a majority.
	EarlyCommitOfLearner = define("early-commit-with-a-learner", "C14", bySim)
	// EarlyCommitOfFive takes the leader and one follower for a majority of five voters.
	EarlyCommitOfFive = define("early-commit-of-five-voters", "C14", bySim)
	// EarlyCommitInChange takes the leader and one follower for a majority while the voters change.
	EarlyCommitInChange = define("early-commit-during-a-change", "[8.8]", bySim)
	// EarlyCommitOfOldTerm lets a follower commit an earlier leader's entry because two disks have it.
	EarlyCommitOfOldTerm = define("early-commit-of-an-old-term", "raft", byScenario)
	// WitnessBeforeSync tells other followers about entries that are not on disk yet.
	WitnessBeforeSync = define("witness-before-its-sync", "C14", byScenario)
	// WitnessOfOldTerm counts what another follower has synced of an earlier leader's log.
	WitnessOfOldTerm = define("witness-of-an-old-term", "raft", byScenario)
	// WitnessWithoutLeader assumes that the leader has synced whatever it has sent.
	WitnessWithoutLeader = define("witness-without-the-leader", "C14", byScenario)
	// BarrierBeforeEarlyCommit answers a read barrier without the entries that only a follower knows as committed.
	BarrierBeforeEarlyCommit = define("barrier-misses-an-early-commit", "C16", byScenario)
	// NoHeadroom lets compactions, moved values and the log use the space that flushes need.
	NoHeadroom = define("no-headroom-on-disk", "[8.5]", bySmallDisk)
)

// Mutants of the gateway and the client.
var (
	// EarlyAnswer confirms a commit before its entry is applied.
	EarlyAnswer = define("discharge-answered-at-once", "C3", bySim)
	// EarlySent confirms a send before its entry is applied.
	EarlySent = define("send-answered-at-once", "C9", bySim)
	// AckOutsideTransaction applies a STOMP client's ACK at once, although it names a transaction.
	AckOutsideTransaction = define("stomp-ack-outside-transaction", "C1", bySim)
	// CommitNameIgnored commits a STOMP transaction without recording the outcome under its name.
	CommitNameIgnored = define("stomp-commit-name-ignored", "C4", bySim)
	// UnknownRolledBack makes the client report an unknown outcome as rolled back.
	UnknownRolledBack = define("unknown-is-called-rolled-back", "S5", bySim)
	// ClientRepeats makes the client give a repeated send a new number.
	ClientRepeats = define("client-numbers-anew", "C9", bySim)
)

// Mutants of storage.
var (
	// NoSync acknowledges an append without syncing it.
	NoSync = define("log-not-synced", "[6.2]", bySim)
	// IndexApart writes the applied index and the changes in separate batches.
	IndexApart = define("index-in-a-batch-of-its-own", "[6.1]", bySim)
	// NameNotSynced does not sync the directory after creating a segment.
	NameNotSynced = define("directory-not-synced", "[6.2]", bySim)
	// SyncAgain retries a failed sync, and trusts the result.
	SyncAgain = define("failed-sync-tried-again", "C14", bySim)
	// TailNotWritten trusts log data at startup that may exist only in the page cache.
	TailNotWritten = define("tail-not-written-again", "C14", bySim)
	// CorruptionIsEnd mistakes corruption for the end of the log.
	CorruptionIsEnd = define("damage-is-the-end", "C14", bySim)
	// RecordUnchecked ignores the checksums of log records.
	RecordUnchecked = define("record-checksum-ignored", "C14", bySim)
	// RangeUnanchored repairs a log with entries from a different log.
	RangeUnanchored = define("range-of-another-log", "C14", byRepair)
	// StateBelowLog accepts a checkpoint that the repaired log does not continue.
	StateBelowLog = define("checkpoint-below-the-log", "C14", byRepair)
	// SharedSegmentReused lets the log overwrite a file that the state refers to.
	SharedSegmentReused = define("shared-segment-reused", "[6.2]", byValueFiles)
	// ScanOfMemory lets an unflushed deletion free a value file.
	ScanOfMemory = define("census-of-unflushed-state", "[6.2]", byValueFiles)
	// NewReferenceIgnored removes a value file that gained a reference after the last scan.
	NewReferenceIgnored = define("new-reference-ignored", "[6.2]", byValueFiles)
	// MoveUnchecked brings a deleted value back when it empties a sparse file.
	MoveUnchecked = define("moved-value-not-looked-up", "[6.2]", byValueFiles)
	// ValueUnchecked ignores the checksums of values in value files.
	ValueUnchecked = define("value-checksum-ignored", "C14", byValueFiles)
	// OldPieceUncounted removes a value file that a joined value refers to.
	OldPieceUncounted = define("old-piece-not-counted", "[6.2]", byValueFiles)
	// UnwrittenReadAhead caches bytes of a value file before the log has written them.
	UnwrittenReadAhead = define("unwritten-bytes-read-ahead", "[6.1]", byValueFiles)
	// StaleRunKept serves a cached run after it has changed.
	StaleRunKept = define("stale-run-kept", "[6.1]", byValueFiles)
	// SplitRunKept keeps the part of a run that a range deletion covers.
	SplitRunKept = define("split-run-kept", "[6.1]", byValueFiles)
)
