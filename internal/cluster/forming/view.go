package forming

import (
	"errors"
	"fmt"
	"slices"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state"
	"github.com/oncemq/oncemq/internal/cluster/replica"
)

// Replica is a node's running replica. None of its methods blocks.
type Replica interface {
	Status() replica.Status
	Members() []state.MemberInfo
	Level() uint32
	Ready() error
}

// View is what a node has just observed about itself. The zero View is that of an empty node.
type View struct {
	// Swapped is set if the data directory no longer has the contents that the node started with.
	Swapped bool
	// Members are the cluster's members, as far as this node has applied the log.
	Members []state.MemberInfo

	status replica.Status
	level  uint32
	live   bool
}

// Observe returns the current view of a replica.
func Observe(r Replica) View {
	live := r.Ready() == nil // first, so that the rest is no older than the node's epoch
	return View{Members: r.Members(), status: r.Status(), level: r.Level(), live: live}
}

// votes reports whether this node is a voter, and the change that made it one is complete.
func (v *View) votes() bool {
	c := &v.status.Configuration
	return slices.Contains(c.Outgoing, v.status.Node) || (!c.Joint() && slices.Contains(c.Voters, v.status.Node))
}

// misplaced reports whether the node's list describes another cluster than its own, as in a drill with a copy of the
// real list. The listed cluster would have admitted this node with its site, which a promotion does not change. The
// node needs no word from the main site for this, which it might be unable to verify.
func (v *View) misplaced(own Status, list List) bool {
	if list.named(own.Name).Site == "" || v.member(v.status.Node).Site != command.MainSite {
		return false
	}
	atMainSite := 0
	for _, x := range v.Members {
		listed := func(item Item) bool {
			return item.Site == "" && (item.Name == x.Name || item.Peer == x.Addresses.Peer)
		}
		if slices.ContainsFunc(list, listed) {
			return false
		}
		if x.Site == command.MainSite {
			atMainSite++
		}
	}
	if _, timeline := own.splitCluster(); timeline > 0 {
		return atMainSite > 1 // a restore after a disaster may begin on any one node, which the standbys then join
	}
	return len(v.Members) > 1
}

func (v *View) connected(id command.NodeID) bool {
	return slices.ContainsFunc(v.status.Peers, func(p replica.PeerStatus) bool { return p.Node == id && p.Connected })
}

func (v *View) member(id command.NodeID) state.MemberInfo {
	for i := range v.Members {
		if v.Members[i].ID == id {
			return v.Members[i]
		}
	}
	return state.MemberInfo{}
}

var errNoVote = errors.New("this node does not vote yet, so the cluster cannot spare another one")

// AwaitsVote returns an error while the cluster needs a vote that this node does not have yet. Such a node must not
// report that it is ready, because the operator would then take the next machine away. It returns nil on a standby, and
// on a learner that the cluster has no vote for. list may be empty.
func (v *View) AwaitsVote(list List) error {
	c, self := &v.status.Configuration, v.member(v.status.Node)
	if v.votes() || self.Standby {
		return nil
	}
	stays := func(x state.MemberInfo) bool { return x.ID != 0 && !x.Leaving && !x.Standby }
	if c.Joint() || slices.ContainsFunc(c.Voters, func(id command.NodeID) bool { return !stays(v.member(id)) }) {
		return errNoVote
	}
	present := 0
	for _, x := range v.Members {
		if stays(x) && (x.ID == self.ID || v.connected(x.ID) || slices.Contains(c.Voters, x.ID)) {
			present++
		}
	}
	if len(c.Voters) < state.VotersAmong(present, state.MaxVoters(v.level)) {
		return errNoVote
	}
	own := list.named(self.Name)
	if len(c.Voters) == 1 && slices.ContainsFunc(list, func(x Item) bool { return x != own && x.Site == own.Site }) {
		return fmt.Errorf("%w; it gets its vote together with a third member", errNoVote)
	}
	return nil
}
