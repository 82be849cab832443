package mutant

// Mutants of a node whose disk is full.
var (
	// StuckNodeNotOffered leaves it to Raft to find out that a full node needs a checkpoint.
	StuckNodeNotOffered = define("stuck-node-gets-no-offer", "C21", bySim)
	// BlockedJobsPileUp queues a job for every heartbeat while a write waits for space.
	BlockedJobsPileUp = define("blocked-jobs-pile-up", "C19", bySim)
	// HandOverToFullNode lets a leader prefer a full successor to a slow one.
	HandOverToFullNode = define("hand-over-to-a-full-node", "C21", bySim)
	// LeaderCommandsPileUp queues every repeat of a leader's own command while it cannot commit.
	LeaderCommandsPileUp = define("leader-commands-pile-up", "C19", bySim)
)
