package command

// A Feature is one change of behaviour. Its value is the feature level from which the change applies. Below that
// level, a binary must do exactly what the releases before it did, including their mistakes.
//
// Code never compares levels. It asks whether the cluster has a feature, so that each branch says what it is for.
// New commands and fields need no name here, because [LevelOf] covers them.
type Feature uint32

// Level returns the feature level that introduced f.
func (f Feature) Level() uint32 { return uint32(f) }

// In reports whether a cluster at a feature level has f.
func (f Feature) In(level uint32) bool { return level >= f.Level() }

// NewIn reports whether f arrives with a feature level, so that the upgrade to that level must migrate the state.
func (f Feature) NewIn(level uint32) bool { return level == f.Level() }

// The features, by level. Each comment says what holds from that level on.
const (
	// Grants limits users to the permissions that they are granted; before, every user has the client role.
	Grants Feature = Level2
	// EventTopics creates an event topic on demand.
	EventTopics Feature = Level2
	// UniqueIncarnations keeps an entry from giving a new address the incarnation of one that it has deleted.
	UniqueIncarnations Feature = Level2
	// TrafficCounterCost counts an address's traffic counters against the memory budget.
	TrafficCounterCost Feature = Level2

	// OpenMQClients admits clients of Open MQ's protocol.
	OpenMQClients Feature = Level3
	// CatalogRequests lets a client claim its ID, and create, query and delete addresses and subscriptions without a link.
	CatalogRequests Feature = Level3
	// ConsumerByID lets a consumer name its subscription by ID, or decline to take it over.
	ConsumerByID Feature = Level3
	// OutcomeByNonce lets a client ask for an outcome by the nonce of its session.
	OutcomeByNonce Feature = Level3
	// ReplyQueues allows the temporary queues of DynamicReplies.
	ReplyQueues Feature = Level3
	// XABranches allows XA transactions.
	XABranches Feature = Level3
	// ReleasedBranches allows BranchRelease, a rollback that counts no failure.
	ReleasedBranches Feature = Level3
	// FailuresByCause counts a failed commit only against the messages that can have caused it.
	FailuresByCause Feature = Level3
	// TypedSelectors encodes NOT IN and NOT LIKE in their typed form.
	TypedSelectors Feature = Level3
	// StoredSelectorText makes a named subscription keep the text of its selector.
	StoredSelectorText Feature = Level3
	// RecordedCreators records which user creates an address or a subscription, for quotas.
	RecordedCreators Feature = Level3
	// PolicyWithinGrant applies a policy only to the addresses that a grant with the same pattern covers.
	PolicyWithinGrant Feature = Level3
	// DeadLetterGrants lets a grant reach a dead-letter queue only by DLQ. or through its origin, when permits are
	// compared.
	DeadLetterGrants Feature = Level3
	// PoliciesSweep applies a changed policy to the messages that are already stored.
	PoliciesSweep Feature = Level3
	// StoredLifetimes keeps the inputs of a message's timer, so that a changed policy can compute it again.
	StoredLifetimes Feature = Level3
	// AttachableTargets demands dead-letter and expiry addresses to which clients can attach.
	AttachableTargets Feature = Level3
	// ForwardsAreAdmitted applies an address's policies to the messages that come from other addresses; before, they are
	// simply appended.
	ForwardsAreAdmitted Feature = Level3
	// FirstSendIsLimited applies an address's limits to the send that creates it.
	FirstSendIsLimited Feature = Level3
	// OperatorSendIsLimited refuses an operator's send to a full address with when-full=hold.
	OperatorSendIsLimited Feature = Level3
	// EmptyTopicIsUnlimited exempts a topic without subscriptions from its limits.
	EmptyTopicIsUnlimited Feature = Level3
	// RefusesIfCannotEvict makes a full address refuse a message if it should evict one but cannot.
	RefusesIfCannotEvict Feature = Level3
	// EvictsDelayedNotHeld makes eviction count and remove delayed messages, and leave held and purged ones out of the
	// size.
	EvictsDelayedNotHeld Feature = Level3
	// PreparedSendsReserve reserves capacity for the sends of a prepared transaction.
	PreparedSendsReserve Feature = Level3
	// StrandedSendsDie dead-letters a prepared send whose queue has become a topic.
	StrandedSendsDie Feature = Level3
	// DelayedAreMovable lets an operator move or delete a delayed message.
	DelayedAreMovable Feature = Level3
	// DelayHonoursSelectors keeps a delayed message only for the subscriptions that select it.
	DelayHonoursSelectors Feature = Level3
	// ExpiryHonoursSelectors counts and forwards an expired message only where it is selected and not purged.
	ExpiryHonoursSelectors Feature = Level3
	// BackOffPerSubscription gives each subscription its own back-off for a message; before, all wait for the longest.
	BackOffPerSubscription Feature = Level3
	// DeletionUpdatesDeliveries makes the entry that deletes an address rewrite the records of its deliveries.
	DeletionUpdatesDeliveries Feature = Level3
	// ExclusiveFreesGroups frees the message groups of an exclusive subscription's inactive links.
	ExclusiveFreesGroups Feature = Level3
	// CanonicalLastValues treats equal last values as one however they are encoded, and null as none.
	CanonicalLastValues Feature = Level3
	// ReplacementNeedsDifference makes a message that replaces a last value need capacity only for the difference in size.
	ReplacementNeedsDifference Feature = Level3
	// PurgeForgetsLastValues ignores the last value of a purged message.
	PurgeForgetsLastValues Feature = Level3
	// FirstArrivalDecides keeps a message that is moved back to its queue from replacing a newer last value.
	FirstArrivalDecides Feature = Level3
	// LateValueDoesNotReplace keeps a message from replacing a last value after a back-off, or once it has expired.
	LateValueDoesNotReplace Feature = Level3
	// CanonicalDuplicateIDs treats an integer as one duplicate ID in every encoded width.
	CanonicalDuplicateIDs Feature = Level3
	// ImportsAreNoDuplicates stores an imported message even if its duplicate ID is known.
	ImportsAreNoDuplicates Feature = Level3
	// DeathCountsHops records how many automatic moves in a row a message has made.
	DeathCountsHops Feature = Level3
	// DeathNamesSubscription records the ID of the subscription in which a message has died.
	DeathNamesSubscription Feature = Level3
	// DeathHasLastError describes a death at the redelivery limit with the consumer's last report.
	DeathHasLastError Feature = Level3
	// RewordedRefusals uses the second wording of the refusals that numbered sends store.
	RewordedRefusals Feature = Level3
	// ProportionalJobs gives background jobs about as many steps as the entry's own work took, instead of the most.
	ProportionalJobs Feature = Level3
	// PagingSavesMemory stops counting a long backlog's plain messages against the memory budget.
	PagingSavesMemory Feature = Level3
	// SharedBodyCost counts a reference that several bodies share once against the memory budget.
	SharedBodyCost Feature = Level3
	// HigherDuplicateCost counts 144 bytes for a duplicate ID instead of 128.
	HigherDuplicateCost Feature = Level3
	// BodiesInLog lets the store point into the log's files instead of copying large values.
	BodiesInLog Feature = Level3
	// FiveVoters lets a cluster grow to five voters instead of three.
	FiveVoters Feature = Level3
	// ShrinksToOneVoter lets a cluster demote voters that stay, until one is left.
	ShrinksToOneVoter Feature = Level3
	// DigestAwaitsMajority blames a node for its digest only when the missing reports cannot outvote the others.
	DigestAwaitsMajority Feature = Level3

	// BridgeClaims lets a bridge claim a source or a target in this cluster.
	BridgeClaims Feature = Level4
	// Sites gives each member a site.
	Sites Feature = Level4
	// ExternalUsers admits the users of LDAP and OpenID Connect.
	ExternalUsers Feature = Level4
	// PlainByDefault lets clients send passwords over TLS by default, unless the cluster had users before.
	PlainByDefault Feature = Level4
	// LostDeleteCloses closes a user's connections when it loses the delete permission.
	LostDeleteCloses Feature = Level4
	// CloseByGateway lets a connection's own node carry out an operator's close.
	CloseByGateway Feature = Level4
	// GoneTemporaryDrops lets a sender ask that messages to a deleted temporary address be dropped without an error.
	GoneTemporaryDrops Feature = Level4
	// ConsumerSelectors lets a consumer of an existing subscription add a selector of its own.
	ConsumerSelectors Feature = Level4
	// SharingByID lets consumers that name an unshared subscription by ID read it together.
	SharingByID Feature = Level4
	// LastConsumerFreesName ends a shared subscription that is not durable as soon as its last consumer closes.
	LastConsumerFreesName Feature = Level4
	// JoinsAcrossUsers lets connections of different users work in one XA branch.
	JoinsAcrossUsers Feature = Level4
	// ForgetKeepsHeuristic keeps the record of a heuristic XA outcome for its owner when an operator forgets it.
	ForgetKeepsHeuristic Feature = Level4
	// SkippedAreNotReturned keeps a skip marker from counting as a returned message.
	SkippedAreNotReturned Feature = Level4
	// StoredArrivalTimes stores the time at which a message arrived.
	StoredArrivalTimes Feature = Level4
	// EarlyCommits lets a follower among three voters commit an entry before the leader does.
	EarlyCommits Feature = Level4
	// MembersReportResources means that every member can say whether it has caught up.
	MembersReportResources Feature = Level4

	// ConnectionRoles makes the state keep each connection within the roles of its credential.
	ConnectionRoles Feature = Level5
	// LargeTransactions allows MaxTxOperations in a transaction instead of 10,000.
	LargeTransactions Feature = Level5
	// HoldsWholeTransaction lets a consumer that settles at commit hold the deliveries of a whole transaction.
	HoldsWholeTransaction Feature = Level5
	// WorkersPassLimits lets sends pass a full cluster or quota if they help a backlog to shrink.
	WorkersPassLimits Feature = Level5
	// QualifiedQueues lets address::queue stand for a queue with a name of its own.
	QualifiedQueues Feature = Level5
	// ReplacementKeepsMessages lets a consumer decline to replace a durable subscription at the cost of messages.
	ReplacementKeepsMessages Feature = Level5
	// Disposals lets a client have an address or a subscription deleted once it is unused.
	Disposals Feature = Level5
	// UnreadTopicsAreDeleted auto-deletes a topic that a send has created and that has no subscription.
	UnreadTopicsAreDeleted Feature = Level5
	// PublishNamesUser names the user in every operator's send, because a policy may stamp it on the message.
	PublishNamesUser Feature = Level5
	// PrepareKeepsSenders attributes each send of a prepared branch to the user that sent it.
	PrepareKeepsSenders Feature = Level5
	// Itineraries makes a message no duplicate at an address that it has been in.
	Itineraries Feature = Level5
	// HistoryOutranksAnnotations drops only the annotations of consumers when a message's annotations grow too large.
	HistoryOutranksAnnotations Feature = Level5
	// DeathFollowsRoutes treats a routed message's first death as its first, and records its path.
	DeathFollowsRoutes Feature = Level5
	// IndexedSelectors indexes equality selectors, and lets a scan return only to the messages that it had to pass.
	IndexedSelectors Feature = Level5
	// ScansSkipGaps skips a series of chunks without messages in one step.
	ScansSkipGaps Feature = Level5
	// LongScanIsATurn counts a long scan as a link's turn, so that it does not hold up the other links.
	LongScanIsATurn Feature = Level5
	// TurnsByAddress shares out dispatch among addresses instead of subscriptions.
	TurnsByAddress Feature = Level5
	// NoStaleReturns stops tracking the stale entries of the old heap of returned messages.
	NoStaleReturns Feature = Level5
	// AllWaitingArePaged stops counting the waiting messages of a long backlog against the memory budget, whatever their
	// state.
	AllWaitingArePaged Feature = Level5
	// ReadsCostSteps charges a step for a message that may have to be read from disk.
	ReadsCostSteps Feature = Level5
	// HigherAddressCost counts 256 bytes more for an address than level 1 does.
	HigherAddressCost Feature = Level5
	// PartsAreFree leaves the parts of unfinished large commands out of the memory in use.
	PartsAreFree Feature = Level5
	// ClaimAtOpen claims a bridge's source in the command that opens its consumer.
	ClaimAtOpen Feature = Level5
	// BridgeKeys gives a bridge a key, and lets it name the cluster that it expects.
	BridgeKeys Feature = Level5
	// FormerClusterID remembers the first cluster ID that has been replaced.
	FormerClusterID Feature = Level5
	// ForgottenClaimUnsubscribes deletes the subscription of a bridge that its source has forgotten.
	ForgottenClaimUnsubscribes Feature = Level5
	// PutDuringRemoval allows a change to a bridge that is being removed.
	PutDuringRemoval Feature = Level5
	// PutRestartsHaltedBridge makes a halted bridge connect again when it is changed.
	PutRestartsHaltedBridge Feature = Level5
	// ResetLeavesDoubt marks a reset bridge as in doubt while its remote source may hold deliveries.
	ResetLeavesDoubt Feature = Level5
	// HaltedBridgeCleansUp lets the removal of a halted bridge clean up at its ends.
	HaltedBridgeCleansUp Feature = Level5
	// HealthReports makes members report their speed, so that a slow leader hands over.
	HealthReports Feature = Level5
	// Witnesses lets a follower among five voters commit early, with the report of another follower.
	Witnesses Feature = Level5

	// UnconfirmedTimes lets an entry say that its wall-clock time may be wrong. Durations then follow the uptime.
	UnconfirmedTimes Feature = Level6
	// TokenLifetimes counts an API token's lifetime like a TTL, so that a wrong clock does not change it.
	TokenLifetimes Feature = Level6
	// RecordedBackups keeps the time of the last backup that was stored and verified.
	RecordedBackups Feature = Level6
	// SweepKeepsLaterBackOffs keeps a change of policy from shortening a back-off that began after it.
	SweepKeepsLaterBackOffs Feature = Level6
	// AbandonedLinks ends a receiver that was closed during an outage when its session resumes, instead of after the
	// grace period.
	AbandonedLinks Feature = Level6
	// ExtraIncarnations keeps the IDs of auto-created addresses out of the positions that commands use, however many
	// addresses one entry creates.
	ExtraIncarnations Feature = Level6
	// UnroutedSends lets a manager of the cluster send past an address's routes, with SkipRoutesAnnotation.
	UnroutedSends Feature = Level6
	// DeathNamesRoute records the source of a route in each death, because the first overwrites the route's annotation.
	DeathNamesRoute Feature = Level6
	// DeathNamesIncarnation orders last values that come back even if their queue was deleted between their sends.
	DeathNamesIncarnation Feature = Level6
	// ReturnsShareTransactions lets one transaction send several messages with the same duplicate ID back.
	ReturnsShareTransactions Feature = Level6
	// ClosedTokens lets a client give a transaction token back.
	ClosedTokens Feature = Level6
	// LeftoverAllowance limits the memory of what a user's clients have left behind, and names it in refusals.
	LeftoverAllowance Feature = Level6
	// DelaysStayUnread leaves a topic's delayed message unread until a subscription reaches it; before, the entry that
	// stores it gives every subscription a delivery.
	DelaysStayUnread Feature = Level6
	// TopicSchedules lets a delayed message ask to go to the subscriptions that its topic has when it is due.
	TopicSchedules Feature = Level6
	// StoredAttempts counts the runs of a bridge that may have taken the same message from another kind of broker.
	StoredAttempts Feature = Level6
	// RepeatsAreNotMoved leaves another broker's dropped repeats out of the messages that a bridge has moved.
	RepeatsAreNotMoved Feature = Level6
	// WatchedTemporaries lets a connection hear of the temporary addresses of other connections.
	WatchedTemporaries Feature = Level6
	// SettingsStayLocal makes a change of a policy or a route visit only the addresses that it concerns; before, any
	// change of a policy also restarts every settle-timeout.
	SettingsStayLocal Feature = Level6
	// TimersTakeTurns spreads the expiry of a topic's message, or the end of its delay, over several entries if many
	// subscriptions have it. Dispatch expires a message only in the subscription that it serves.
	TimersTakeTurns Feature = Level6
	// BoundQueues lets the consumers of an address read the queue that names it in the policy setting queue-of.
	// The setting send-only refuses them instead.
	BoundQueues Feature = Level6
	// IndexedLists indexes a selector that has no equality by one of its IN lists.
	IndexedLists Feature = Level6
	// RoutesSeeOrigin lets a route's selector see the origin that the route before it has set.
	RoutesSeeOrigin Feature = Level6
	// TargetsHoldTheirSenders lets a full target that only some messages reach hold only the senders of those; before,
	// it holds all senders of the source.
	TargetsHoldTheirSenders Feature = Level6
	// QualifiedSendsTakeRoutes treats address::queue as the address, if that passes its messages on to the queue.
	QualifiedSendsTakeRoutes Feature = Level6
	// SuspendedRoutesRefuse refuses a send that a topic could drop because one of its routes is suspended.
	SuspendedRoutesRefuse Feature = Level6
	// ClusterRoutesFirst keeps the routes of users from changing or sharing what the routes of the cluster take.
	ClusterRoutesFirst Feature = Level6
	// PreviousPasswords keeps the keys that recognize the password before a user's current one.
	PreviousPasswords Feature = Level6
	// RouteOwnerIsSender makes the owner of a route the sender of the messages that it passes on.
	RouteOwnerIsSender Feature = Level6
	// ResendsCoverAllReceivers remembers a message-id in a resend window if only a route or a wildcard kept the message.
	ResendsCoverAllReceivers Feature = Level6
	// SelectorsCostMemory counts the selectors of links and subscriptions against the memory budget.
	SelectorsCostMemory Feature = Level6
	// KeepsHistory lets a policy keep the messages that have left an address, and a node report that its disk is tight.
	// An address costs 64 bytes more.
	KeepsHistory Feature = Level6
	// BypassesCallers lets a consumer leave out the messages with one reply address for a while.
	BypassesCallers Feature = Level6

	// TimedDigests makes the nodes compare their digests by time too. A comparison in which an older node took no part
	// could not tell which of two nodes is wrong.
	TimedDigests Feature = Level7
	// AwaitedTargets lets a definitions file make a bridge wait for its target; before, that key is ignored.
	AwaitedTargets Feature = Level7
	// OverfullTargetsHold lets a route's target at over twice its limit hold the sender of a message; before, it refuses
	// the message.
	OverfullTargetsHold Feature = Level7
	// EmptiedPurgesEnd ends a purge as soon as its last returned message has expired; before, only a node that restarts
	// does, and may then diverge.
	EmptiedPurgesEnd Feature = Level7
	// SharingCountsHeldGroups makes the consumers that share an unshared subscription wait for the groups of which an
	// earlier consumer still holds messages.
	SharingCountsHeldGroups Feature = Level7
	// PurgedGapsCountOnce keeps the depth of a topic's subscription exact during its purge; before, each gap among the
	// purged messages hides a newer message.
	PurgedGapsCountOnce Feature = Level7
	// WokenLinksStayReady lets a delivery wake other links; before, one of them can lose its turn to a link without
	// credit, except on a node that restarts.
	WokenLinksStayReady Feature = Level7
	// SortedGroupWrites writes an entry's groups in order of their keys; before, a restarted node can write them in
	// another order, and so get another digest.
	SortedGroupWrites Feature = Level7
	// EntriesFitMemory counts the memory of the copies that an entry makes, and postpones or refuses what does not fit.
	// Large headers and properties cost more steps.
	EntriesFitMemory Feature = Level7
	// CopiesFitDisks lets a node report how many bytes of copies its disk can take. Sends beyond that are refused,
	// and forwards wait.
	CopiesFitDisks Feature = Level7

	// DeathsAwaitSpace sets a topic's dead or expired message aside while the disks cannot take its copy; before,
	// subscriptions have an overdraft, and then get such a message again or stop at it.
	DeathsAwaitSpace Feature = Level8
	// SendsIgnoreHints lets a send to a missing name with hints go to the address without them, if that exists; before,
	// it creates an address of the whole name.
	SendsIgnoreHints Feature = Level8
	// RetainedPasswords lets a user's previous password log in until an operator ends it.
	RetainedPasswords Feature = Level8
	// ClientNames stores the name that a client gives itself, with its connection and in history.
	ClientNames Feature = Level8
	// HistoryKnowsRestores stores when the latest timeline began.
	HistoryKnowsRestores Feature = Level8

	// SerialGroups lets a delivery lock its message group, which then needs no record of its own.
	SerialGroups Feature = Level9
	// RetryTimes lets the annotations of a modified outcome name the time of the next attempt; before, they are stored.
	RetryTimes Feature = Level9
	// StallTimes lets a policy have the setting stall-time.
	StallTimes Feature = Level9
	// RetriesCostMemory makes an address cost 128 bytes more, for its list of the messages in back-off and its counts of
	// dropped ones.
	RetriesCostMemory Feature = Level9
	// ImplicitSubscriptions lets an operator add a selector to a subscription that an early reader has created.
	ImplicitSubscriptions Feature = Level9

	// LightestLinkFirst gives a serial subscription's next message to the link that holds least; before, links take turns.
	LightestLinkFirst Feature = Level10
	// RetriesShareTime lets first attempts pass due retries, under groups=serial or retry-for.
	RetriesShareTime Feature = Level10
	// GiveUpAnyWaiting lets BackoffEnd make a dead letter of a failing message that is not in back-off.
	GiveUpAnyWaiting Feature = Level10
	// LossesCostMemory makes an address cost 64 bytes more, for its counts of consumed and lost messages.
	LossesCostMemory Feature = Level10

	// DefaultBackOff retries a message for an hour after its ten attempts, unless a policy has another schedule. If it
	// expires meanwhile, it becomes a dead letter.
	DefaultBackOff Feature = Level11
	// RetriesKeepOrder lets sticky groups and exclusive subscriptions wait for a retry, by default and under retry-for.
	RetriesKeepOrder Feature = Level11
	// RetriesTakeTurns delivers due retries in the order in which they came due, and counts the memory for that.
	RetriesTakeTurns Feature = Level11
	// DeclaredSubscriptions keeps clients from replacing or deleting a subscription that an operator has created.
	DeclaredSubscriptions Feature = Level11
	// NamesakesAreRefused keeps a client from creating a durable subscription that its topic has for another user.
	NamesakesAreRefused Feature = Level11
	// PausesKnowNewWork stores with a pause where the messages begin that arrive during it.
	PausesKnowNewWork Feature = Level11
	// IDsFillMemory lifts the default limit of 20,000 duplicate IDs, and evicts those of the busiest address first.
	IDsFillMemory Feature = Level11
	// BodiesAreCompared makes a dead letter of a message with a used duplicate ID and another body; before, it is skipped.
	BodiesAreCompared Feature = Level11
	// OutboxAwaitsSubscription lets a topic refuse an outbox's message until something would keep it.
	OutboxAwaitsSubscription Feature = Level11
	// ExpiryBeforeDelayIsRefused refuses a message that would expire before it is due, and so reach nobody.
	ExpiryBeforeDelayIsRefused Feature = Level11
	// PolicyTTLFollowsDelay counts a policy's TTL from the end of a message's delay, where expiry drops it.
	PolicyTTLFollowsDelay Feature = Level11
	// FalseSendersAreStamped stamps a message that names another sender than its own, unless a policy allows that.
	FalseSendersAreStamped Feature = Level11
	// ChangesAreGuarded means that a command may have a Fingerprint or an Allowance.
	ChangesAreGuarded Feature = Level11

	// SettingsKeepSafeRetries keeps the order of groups and the share of retries under every retry setting. It gives
	// max-failures alone the default's pauses, and redelivery-delay alone its hour.
	SettingsKeepSafeRetries Feature = Level12
	// WorkersShareGroups means that Allow may have Handlers.
	WorkersShareGroups Feature = Level12
	// RatesAreLimited lets a policy have max-rate and group-rate.
	RatesAreLimited Feature = Level12
	// SubscriptionsHavePolicies applies a policy with the pattern topic::name to the subscriptions of that name.
	SubscriptionsHavePolicies Feature = Level12
)
