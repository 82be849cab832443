package replica

import (
	"cmp"

	"go.etcd.io/raft/v3"

	"github.com/oncemq/oncemq/internal/broker/command"
)

// follow sets the view's role, leader, term and commit index to Raft's. Nothing else assigns them.
//
// It reads Raft's state, and not the changes that a Ready reports. Several changes can lie between two calls, and may
// cancel each other: a follower that was paused can find the same leader in a later term.
func (c *consensus) follow() {
	status := c.node.BasicStatus()
	c.commit = status.GetCommit()
	c.lag.known = max(c.lag.known, c.commit)
	if status.RaftState != c.role || status.Lead != c.lead || status.GetTerm() != c.term {
		c.roleChanged(status.RaftState, status.Lead, status.GetTerm())
	}
}

// roleChanged handles a change of this node's role, of the leader or of the term.
func (c *consensus) roleChanged(role raft.StateType, lead, term uint64) {
	c.logRole(role, lead, term)
	if c.leader != nil {
		c.deposed()
	}
	if term != c.term {
		c.termBegan = c.now
	}
	if lead != c.lead {
		c.learner.leadChangedAt = c.now
	}
	c.role = role
	c.lead = lead
	c.term = term
	if c.isLeader() {
		c.elected()
	}
	c.lastLead = cmp.Or(lead, c.lastLead)
	c.rerun = true
	c.notices.reset(c.now)
	c.epoch.requestAt = 0
	c.digests.at = c.now
}

func (c *consensus) logRole(role raft.StateType, lead, term uint64) {
	if lead != 0 && lead != c.lastLead {
		c.logger.Info("there is a new leader", "event", "raft.leader", "leader", lead)
	}
	c.logger.Info("raft role changed", "event", "raft.role", "role", role.String(), "leader", lead, "term", term)
}

// elected creates the leader's state at the start of its term.
func (c *consensus) elected() {
	c.leader = newLeader(&c.raftView, &c.clock, &c.liveness, &c.pacing)
	c.leader.predecessor = c.lastLead
	if !c.progress.bootstrapped {
		// ClusterInit must be the first command of a cluster, and the first after each restore. An earlier
		// leader may already have proposed it, but repeating it is harmless.
		clusterInit := &command.ClusterInit{
			Cluster: c.identity.Cluster, Timeline: c.identity.Timeline, Level: cmp.Or(c.firstLevel, command.Level),
			Version: c.version,
		}
		for _, v := range c.identity.Voters {
			clusterInit.Voters = append(clusterInit.Voters, command.NodeID(v))
		}
		c.leader.proposeSystem(clusterInit)
	}
}

// deposed drops the leader's state at the end of its term.
func (c *consensus) deposed() {
	c.formerFloor = c.leader.early.barrierFloor()
	c.leader = nil
	if !c.safety {
		// A job without entries drops those that wait to be applied before their commit.
		c.out.applies = append(c.out.applies, applyJob{kind: jobEarly})
	}
}
