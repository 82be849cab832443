package datadir

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"

	"github.com/oncemq/oncemq/internal/storage"
	"github.com/oncemq/oncemq/internal/storage/fsys"
)

// confirmedName is the file in the fetch directory that holds a leader's Confirmation.
const confirmedName = "CONFIRMED"

const (
	confirmedMagic = 0x0A314D46434D514F // "OQMCFM1\n"
	confirmedBytes = 44
)

// Confirmation is a leader's statement that this node may rejoin after it has installed a checkpoint (a copy of
// the leader's state). The node asks for one if corruption may have destroyed entries that it acknowledged, or
// its vote (storage.LostPromise).
//
// Before it confirms, the leader of Term runs a read barrier (Raft's ReadIndex) with a majority that excludes
// this node. The checkpoint's applied index is at least the leader's last index at the time of the node's
// request. This is safe for three reasons:
//
//   - The checkpoint contains every entry that this node acknowledged and that is or can still be committed.
//   - No candidate of a term after Term has won, or can still win, with this node's lost vote. With three
//     voters, that candidate would be in the barrier's majority, and would have rejected the leader's older
//     term. With five voters, the candidate may be outside that majority. But it counts votes for only 3 s, and
//     the leader waits 3.5 s before the barrier. By then the candidate has given up or won, and a winner's
//     majority overlaps the barrier's (replica/confirm.go).
//   - Installing the checkpoint creates a new log that records a vote for Leader in Term, so this node cannot
//     vote for a second node in that term.
type Confirmation struct {
	// ID is the checkpoint's ID.
	ID [16]byte
	// Term and Leader identify the leader that confirmed the checkpoint.
	Term, Leader uint64
}

func (c *Confirmation) encode() []byte {
	le := binary.LittleEndian
	b := make([]byte, confirmedBytes)
	le.PutUint64(b, confirmedMagic)
	copy(b[12:28], c.ID[:])
	le.PutUint64(b[28:], c.Term)
	le.PutUint64(b[36:], c.Leader)
	le.PutUint32(b[8:], crc32.Checksum(b[12:], castagnoli))
	return b
}

func decodeConfirmed(b []byte) (c Confirmation, ok bool) {
	le := binary.LittleEndian
	if len(b) != confirmedBytes || le.Uint64(b) != confirmedMagic ||
		le.Uint32(b[8:]) != crc32.Checksum(b[12:], castagnoli) {
		return c, false
	}
	c = Confirmation{ID: [16]byte(b[12:28]), Term: le.Uint64(b[28:]), Leader: le.Uint64(b[36:])}
	return c, c.Term > 0 && c.Leader > 0
}

// Confirm durably stores a leader's confirmation of the checkpoint. It returns ErrFetched if c is for another
// checkpoint, or is from a term before the checkpoint's last entry.
//
// Call it before Finish. A directory that may have lost a vote or an acknowledged entry installs only a
// confirmed checkpoint, and deletes a finished one that has no confirmation.
func (f *Fetch) Confirm(c Confirmation) error {
	if c.ID != f.Manifest.ID || c.Term < f.Manifest.Term {
		return fmt.Errorf("%w: its last entry is of term %d, and the leader of term %d confirmed it", storage.ErrFetched,
			f.Manifest.Term, c.Term)
	}
	return fsys.ReplaceFile(f.dir.fs, f.path, confirmedName, c.encode())
}

// Confirmation returns the stored confirmation of the checkpoint that is being fetched or is complete, and that
// checkpoint's manifest. ok is false if there is no valid one. A node uses it to resume after a restart.
func (d *Dir) Confirmation() (c Confirmation, m Manifest, ok bool) {
	path := d.Path(fetchName)
	b, err := fsys.ReadFile(d.fs, d.fs.PathJoin(path, confirmedName), confirmedBytes)
	if err != nil {
		return c, m, false
	}
	if c, ok = decodeConfirmed(b); !ok {
		return c, m, false
	}
	for _, name := range []string{completeName, manifestName} {
		b, err := fsys.ReadFile(d.fs, d.fs.PathJoin(path, name), MaxManifestBytes)
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err != nil {
			return c, m, false
		}
		m, err = DecodeManifest(b)
		return c, m, err == nil && m.ID == c.ID && m.Term <= c.Term
	}
	return c, m, false
}
