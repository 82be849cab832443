package mutant

// Mutants of progress and order in the replica.
var (
	// NewTermNotNoticed resends records only for another leader, or while the log is idle.
	NewTermNotNoticed = define("new-term-not-noticed", "C21", bySim,
		in("cluster/replica sender.stuck").never(`now-s.since > overtakenAfter`),
		in("cluster/replica sender.sendRecords").never(`s.term != v.term`))
	// BusyLogHidesLostRecord resends a lost record only while the log is idle.
	BusyLogHidesLostRecord = define("busy-log-hides-lost-record", "C21", bySim,
		in("cluster/replica sender.stuck").never(`now-s.since > overtakenAfter`))
	// LeaderStaysForgotten forgets the leader after a refused dial, until Raft reports a change.
	LeaderStaysForgotten = define("leader-stays-forgotten", "C21", bySim,
		in("cluster/replica consensus.onRefusedDial").after(`c.failover.hurryUntil = c.now + c.limits.Tick`,
			`c.lead = 0`),
		in("cluster/replica consensus.ready").replace(`c.follow()`,
			`s := c.node.BasicStatus()`,
			`if rd.SoftState == nil { s.Lead = c.lead }`,
			`c.commit, c.lag.known = s.GetCommit(), max(c.lag.known, s.GetCommit())`,
			`changed := s.RaftState != c.role || s.Lead != c.lead || s.GetTerm() != c.term`,
			`if changed { c.roleChanged(s.RaftState, s.Lead, s.GetTerm()) }`))
	// ChangeSoughtInOneRead looks for a committed change of voters in the first mebibyte of entries only.
	ChangeSoughtInOneRead = define("change-sought-in-one-read", "C21", bySim,
		in("cluster/replica hasChange").before(`first += uint64(len(entries))`, `break`))
	// OpenOvertakesClosed lets a new connection wait for an estimate of a closed one's large sends.
	OpenOvertakesClosed = define("open-overtakes-closed", "C11", bySim,
		in("cluster/replica scheduler.add").replace(`s.closing = append(s.closing, closingItem{closed: f})`,
			`s.turns.Expect(f.waitingBytes + 2*s.largeBytes + partBytes)`))
)
