package datadir

import (
	"fmt"
	"io"

	"github.com/oncemq/oncemq/internal/storage"
	"github.com/oncemq/oncemq/internal/storage/fsys"
)

// JoinInfo is the initial contents of the directory of a node that has joined a cluster.
type JoinInfo struct {
	// Node is the new node's Raft ID.
	Node uint64
	// Cluster is the cluster's ID, and Timeline its number of restores and forced recoveries.
	Cluster  [16]byte
	Timeline uint16
	// Voters are the nodes that bootstrapped the cluster, in ascending order.
	Voters []uint64
	// Members are the peer addresses of the current members, including the new node.
	Members map[uint64]string
}

// LookupIdentity is like ReadIdentity, but returns false and no error if the directory is empty. The errors are
// ErrCorrupt, ErrVersion and ErrUnfinished. If files is nil, it uses the operating system's file system.
func LookupIdentity(files fsys.FS, dir string) (Identity, bool, error) {
	if files == nil {
		files = fsys.Default
	}
	empty, err := Empty(files, dir)
	if err != nil || empty {
		return Identity{}, false, err
	}
	id, _, err := readIdentityFile(files, files.PathJoin(dir, identityName))
	return id, err == nil, err
}

// PendingJoin is the locked directory of a node that is joining a cluster. It may not have an identity file
// yet. It is not safe for concurrent use.
type PendingJoin struct {
	dir  *Dir
	lock io.Closer
}

// BeginJoin creates dir if necessary and locks it, or returns ErrLocked. If files is nil, it uses the operating
// system's file system.
func BeginJoin(files fsys.FS, dir string) (*PendingJoin, error) {
	p := &PendingJoin{dir: &Dir{fs: files, path: dir, random: random64}}
	if files == nil {
		p.dir.fs = fsys.Default
	}
	if err := fsys.MakeDirs(p.dir.fs, dir); err != nil {
		return nil, fmt.Errorf("creating the data directory %s: %w", dir, err)
	}
	lock, err := p.dir.fs.Lock(p.dir.Path(lockName))
	if err != nil {
		return nil, lockError(dir, err)
	}
	p.lock = lock
	return p, nil
}

// Finish writes the files that make the directory that of a cluster member with an empty log. It writes the
// identity file last, so after a crash the caller can simply call Finish again. If an identity file exists
// already, Finish writes nothing, and returns ErrForeign unless that file matches j.
func (p *PendingJoin) Finish(j JoinInfo) error {
	d := p.dir
	if old, ok, err := LookupIdentity(d.fs, d.path); err != nil || ok {
		if err == nil && (old.Node != j.Node || old.Cluster != j.Cluster || old.Timeline != j.Timeline) {
			err = fmt.Errorf("%w: %s belongs to node %d of cluster %x; a node joins with an empty directory", storage.ErrForeign,
				d.path, old.Node, old.Cluster)
		}
		return err
	}
	if err := d.SetVoters(j.Voters); err != nil {
		return err
	}
	if err := d.SetMembers(j.Members); err != nil {
		return err
	}
	return writeIdentityFile(d.fs, d.path, Identity{Node: j.Node, Cluster: j.Cluster, Timeline: j.Timeline}, d.random())
}

// Close releases the lock.
func (p *PendingJoin) Close() error { return p.lock.Close() }
