package mutant

// Mutants of a standby site.
var (
	// StandbyVotes lets the leader make a standby a voter.
	StandbyVotes = define("standby-votes", "[8.8]", byStandby,
		in("cluster/replica memberView.voters").never(`m.Standby`))
	// FirstStandbyPromoted promotes the standby with the lowest ID, whatever its data.
	FirstStandbyPromoted = define("first-standby-promoted", "[8.7]", byStandby,
		in("cluster/replica MostAdvanced").before(`return cmp.Or(`, `return cmp.Compare(b.Node, a.Node)`))
	// SessionsOutliveTimeline answers for transactions that a promoted standby may have missed.
	SessionsOutliveTimeline = define("sessions-outlive-timeline", "C5", byStandby,
		in("broker/state membership.startTimeline").skip(`mb.sessions.retireSessions()`),
		in("broker/state sessionTable.statusOf").never(`id.Timeline() != ss.cluster.timeline`))
)
