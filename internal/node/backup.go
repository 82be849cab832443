package node

import (
	"context"
	"io"
	"time"

	"github.com/oncemq/oncemq/internal/admin"
	"github.com/oncemq/oncemq/internal/cluster/backup"
	"github.com/oncemq/oncemq/internal/cluster/replica"
	"github.com/oncemq/oncemq/internal/storage/datadir"
)

// backups adapts the replica to admin.Backups.
type backups struct{ replica *replica.Replica }

// Backup implements admin.Backups.
func (b backups) Backup(ctx context.Context, stale bool) (admin.Backup, error) {
	c, err := b.replica.Backup(ctx, stale)
	if err != nil {
		return nil, err
	}
	return &pendingBackup{c, b.replica.ClusterTime(time.Now())}, nil
}

// pendingBackup is a checkpoint that has yet to be written as a backup.
type pendingBackup struct {
	checkpoint *datadir.Checkpoint
	made       time.Time
}

// WriteTo implements admin.Backup.
func (c *pendingBackup) WriteTo(ctx context.Context, w io.Writer, rate int64) error {
	return backup.Write(ctx, w, &c.checkpoint.Manifest, c.checkpoint, c.made, rate)
}

// Close implements admin.Backup.
func (c *pendingBackup) Close() error { return c.checkpoint.Remove() }
