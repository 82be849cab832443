package mutant

// Mutants of a node whose disk is full.
var (
	// StuckNodeNotOffered leaves it to Raft to find out that a full node needs a checkpoint.
	StuckNodeNotOffered = define("stuck-node-gets-no-offer", "C21", bySim,
		in("cluster/replica leader.offerToStuckNodes").always(`stuckAt > l.progress.index`))
	// BlockedJobsPileUp queues a job for every heartbeat while a write waits for space.
	BlockedJobsPileUp = define("blocked-jobs-pile-up", "C19", bySim,
		in("cluster/replica appender.block").always(`!merges`))
	// HandOverToFullNode lets a leader prefer a full successor to a slow one.
	HandOverToFullNode = define("hand-over-to-a-full-node", "C21", bySim,
		in("cluster/replica leader.transfer").always(`l.capacity.of(l.now, id).stuckAt == 0`),
		in("cluster/replica leader.handicapOf").never(`l.capacity.of(l.now, id).disk == command.CapacityFull`))
	// LeaderCommandsPileUp queues every repeat of a leader's own command while it cannot commit.
	LeaderCommandsPileUp = define("leader-commands-pile-up", "C19", bySim,
		in("cluster/replica leader.proposeSystem").never(`slices.ContainsFunc(l.packer.system, same)`))
)
