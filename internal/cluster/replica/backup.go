package replica

import (
	"context"
	"errors"

	"github.com/oncemq/oncemq/internal/broker/state"
	"github.com/oncemq/oncemq/internal/storage"
	"github.com/oncemq/oncemq/internal/storage/datadir"
)

// backupTries is how often a backup is begun: the log may be cut past the entry that it goes up to, in the moment before its
// term is looked up.
const backupTries = 3

// Backup makes a checkpoint of the state for a backup: all that was acknowledged anywhere before the call is in it, unless stale is
// set, which needs no majority. Its manifest has no checksums of files. The caller removes it. It lies in the data directory as
// hard links, so what it holds and the state doesn't any more takes room until then.
//
// Errors: ErrNoQuorum, ErrClosed, ErrSafetyOff; others leave the node as it is, but for those of the disk.
func (r *Replica) Backup(ctx context.Context, stale bool) (c *datadir.Checkpoint, err error) {
	if r.opts.SafetyOff {
		return nil, ErrSafetyOff
	}
	if !stale {
		if err := r.Read(ctx, func(*state.Machine) {}); err != nil {
			return nil, err
		}
	}
	r.inUse.RLock()
	defer r.inUse.RUnlock()
	if r.damage != nil {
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
