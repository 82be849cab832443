package replica

import (
	"github.com/oncemq/oncemq/internal/broker/state"
	"github.com/oncemq/oncemq/internal/cluster/peer"
	"github.com/oncemq/oncemq/internal/storage/datadir"
)

// Joined is what the directory of a node begins with that has joined a cluster.
type Joined = datadir.Joined

// Prepare locks the directory of a node that joins; see datadir.Prepare.
func Prepare(dir string) (*datadir.Preparation, error) { return datadir.Prepare(nil, dir) }

// Stamp is what the directory says of the node; Voters are those that the cluster was founded with.
func (r *Replica) Stamp() (peer.Stamp, error) {
	s := r.dir.Stamp()
	voters, err := r.dir.Voters()
	return peer.Stamp{Cluster: s.Cluster, History: s.History, Node: s.Node, Birth: r.dir.Birth(), Voters: voters}, err
}

// Members are the members as of what is applied here, by id; none before that is known. The slice is never changed.
func (r *Replica) Members() []state.MemberInfo {
	if m := r.members.Load(); m != nil {
		return m.all
	}
	return nil
}
