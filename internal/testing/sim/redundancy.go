package sim

import (
	"slices"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state"
)

// awaitRedundancy checks that every member gets all committed entries onto its disk and applies them, without the help
// of new requests (K10).
func (w *simulation) awaitRedundancy() {
	if w.fatal != "" || len(w.workload.jobs) == 0 || len(w.violations) > 0 { // a scenario may leave a node behind
		return
	}
	c := w.cluster
	config := c.configs[len(c.configs)-1]
	goal := uint64(len(c.committed))
	lags := func(n *node) bool {
		if n.up && n.step.Status().Applied >= goal && n.durable.has(goal, c.committed[goal-1]) {
			return false
		}
		return config.Role(command.NodeID(n.id)) != state.RoleNone && c.mustCatchUp(n)
	}
	if slices.ContainsFunc(c.nodes, lags) {
		w.count("idle cluster catches up")
	}
	w.await("the idle cluster lacks its full redundancy", func() bool { return !slices.ContainsFunc(c.nodes, lags) })
}

// mustCatchUp excuses the nodes that never return, and those whose loss of data has checks of its own.
func (w *cluster) mustCatchUp(n *node) bool {
	return !n.gone && !n.removed && !w.staysDead(n) && n != w.lost && !n.lostData && !n.flipped
}
