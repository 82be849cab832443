package sim

import (
	"errors"
	"io"

	storedstate "github.com/oncemq/oncemq/internal/cluster/stored"
	"github.com/oncemq/oncemq/internal/storage/datadir"
	"github.com/oncemq/oncemq/internal/storage/fsys"
	"github.com/oncemq/oncemq/internal/storage/kv"
)

// Real disks create, fetch, verify and install checkpoints with the product's code. Only the connection is left out.

// makeCheckpoint creates the files of a checkpoint.
func (r *realDisk) makeCheckpoint() (*datadir.Checkpoint, error) {
	if err := r.state.Flush(); err != nil { // this one meets the disk's faults
		return nil, err
	}
	return r.dir.MakeCheckpoint(r.state.State, func(m *datadir.Manifest, in *kv.State) (err error) {
		if m.Term, err = r.log.Term(m.Index); err != nil {
			return err
		}
		m.Digest, err = storedstate.Digest(in)
		return err
	})
}

// fetch copies and verifies another disk's checkpoint, for the next start to install. It returns the bytes copied.
func (r *realDisk) fetch(c *datadir.Checkpoint) (copied int64, err error) {
	if r.space != nil {
		r.space.meter.BeforeFetch(c.Manifest.Bytes())
	}
	f, err := r.dir.BeginFetch(c.Manifest.Encode())
	if err != nil {
		return 0, err
	}
	defer f.Close()
	for {
		file, offset, err := f.Next()
		if err != nil {
			return copied, err
		}
		if file == 0 {
			return copied, f.Finish(storedstate.Group, storedstate.CheckDigest)
		}
		b, err := readCheckpointFile(c, file, offset)
		if err != nil {
			return copied, err
		}
		copied += int64(len(b))
		if err := f.Write(b); err != nil {
			return copied, err
		}
		if err := f.Done(); err != nil {
			return copied, err
		}
	}
}

func readCheckpointFile(c *datadir.Checkpoint, file uint64, offset int64) ([]byte, error) {
	from, err := c.Open(file, offset)
	if err != nil {
		return nil, err
	}
	b, err := io.ReadAll(from)
	return b, errors.Join(err, from.Close())
}

// fetchFiles fetches the checkpoint of a node with a real disk. If that succeeds, the node restarts to install it.
// Only a fault of one of the two disks may make it fail (K9).
func (n *node) fetchFiles(maker *node) {
	c := maker.checkpoint
	copied, err := n.disk.real.fetch(c.files)
	maker.disk.sent += copied
	if err == nil {
		n.w.count("checkpoint of real files fetched")
		n.disk.real.fetchedOf = maker.id
		n.crash(n.w.chance(10))
		n.restartLater()
		return
	}
	n.w.logf("n%d can't fetch the %d bytes of n%d's checkpoint", n.id, c.files.Manifest.Bytes(), maker.id)
	switch {
	case fsys.IsFull(err):
		n.w.count("no space for a checkpoint")
		_ = n.disk.real.dir.DropFetch() // the next fetch tries again
	case !n.diskFailing && !maker.diskFailing:
		n.w.fail("K9", "n%d can't fetch the checkpoint of n%d: %v", n.id, maker.id, err)
	}
	if s := n.space(); s != nil {
		s.meter.FetchFailed()
	}
}

// noteInstallation records the checkpoint that a real disk has installed while it was opened, if any.
func (n *node) noteInstallation() {
	if r := n.disk.real; r != nil && r.installed != nil {
		n.installed(r.installed.Index)
		n.w.logf("n%d installs the checkpoint of n%d up to %d", n.id, r.fetchedOf, r.installed.Index)
	}
}
