package stored

import (
	"errors"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/storage"
	"github.com/oncemq/oncemq/internal/storage/datadir"
)

// Owner identifies the node and cluster that a data directory belongs to.
type Owner struct {
	// Node is 0 if the directory belongs to no node yet.
	Node command.NodeID
	// Cluster is zero until the node has bootstrapped or joined a cluster. Timeline is the cluster's timeline.
	Cluster  [16]byte
	Timeline uint16
}

// ReadOwner reads the identity file of a data directory without locking it. It can return storage.ErrCorrupt or
// storage.ErrVersion.
func ReadOwner(dir string) (Owner, error) {
	identity, _, err := datadir.LookupIdentity(nil, dir)
	return Owner{Node: command.NodeID(identity.Node), Cluster: identity.Cluster, Timeline: identity.Timeline}, err
}

// ReadOwnerForStart is ReadOwner for a node that is about to start. If the identity file is missing or corrupt,
// it takes the owner from the log. Opening the directory then rebuilds the file if there are other nodes to
// recover from, and fails otherwise.
func ReadOwnerForStart(dir string) (Owner, error) {
	owner, err := ReadOwner(dir)
	if !errors.Is(err, storage.ErrCorrupt) {
		return owner, err
	}
	identity, ok, logErr := datadir.IdentityFromLog(nil, dir)
	if logErr != nil || !ok {
		return owner, errors.Join(err, logErr)
	}
	return Owner{Node: command.NodeID(identity.Node), Cluster: identity.Cluster, Timeline: identity.Timeline}, nil
}
