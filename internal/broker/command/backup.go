package command

// BackupRecord records that a backup of this cluster has been stored and verified. It changes nothing if a newer one
// is on record. EffectCluster answers it.
type BackupRecord struct {
	Request uint64
	// Cluster and Timeline are those in the backup. The command is refused unless they are the current ones.
	Cluster  [16]byte
	Timeline uint64
	// Created is the cluster's wall-clock time when the backup began, in ms since 1970.
	Created int64
}

// KindBackupRecord is the kind of BackupRecord.
const KindBackupRecord Kind = 72

func init() { register[BackupRecord]() }

// Header implements Command.
func (c *BackupRecord) Header() Header {
	return Header{Kind: KindBackupRecord, Level: Level6, From: FromNode, Request: &c.Request, Answer: EffectCluster}
}

func (c *BackupRecord) append(dst []byte) []byte {
	dst = append(appendUint(dst, c.Request), c.Cluster[:]...)
	return appendInt(appendUint(dst, c.Timeline), c.Created)
}

func (c *BackupRecord) decode(r *reader) {
	c.Request = r.Uint()
	r.Fill(c.Cluster[:])
	c.Timeline = r.Uint()
	c.Created = r.Int()
}
