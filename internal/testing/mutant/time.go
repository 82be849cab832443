package mutant

// Mutants of the cluster's time.
var (
	// OwnClockFirst lets a new leader stamp its own clock until it has heard those of a majority.
	OwnClockFirst = define("own-clock-before-a-majority", "C22", bySim,
		in("cluster/replica logClock.elected").after(`l.uptimeAt, l.stepped = now, false`,
			`l.peers.forget()`,
			`l.known = false`),
		in("cluster/replica logClock.peek").before(`if !l.known`,
			`if !l.known { h.Wall = max(h.Wall, v.wall); return h, true }`))
	// SlowClockLeads lets a leader whose clock is behind stamp that clock, so that the cluster's time stands still.
	SlowClockLeads = define("slow-clock-stops-time", "C22", bySim,
		in("cluster/replica logClock.estimate").before(`if disagree(own, at)`, `return min(own, at)`))
	// GuessedTimeCounts measures durations in a time that no majority has confirmed.
	GuessedTimeCounts = define("unconfirmed-time-counts", "C22", bySim,
		in("cluster/replica logClock.nextHeader").never(`h.Unconfirmed && marks`))
	// OnlyLeaderJudgesClock keeps a follower from reporting its wrong clock.
	OnlyLeaderJudgesClock = define("only-the-leader-judges-its-clock", "C22", bySim,
		in("cluster/replica clockJudge.timer").or(`v.now < j.at`, `!v.isLeader()`))
	// SweepShortensBackOff counts a back-off from a change of policy that came before the failure.
	SweepShortensBackOff = define("sweep-shortens-a-later-back-off", "C22", bySim,
		in("broker/state backlog.shortenBackoff").never(`bl.cluster.has(command.SweepKeepsLaterBackOffs)`))
)
