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

// The features, by level. Each comment says what holds from that level on.
const (
	// OpenMQClients admits clients of Open MQ's protocol.
	OpenMQClients Feature = Level3
	// CatalogRequests lets a client claim its ID, and create, query and delete addresses and subscriptions without a link.
	CatalogRequests Feature = Level3
	// ConsumerByID lets a consumer name its subscription by ID, or decline to take it over.
	ConsumerByID Feature = Level3
	// OutcomeByNonce lets a client ask for an outcome by the nonce of its session.
	OutcomeByNonce Feature = Level3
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

	// BridgeClaims lets a bridge claim a source or a target in this cluster.
	BridgeClaims Feature = Level4
	// GoneTemporaryDrops lets a sender ask that messages to a deleted temporary address be dropped without an error.
	GoneTemporaryDrops Feature = Level4
	// JoinsAcrossUsers lets connections of different users work in one XA branch.
	JoinsAcrossUsers Feature = Level4

	// ConnectionRoles makes the state keep each connection within the roles of its credential.
	ConnectionRoles Feature = Level5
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
	// ClaimAtOpen claims a bridge's source in the command that opens its consumer.
	ClaimAtOpen Feature = Level5
	// BridgeKeys gives a bridge a key, and lets it name the cluster that it expects.
	BridgeKeys Feature = Level5
)
