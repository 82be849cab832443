package backup

import (
	"errors"
	"fmt"
	"io"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/cluster/stored"
	"github.com/oncemq/oncemq/internal/storage"
	"github.com/oncemq/oncemq/internal/storage/datadir"
	"github.com/oncemq/oncemq/internal/storage/fsys"
)

// RestoreOptions describes the data directory that Restore creates.
type RestoreOptions struct {
	// Dir is the data directory. It must be empty, missing, or left by an interrupted restore.
	Dir string
	// FS defaults to the operating system's file system.
	FS fsys.FS
	// Node is the ID of the directory's node. Voters are the IDs of all nodes of the new cluster, ascending.
	Node   uint64
	Voters []uint64
}

// Restore creates a node's data directory from the backup in r. Nodes that are restored from the same backup
// with the same Voters form a cluster with a new ID and a new timeline. All of them must be running for its
// first start.
//
// No node starts from an interrupted restore, and the next Restore begins again. Restore returns ErrCorrupt,
// ErrVersion, an error of datadir.BeginRestore, or an I/O error.
func Restore(r io.Reader, opts RestoreOptions) (Info, error) {
	t := &restorer{opts: opts}
	info, err := read(r, t)
	if t.dir == nil {
		return info, err
	}
	if err == nil {
		err = t.dir.Finish(stored.CheckState)
	}
	if errors.Is(err, command.ErrNewer) {
		err = fmt.Errorf("%w: %w", ErrVersion, err)
	} else if errors.Is(err, storage.ErrFetched) {
		err = fmt.Errorf("%w: %w", ErrCorrupt, err)
	}
	return info, errors.Join(err, t.dir.Close())
}

// restorer is the target of a restore.
type restorer struct {
	opts RestoreOptions
	dir  *datadir.Restore // nil until begin has succeeded
}

func (t *restorer) begin(info *Info) (err error) {
	t.dir, err = datadir.BeginRestore(datadir.RestoreOptions{
		Dir: t.opts.Dir, FS: t.opts.FS, Node: t.opts.Node, Voters: t.opts.Voters, Group: stored.Group,
	}, info.Manifest)
	return err
}

// Write implements target.
func (t *restorer) Write(b []byte) error { return t.dir.Write(b) }

// Done implements target.
func (t *restorer) Done(sum uint64) error { return t.dir.Done(sum) }
