package replica

import (
	"fmt"
	"log/slog"
	"maps"
	"slices"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/cluster/peer"
	"github.com/oncemq/oncemq/internal/storage"
	"github.com/oncemq/oncemq/internal/storage/datadir"
)

// roster knows the cluster's nodes from the data directory and the operator's options. It does not use the
// replicated state, so it also works before the cluster is bootstrapped and while the node recovers from
// corruption.
type roster struct {
	dir     *datadir.Dir
	path    string // the path of dir, for messages
	self    command.NodeID
	address string                    // this node's peer address
	peers   map[command.NodeID]string // Options.Peers
	logger  *slog.Logger

	saved *membership // the member list last written to dir; owned by the maintenance goroutine
}

// identity returns the identity that this node presents to its peers. Its voters are those that bootstrapped
// the cluster or, for a new directory, those in Options.Peers.
func (r *roster) identity() peer.Identity {
	s := r.dir.Identity()
	voters, err := r.dir.Voters()
	if empty := s.Cluster == [16]byte{} && s.Timeline == 0; err != nil || empty || len(voters) == 0 {
		voters = r.listed() // a missing or unreadable list is not an error here, because checkVoters reports it
	}
	return peer.Identity{Cluster: s.Cluster, Timeline: s.Timeline, Node: s.Node, Birth: r.dir.BirthID(), Voters: voters}
}

// listed returns the IDs in Options.Peers, ascending.
func (r *roster) listed() []uint64 {
	var ids []uint64
	for id := range r.peers {
		ids = append(ids, uint64(id))
	}
	slices.Sort(ids)
	return ids
}

// fixed returns the addresses of the other nodes in Options.Peers.
func (r *roster) fixed() map[uint64]string {
	addresses := map[uint64]string{}
	for id, address := range r.peers {
		if id != r.self {
			addresses[uint64(id)] = address
		}
	}
	return addresses
}

// others returns the IDs of all other nodes that the directory or the operator names, ascending.
func (r *roster) others() []uint64 {
	ids := r.listed()
	if voters, err := r.dir.Voters(); err == nil {
		ids = append(ids, voters...)
	}
	if saved, err := r.dir.Members(); err == nil {
		ids = slices.AppendSeq(ids, maps.Keys(saved))
	}
	slices.Sort(ids)
	return slices.DeleteFunc(slices.Compact(ids), func(id uint64) bool { return id == uint64(r.self) })
}

// saveMembers saves the members' addresses for the next start, if m has changed. A failure, most likely a full
// disk, is only logged. The addresses come from peers rather than from m. While old entries are replayed after
// a restart, m is out of date, and would overwrite newer addresses in the file.
func (r *roster) saveMembers(m *membership, peers *peer.Network) {
	if m == nil || m == r.saved {
		return
	}
	r.saved = m
	if err := r.dir.SetMembers(peers.Addresses()); err != nil {
		r.logger.Warn("cannot save the members' addresses", "event", "cluster.members", "error", err)
	}
}

// saveBootstrap records in the directory that it belongs to the new cluster. The identity file is written last,
// so a crash before that leaves the directory without a cluster.
func (r *roster) saveBootstrap(identity peer.Identity) error {
	if err := r.dir.SetVoters(identity.Voters); err != nil {
		return err
	}
	members := r.fixed()
	members[identity.Node] = r.address
	if err := r.dir.SetMembers(members); err != nil {
		return err
	}
	return r.dir.SetCluster(identity.Cluster, identity.Timeline)
}

// checkRestored verifies that the peer list names exactly the nodes that the backup was restored for, because
// they bootstrap the new cluster together.
func (r *roster) checkRestored(identity peer.Identity) error {
	if err := r.checkVoters(); err != nil {
		return err
	}
	if listed := r.listed(); !slices.Equal(listed, identity.Voters) {
		return fmt.Errorf(
			"%w: %s was restored for the nodes %v, the peer list names %v; give the same list, or restore for this one",
			storage.ErrForeign, r.path, identity.Voters, listed)
	}
	return nil
}

// checkVoters verifies that the peer list names the nodes that the cluster was bootstrapped with. A list of
// this node alone is always accepted, because the directory names the others.
func (r *roster) checkVoters() error {
	initial, err := r.dir.Voters()
	if err != nil {
		return err
	}
	if initial == nil {
		return fmt.Errorf("%w: %s names a cluster, but its list of nodes is missing; put the file VOTERS back",
			storage.ErrCorrupt, r.path)
	}
	if listed := r.listed(); len(listed) > 1 && !slices.Equal(initial, listed) {
		return fmt.Errorf(
			"%w: %s was bootstrapped with the nodes %v, the peer list names %v; give the same list, or none",
			storage.ErrForeign, r.path, initial, listed)
	}
	return nil
}
