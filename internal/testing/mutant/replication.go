package mutant

// Mutants of replication.
var (
	// VoteNotStored does not write the term and the vote to the log.
	VoteNotStored = define("vote-not-stored", "raft", bySim,
		in("cluster/replica appendJob.addTo").never(`m.Term != nil`))
	// MemoryCut cuts log entries that the state has applied but not flushed.
	MemoryCut = define("log-cut-by-the-memory-index", "[6.2]", bySim,
		in("cluster/replica steps.truncateLog").before(`cut, flushAt :=`, `durable = applied`))
	// EarlyApply makes the leader apply uncommitted entries.
	EarlyApply = define("applied-before-the-quorum", "raft", bySim,
		in("cluster/replica consensus.trackEntries").always(`!c.safety`),
		in("cluster/replica consensus.deposed").always(`!c.safety`))
	// NoRewind does not resend the records that a broken stream lost.
	NoRewind = define("records-not-sent-again", "[1.1]", bySim,
		in("cluster/replica proposalQueue.rewind").never(`len(q.pending) > 0`))
	// LocalBarrier answers a read from a state that may be stale.
	LocalBarrier = define("barrier-without-a-majority", "C16", bySim,
		in("cluster/replica barriers.timer").before(`if !termIsStuck(l)`,
			`b.answered(v, l, b.seq, v.commit)`,
			`return`))
	// AlwaysLease lets a node that is cut off keep delivering messages.
	AlwaysLease = define("lease-without-end", "[3.8]", bySim,
		in("cluster/replica steps.LeaseUntil").first(`return s.began.Add(1000 * time.Hour)`))
	// OldQuorum makes a leader count the quorum by the previous configuration.
	OldQuorum = define("old-quorum", "[8.8]", bySim|byMembers,
		in("cluster/replica consensus.reconfigure").before(`config := configurationOf(`,
			`if c.isLeader() { c.setConfig(x.result); continue }`))
	// ChangeNotStored reverts to the previous configuration at a restart.
	ChangeNotStored = define("configuration-not-stored", "[8.8]", bySim|byMembers,
		in("broker/state membership.flushMembers").and(`if «d.configuration» {`, `mb.entry.index < 10`))
	// RequesterCounts counts a recovering node towards the majority that confirms its own checkpoint.
	RequesterCounts = define("asker-counts", "C14", bySim,
		in("cluster/replica confirmRequests.confirm").never(`!a.heard`))
	// LowCheckpoint confirms a checkpoint that ends before the leader's log did.
	LowCheckpoint = define("checkpoint-too-low", "C14", bySim,
		in("cluster/replica confirmRequests.confirm").before(`return v.term, a.last`, `return v.term, 1`))
	// OneWayIsAlive treats a node that can send but not receive as alive.
	OneWayIsAlive = define("one-way-node-keeps-its-epoch", "[3.8]", bySim,
		in("cluster/replica liveness.received").always(`t == pb.MsgAppResp`))
	// GivenUpEpochStays keeps messages reserved for the clients that a lagging node has closed.
	GivenUpEpochStays = define("given-up-epoch-stays", "[3.5]", bySim,
		in("cluster/replica ownEpoch.resign").always(`now < e.resignAt`))
	// StalledLeaderStays keeps a leader that cannot commit from handing over.
	StalledLeaderStays = define("stalled-leader-stays", "[3.5]", bySim,
		in("cluster/replica stallWatch.check").never(`l.term == w.guessTerm || l.now >= w.guessAgain`))
	// EarlyCommitOfLearner takes the leader and a learner for a majority.
	EarlyCommitOfLearner = define("early-commit-with-a-learner", "C14", bySim,
		in("cluster/replica earlyCommit.sendNotices").never(`!l.isVoter(id)`))
	// EarlyCommitOfFive takes the leader and one follower for a majority of five voters.
	EarlyCommitOfFive = define("early-commit-of-five-voters", "C14", bySim,
		in("cluster/replica earlyCommit.sendNotices").never(`needsWitness(l.raftView)`))
	// EarlyCommitInChange takes the leader and one follower for a majority while the voters change.
	EarlyCommitInChange = define("early-commit-during-a-change", "[8.8]", bySim,
		in("cluster/replica earlyCommit.allowed").always(`!l.config.Joint() && l.progress.index >= e.lastChange`))
	// EarlyCommitOfOldTerm lets a follower commit an earlier leader's entry because two disks have it.
	EarlyCommitOfOldTerm = define("early-commit-of-an-old-term", "raft", byScenario,
		in("cluster/replica earlyCommit.allowed").always(`l.termStart != 0 && l.progress.index >= l.termStart`),
		in("cluster/replica earlyCommit.sendNotices").before(`if synced <= l.commit`,
			`if l.termStart > 0 { synced = max(synced, l.termStart-1) }`))
	// WitnessBeforeSync tells other followers about entries that are not on disk yet.
	WitnessBeforeSync = define("witness-before-its-sync", "C14", byScenario,
		in("cluster/replica consensus.queueAppend").before(`before := c.vote`,
			`c.witness.report(&c.raftView, lastAck(m.Responses))`))
	// WitnessOfOldTerm counts what another follower has synced of an earlier leader's log.
	WitnessOfOldTerm = define("witness-of-an-old-term", "raft", byScenario,
		in("cluster/replica witnesses.committed").always(`p.term == v.term`))
	// WitnessWithoutLeader assumes that the leader has synced whatever it has sent.
	WitnessWithoutLeader = define("witness-without-the-leader", "C14", byScenario,
		in("cluster/replica witnesses.committed").before(`return min(w.notice.index, witnessed, v.lastIndex)`,
			`return min(witnessed, v.lastIndex)`))
	// BarrierBeforeEarlyCommit answers a read barrier without the entries that only a follower knows as committed.
	BarrierBeforeEarlyCommit = define("barrier-misses-an-early-commit", "C16", byScenario,
		in("cluster/replica earlyCommit.barrierFloor").first(`return 0`))
	// NoHeadroom lets compactions, moved values and the log use the space that flushes need.
	NoHeadroom = define("no-headroom-on-disk", "[8.5]", bySmallDisk,
		in("cluster/diskspace NewPlan").before(`return p`,
			`p.Reserve = cmp.Or(reserve, disk/50)`,
			`p.Headroom, p.Table = 3*p.Reserve, 0`),
		in("cluster/diskspace Plan.logFloor").first(`return 0`),
		in("storage/kv open").never(`opts.Space != nil`))
)
