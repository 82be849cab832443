package replica

import (
	"context"
	"errors"

	"github.com/oncemq/oncemq/internal/broker/state"
	"github.com/oncemq/oncemq/internal/storage"
	"github.com/oncemq/oncemq/internal/storage/datadir"
)

// backupTries is the number of attempts that Backup makes. An attempt fails if the log is truncated past the
// checkpoint's last entry just before that entry's term is looked up.
const backupTries = 3

// Backup creates a checkpoint, a copy of the stored state, for a backup. The checkpoint contains everything
// that any node acknowledged before the call. With stale set, Backup needs no majority, but the checkpoint
// contains only what this replica has applied. Its manifest has no file checksums.
//
// The caller must remove the checkpoint. Until then, its hard links keep files on disk that the state has
// deleted.
//
// Backup fails with ErrNoQuorum, ErrClosed or ErrSafetyOff, or because the node is recovering, before it has
// written anything. Only a disk error can harm the node itself.
func (r *Replica) Backup(ctx context.Context, stale bool) (c *datadir.Checkpoint, err error) {
	if r.opts.SafetyOff {
		return nil, ErrSafetyOff
	}
	if !stale {
		if err := r.Read(ctx, func(*state.View) {}); err != nil {
			return nil, err
		}
	}
	r.inUse.RLock()
	defer r.inUse.RUnlock()
	if r.corruption != nil {
		return nil, r.Ready()
	}
	if r.closed {
		return nil, ErrClosed
	}
	for range backupTries {
		if c, err = r.dir.MakeBackup(r.files, r.describe); !errors.Is(err, storage.ErrCut) {
			break
		}
	}
	return c, err
}
