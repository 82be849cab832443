package stored

import (
	"errors"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/storage"
	"github.com/oncemq/oncemq/internal/storage/datadir"
)

// Owner is whose a data directory is.
type Owner struct {
	// Node is 0 where the directory is nobody's yet.
	Node command.NodeID
	// Cluster is zero as long as the node has founded or joined none.
	Cluster [16]byte
	History uint16
}

// Whose reads whose a data directory is, without locking it. Errors: storage.ErrCorrupt, storage.ErrVersion.
func Whose(dir string) (Owner, error) {
	stamp, _, err := datadir.Whose(nil, dir)
	return Owner{Node: command.NodeID(stamp.Node), Cluster: stamp.Cluster, History: stamp.History}, err
}

// WhoseToStart is Whose for a node that is about to start. Of a directory whose stamp is gone or damaged it says whose
// the log is: Open makes the stamp anew from that, where there are others to recover from, and gives the error
// otherwise.
func WhoseToStart(dir string) (Owner, error) {
	owner, err := Whose(dir)
	if !errors.Is(err, storage.ErrCorrupt) {
		return owner, err
	}
	stamp, ok, logErr := datadir.WhoseLog(nil, dir)
	if logErr != nil || !ok {
		return owner, errors.Join(err, logErr)
	}
	return Owner{Node: command.NodeID(stamp.Node), Cluster: stamp.Cluster, History: stamp.History}, nil
}
