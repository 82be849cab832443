package mutant

// These mutants let an operator's mistake stop a healthy cluster, or go unnoticed.
var (
	// AnyTimelineReplaces lets every restored or recovered cluster stop any cluster with a lower timeline.
	AnyTimelineReplaces = define("any-timeline-replaces", "C17", byForming)
	// RecoveryReplacesNothing lets the old nodes stop the survivor of a forced recovery.
	RecoveryReplacesNothing = define("recovery-replaces-nothing", "C17", byForming)
	// HaltedMajorityIgnored lets a restored node serve beside a majority that an older release has halted for it.
	HaltedMajorityIgnored = define("halted-majority-ignored", "C17", byForming)
	// UnrelatedRivalCounts halts a node for a cluster that only has most of its listed addresses.
	UnrelatedRivalCounts = define("unrelated-rival-counts", "C17", byForming)
	// UnrelatedClaimCounts does the same for a cluster with another secret.
	UnrelatedClaimCounts = define("unrelated-claim-counts", "C17", byForming)
	// ClaimsWeighedByAddresses halts the main site for a cluster with another secret that has already halted.
	ClaimsWeighedByAddresses = define("claims-weighed-by-addresses", "C17", byForming)
	// StandbysBreakNoTie lets a cluster on the standby site's addresses outrank a main site with as many voters.
	StandbysBreakNoTie = define("standbys-break-no-tie", "C17", byForming)
	// ServesBeforeClaimsAreKnown serves before a cluster with another secret has had time to ask.
	ServesBeforeClaimsAreKnown = define("serves-before-claims-are-known", "C17", byForming)
	// AskingNeverEnds keeps a node halted for a cluster with another secret that no longer lists it.
	AskingNeverEnds = define("asking-never-ends", "C17", byForming)
	// ListOfOneAdmits grows a cluster around a node that would create another if it lost its volume.
	ListOfOneAdmits = define("list-of-one-admits", "C17", byForming)
	// CallersWithDataIgnored creates a cluster although a node with data lists the creator.
	CallersWithDataIgnored = define("callers-with-data-ignored", "C17", byForming)
	// VolumeNamesNotCompared reports nothing when a node runs on another member's volume.
	VolumeNamesNotCompared = define("volume-names-not-compared", "C17", byForming)
)
