package replica

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/oncemq/oncemq/internal/cluster/peer"
)

// bootstrapRetry is the pause between two rounds of asking the other nodes for their identities.
const bootstrapRetry = 30 * time.Millisecond

// bootstrap returns the identity with which this node takes part in the cluster. If the data directory already
// belongs to a cluster, bootstrap returns the identity that is stored there.
//
// Otherwise the node waits until every node on the peer list has answered, and forms a new cluster with them.
// Each data directory gets a random birth ID when it is created. The cluster ID is a hash of all these IDs, so
// every node computes the same one, whichever finishes first. A directory that was emptied later has a new
// birth ID, computes a different cluster ID, and is refused. That keeps it from voting under its old node ID
// (see [8.2] in internal/rules.md).
func (r *Replica) bootstrap(ctx context.Context) (peer.Identity, error) {
	identity := r.roster.identity()
	if identity.Cluster != [16]byte{} {
		return identity, r.roster.checkVoters()
	}
	if len(identity.Voters) == 0 {
		return identity, fmt.Errorf("%w: %s is empty and there is no list of nodes to bootstrap a cluster with",
			ErrEmptyDirectory, r.opts.Dir)
	}
	if restored := identity.Timeline > 0; restored {
		if err := r.roster.checkRestored(identity); err != nil {
			return identity, err
		}
	}
	births := map[uint64][16]byte{identity.Node: identity.Birth}
	exists := map[uint64][16]byte{}
	for len(births) < len(identity.Voters) {
		for _, id := range identity.Voters {
			if _, ok := births[id]; ok {
				continue
			}
			answer, err := r.peers.Ask(ctx, id)
			switch {
			case err == nil:
				births[id] = answer.Birth
				if answer.Cluster != [16]byte{} {
					exists[id] = answer.Cluster
				}
			case errors.Is(err, peer.ErrRefused):
				r.logger.Error("a peer refused to bootstrap a cluster with this node", "event", "cluster.peer", "peer",
					id, "error", err)
			}
		}
		if len(births) < len(identity.Voters) {
			select {
			case <-time.After(bootstrapRetry):
			case <-ctx.Done():
				return identity, ctx.Err()
			}
		}
	}
	identity.Cluster = clusterID(births, r.state.AppliedIndex(), r.fsm.Digest())
	for id, cluster := range exists {
		if cluster != identity.Cluster {
			return identity, fmt.Errorf(
				"%w: node %d belongs to cluster %x; %s would vote under the old identity of node %d: put the old directory back",
				ErrEmptyDirectory, id, cluster, r.opts.Dir, identity.Node)
		}
	}
	if err := r.roster.saveBootstrap(identity); err != nil {
		return identity, err
	}
	r.logger.Info("cluster bootstrapped", "event", "cluster.changed", "cluster", fmt.Sprintf("%x", identity.Cluster),
		"nodes", identity.Voters)
	r.peers.SetIdentity(identity)
	return identity, nil
}

// clusterID hashes the node IDs and their directories' birth IDs. If the state is not empty, it was restored
// from a backup. The hash then also covers its applied index and its digest (a running hash), so that
// nodes restored from different backups cannot form a cluster.
func clusterID(births map[uint64][16]byte, applied, digest uint64) (id [16]byte) {
	h := sha256.New()
	h.Write([]byte("oncemq cluster 1"))
	nodes := make([]uint64, 0, len(births))
	for n := range births {
		nodes = append(nodes, n)
	}
	slices.Sort(nodes)
	for _, n := range nodes {
		birth := births[n]
		h.Write(binary.BigEndian.AppendUint64(nil, n))
		h.Write(birth[:])
	}
	if applied > 0 {
		h.Write([]byte("restored"))
		h.Write(binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(nil, applied), digest))
	}
	copy(id[:], h.Sum(nil))
	return id
}

// knownMembers returns the members and their addresses at startup. It merges two sources, either of which may
// be the newer: the state, and the list saved in the data directory. A saved node counts if the state lists it
// too, or if its ID is higher than any that the state has assigned.
//
// A restore or forced recovery gives the directory a higher timeline number than the state has. Both sources
// then describe the old cluster, and only the directory's initial voters count.
func (r *Replica) knownMembers() peer.Members {
	m := peer.Members{Addresses: map[uint64]string{}}
	saved, err := r.dir.Members()
	if err != nil {
		r.logger.Warn("cannot read the members' addresses", "event", "cluster.members", "error", err)
	}
	var timeline uint16
	bootstrapped := false
	if r.corruption == nil {
		_, timeline, bootstrapped = r.fsm.Cluster()
	}
	oldTimeline := bootstrapped && timeline < r.dir.Identity().Timeline
	switch {
	case bootstrapped && !oldTimeline:
		m = (&membership{all: r.fsm.Members(), last: r.fsm.LastNode()}).peers()
	case oldTimeline || len(saved) == 0:
		for _, id := range r.roster.identity().Voters {
			m.Addresses[id] = ""
		}
	}
	if oldTimeline {
		return m
	}
	last := m.Last
	for id, address := range saved {
		if _, member := m.Addresses[id]; (member && address != "") || id > last {
			m.Addresses[id] = address
		}
		m.Last = max(m.Last, id)
	}
	return m
}
