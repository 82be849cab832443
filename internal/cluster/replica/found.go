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

// askPause is the pause between two rounds of the bootstrap question.
const askPause = 30 * time.Millisecond

// found returns the stamp that this node takes part with [8.2]. A directory that knows its
// cluster is used as it is. An empty one founds a cluster with all others of the list, if
// every one of them answers: the cluster's id is a hash over the births of all their
// directories, so all compute the same, whoever is first, and a directory that was emptied
// since (another birth) doesn't fit.
func (r *Replica) found(ctx context.Context) (peer.Stamp, error) {
	stamp := r.roster.stamp()
	if stamp.Cluster != [16]byte{} {
		return stamp, r.roster.checkVoters()
	}
	if len(stamp.Voters) == 0 {
		return stamp, fmt.Errorf("%w: %s is empty and there is no list of nodes to bootstrap a cluster with",
			ErrEmptyDirectory, r.opts.Dir)
	}
	if restored := stamp.History > 0; restored {
		if err := r.roster.checkRestored(stamp); err != nil {
			return stamp, err
		}
	}
	births := map[uint64][16]byte{stamp.Node: stamp.Birth}
	exists := map[uint64][16]byte{}
	for len(births) < len(stamp.Voters) {
		for _, id := range stamp.Voters {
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
		if len(births) < len(stamp.Voters) {
			select {
			case <-time.After(askPause):
			case <-ctx.Done():
				return stamp, ctx.Err()
			}
		}
	}
	stamp.Cluster = clusterID(births, r.state.AppliedIndex(), r.decides.Digest())
	for id, cluster := range exists {
		if cluster != stamp.Cluster {
			return stamp, fmt.Errorf(
				"%w: node %d belongs to cluster %x; %s would vote under the old identity of node %d: put the old directory back",
				ErrEmptyDirectory, id, cluster, r.opts.Dir, stamp.Node)
		}
	}
	if err := r.roster.noteFounding(stamp); err != nil {
		return stamp, err
	}
	r.logger.Info("cluster bootstrapped", "event", "cluster.changed", "cluster", fmt.Sprintf("%x", stamp.Cluster),
		"nodes", stamp.Voters)
	r.peers.SetStamp(stamp)
	return stamp, nil
}

// clusterID is a hash over the nodes and their directories' births, and over the state that a backup has brought: nodes
// that were made from different ones find no cluster together.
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

// known is who the members are and where, as far as the files say: what was written down for the start, and the state,
// which may be older or newer. Those of another history than the directory's are nobody's.
func (r *Replica) known() peer.Members {
	m := peer.Members{Addresses: map[uint64]string{}}
	noted, err := r.dir.Members()
	if err != nil {
		r.logger.Warn("cannot read the members' addresses", "event", "cluster.members", "error", err)
	}
	var history uint16
	founded := false
	if r.damage == nil {
		_, history, founded = r.decides.Cluster()
	}
	former := founded && history < r.dir.Stamp().History
	switch {
	case founded && !former:
		m = (&membership{all: r.decides.Members(), last: r.decides.LastNode()}).peers()
	case former || len(noted) == 0:
		for _, id := range r.roster.stamp().Voters {
			m.Addresses[id] = ""
		}
	}
	if former {
		return m
	}
	last := m.Last
	for id, address := range noted {
		if _, member := m.Addresses[id]; member && address != "" || id > last {
			m.Addresses[id] = address
		}
		m.Last = max(m.Last, id)
	}
	return m
}
