package datadir

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"strconv"

	"github.com/oncemq/oncemq/internal/storage"
	"github.com/oncemq/oncemq/internal/storage/fsys"
)

// votersName is the file that lists the IDs of the nodes that bootstrapped the cluster.
const votersName = "VOTERS"

// BirthID returns an ID derived from the random key that was chosen when the directory was created. It
// distinguishes the directory from an emptied one at the same path, whose node has forgotten its votes and must
// not use its old node ID (see [8.2] in internal/rules.md).
func (d *Dir) BirthID() (birth [16]byte) {
	var b [16]byte
	copy(b[:], "birth of")
	binary.LittleEndian.PutUint64(b[8:], d.key)
	sum := sha256.Sum256(b[:])
	copy(birth[:], sum[:])
	return birth
}

// Voters returns the IDs that SetVoters stored, in ascending order, or nil if there are none. It returns
// ErrCorrupt if the list is unreadable.
func (d *Dir) Voters() ([]uint64, error) {
	path := d.fs.PathJoin(d.currentDir(), votersName) // exists only after a forced recovery; see adoptVoters
	f, err := d.fs.Open(path)
	if errors.Is(err, fs.ErrNotExist) {
		path = d.Path(votersName)
		f, err = d.fs.Open(path)
	}
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("opening %s: %w", path, err)
	}
	defer f.Close()
	b, err := io.ReadAll(io.LimitReader(f, 64<<10))
	if err != nil {
		return nil, storage.ReadError(path, err)
	}
	voters, ok := decodeVoters(b)
	if !ok {
		return nil, fmt.Errorf("%w: %s is not a list of nodes with the right checksum; copy it from another node of the "+
			"cluster", storage.ErrCorrupt, path)
	}
	return voters, nil
}

// SetVoters atomically and durably stores the IDs of the nodes that bootstrap the cluster, which must be in
// ascending order. Call it before SetCluster, because a cluster ID without this list counts as corruption.
func (d *Dir) SetVoters(voters []uint64) error {
	return fsys.ReplaceFile(d.fs, d.path, votersName, encodeVoters(voters))
}

// encodeVoters returns one line per ID, and then a checksum line.
func encodeVoters(voters []uint64) []byte {
	var b []byte
	for _, v := range voters {
		b = append(strconv.AppendUint(b, v, 10), '\n')
	}
	return appendChecksumLine(b)
}

func decodeVoters(b []byte) (voters []uint64, ok bool) {
	lines, ok := checkedLines(b)
	for _, line := range lines {
		v, err := strconv.ParseUint(line, 10, 64)
		outOfOrder := len(voters) > 0 && v <= voters[len(voters)-1]
		if err != nil || outOfOrder {
			return nil, false
		}
		voters = append(voters, v)
	}
	return voters, ok && len(voters) > 0 && bytes.Equal(encodeVoters(voters), b)
}
