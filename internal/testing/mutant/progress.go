package mutant

// Mutants of progress and order in the replica.
var (
	// NewTermNotNoticed resends records only for another leader, or while the log is idle.
	NewTermNotNoticed = define("new-term-not-noticed", "C21", bySim)
	// BusyLogHidesLostRecord resends a lost record only while the log is idle.
	BusyLogHidesLostRecord = define("busy-log-hides-lost-record", "C21", bySim)
	// LeaderStaysForgotten forgets the leader after a refused dial, until Raft reports a change.
	LeaderStaysForgotten = define("leader-stays-forgotten", "C21", bySim)
	// ChangeSoughtInOneRead looks for a committed change of voters in the first mebibyte of entries only.
	ChangeSoughtInOneRead = define("change-sought-in-one-read", "C21", bySim)
	// OpenOvertakesClosed lets a new connection wait for an estimate of a closed one's large sends.
	OpenOvertakesClosed = define("open-overtakes-closed", "C11", bySim)
)
