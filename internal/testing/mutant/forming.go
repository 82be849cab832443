package mutant

// Mutants of a cluster that forms itself.
var (
	// SilentIsEmpty takes a member that does not answer for an empty one.
	SilentIsEmpty = define("silent-member-is-empty", "raft", byForming,
		in("cluster/forming Machine.stepEmpty").or(`a.State == Empty && a.List == own.List`, `a.Problem != ""`))
	// OneRoundOfAnswers creates a cluster from answers that were not all true at once.
	OneRoundOfAnswers = define("one-round-of-answers", "raft", byForming,
		in("cluster/forming Machine.stepEmpty").never(`m.rounds < createRounds`))
	// OpenBeforeAllVote serves clients while other members may still discard their data.
	OpenBeforeAllVote = define("open-before-all-vote", "raft", byForming,
		in("cluster/forming Machine.stepWithData").or(`missing == ""`, `own.State == Voter`))
	// ClaimsNotCompared lets members with different secrets serve as different clusters.
	ClaimsNotCompared = define("claims-not-compared", "C17", byForming,
		in("cluster/forming Machine.compareClaims").first(`return nil, false`))
	// HaltForgotten lets a halted node decide again after a restart.
	HaltForgotten = define("halt-forgotten", "C17", byForming,
		in("cluster/forming Machine.Recall").always(`h.Cluster != m.own.Cluster`))
	// ClustersNotCompared lets a member serve whatever cluster the other listed members belong to.
	ClustersNotCompared = define("clusters-not-compared", "C17", byForming,
		in("cluster/forming Machine.yields").first(`return false`))
	// ListsNotCompared lets a node with another cluster's list replace its namesake.
	ListsNotCompared = define("lists-not-compared", "C17", byForming,
		in("cluster/forming Machine.Admit").never(`!listed`),
		in("cluster/forming Machine.sponsors").never(`!m.listOf(a.Status).admits(m.self.Name, m.list)`))
	// DirectoryReadOnce acts on what the data directory held when the node started.
	DirectoryReadOnce = define("directory-read-once", "C17", byForming,
		in("cluster/forming Machine.Status").never(`v.Swapped`),
		in("cluster/forming Machine.Step").never(`v.Swapped`))
	// ReadyBeforeVoting reports a replacement as ready while the cluster still counts on the node that it replaces.
	ReadyBeforeVoting = define("ready-before-voting", "[8.8]", byForming,
		in("cluster/forming View.AwaitsVote").always(`self.Standby`))
)

// These mutants let an operator's mistake stop a healthy cluster, or go unnoticed.
var (
	// AnyTimelineReplaces lets every restored or recovered cluster stop any cluster with a lower timeline.
	AnyTimelineReplaces = define("any-timeline-replaces", "C17", byForming,
		in("cluster/forming Machine.replaces").first(`return true`))
	// RecoveryReplacesNothing lets the old nodes stop the survivor of a forced recovery.
	RecoveryReplacesNothing = define("recovery-replaces-nothing", "C17", byForming,
		in("cluster/forming Machine.replaces").never(`strings.Contains(x.Replaces, id)`))
	// HaltedMajorityIgnored lets a restored node serve beside a majority that an older release has halted for it.
	HaltedMajorityIgnored = define("halted-majority-ignored", "C17", byForming,
		in("cluster/forming Machine.intrudes").never(`!m.replaces(a, idB)`))
	// UnrelatedRivalCounts halts a node for a cluster that only has most of its listed addresses.
	UnrelatedRivalCounts = define("unrelated-rival-counts", "C17", byForming,
		in("cluster/forming Machine.related").always(`surrounded`))
	// UnrelatedClaimCounts does the same for a cluster with another secret.
	UnrelatedClaimCounts = define("unrelated-claim-counts", "C17", byForming,
		in("cluster/forming Machine.compareClaims").always(`&& «surrounded»`))
	// ClaimsWeighedByAddresses halts the main site for a cluster with another secret that has already halted.
	ClaimsWeighedByAddresses = define("claims-weighed-by-addresses", "C17", byForming,
		in("cluster/forming Machine.Overheard").never(`m.winsTie(m.list.named(x.Name))`))
	// StandbysBreakNoTie lets a cluster on the standby site's addresses outrank a main site with as many voters.
	StandbysBreakNoTie = define("standbys-break-no-tie", "C17", byForming,
		in("cluster/forming compareNodes").always(`b.Nodes == 0`))
	// ServesBeforeClaimsAreKnown serves before a cluster with another secret has had time to ask.
	ServesBeforeClaimsAreKnown = define("serves-before-claims-are-known", "C17", byForming,
		in("cluster/forming Machine.compareClaims").never(`return faults, «undecided»`))
	// AskingNeverEnds keeps a node halted for a cluster with another secret that no longer lists it.
	AskingNeverEnds = define("asking-never-ends", "C17", byForming,
		in("cluster/forming Machine.countClaims").skip(`c.live = max(c.live-1, 0)`),
		in("cluster/forming Machine.countClaims").skip(`c.upholds = max(c.upholds-1, 0)`))
	// ListOfOneAdmits grows a cluster around a node that would create another if it lost its volume.
	ListOfOneAdmits = define("list-of-one-admits", "C17", byForming,
		in("cluster/forming List.mayGrow").always(`len(l) != 1`))
	// CallersWithDataIgnored creates a cluster although a node with data lists the creator.
	CallersWithDataIgnored = define("callers-with-data-ignored", "C17", byForming,
		in("cluster/forming Machine.awaitOutsiders").first(`return ""`))
	// VolumeNamesNotCompared reports nothing when a node runs on another member's volume.
	VolumeNamesNotCompared = define("volume-names-not-compared", "C17", byForming,
		in("cluster/forming View.volumeOf").always(`self.Name == name`))
)
