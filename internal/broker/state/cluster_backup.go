package state

import (
	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state/keys"
	"github.com/oncemq/oncemq/internal/varint"
)

// lastBackup is the newest backup that is known to be stored and verified.
type lastBackup struct {
	recorded bool
	timeline uint16
	created  int64 // steady time, so that setting the clock does not change the age
	dirty    bool
}

// maxBackupLead is how many ms a backup's time may be ahead of the log's, because the nodes' clocks differ a little.
const maxBackupLead = 60_000

// hasBackup ignores a backup of an earlier timeline, which may have been lost with the machines that made it.
func (cl *clusterState) hasBackup() bool {
	return cl.backup.recorded && cl.backup.timeline == cl.timeline
}

// BackupAge returns the age in ms of the newest recorded backup of this timeline, or false if there is none. now is the
// cluster's wall-clock time in ms.
func (v *View) BackupAge(now int64) (age int64, ok bool) {
	if !v.cluster.hasBackup() {
		return 0, false
	}
	wall := &v.cluster.wall
	return max(now, wall.now) - wall.fromSteady(v.cluster.backup.created), true
}

func (cl *clusterState) checkBackupRecord(c *command.BackupRecord, _ *plan) *command.Refusal {
	if c.Cluster != cl.id || c.Timeline != uint64(cl.timeline) {
		return refusal(command.CondPrecondition,
			"the backup is of another cluster, or from before a restore, forced recovery or promotion")
	}
	if c.Created <= 0 || c.Created > cl.wall.now+maxBackupLead {
		return refusal(command.CondPrecondition, "the backup's time is missing, or ahead of the cluster's; check the clocks")
	}
	return nil
}

func (cl *clusterState) changeBackupRecord(c *command.BackupRecord, _ *plan) command.Effect {
	created := cl.wall.steady() - max(0, cl.wall.now-c.Created)
	if !cl.hasBackup() || created > cl.backup.created {
		cl.backup = lastBackup{recorded: true, timeline: cl.timeline, created: created, dirty: true}
	}
	return command.Effect{}
}

func (cl *clusterState) flushBackup() {
	if !cl.backup.dirty {
		return
	}
	cl.backup.dirty = false
	cl.writer.valueBuf = putInt(putUint(cl.writer.valueBuf[:0], uint64(cl.backup.timeline)), cl.backup.created)
	cl.writer.put(cl.writer.key(keys.Backup), cl.writer.valueBuf)
}

func (m *loader) lastBackup(v *varint.Reader) {
	m.cluster.backup = lastBackup{recorded: true, timeline: uint16(v.Uint()), created: v.Int()}
}
