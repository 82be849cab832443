package datadir

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/oncemq/oncemq/internal/storage/fsys"
)

// membersName is the file with the last known peer addresses of the cluster's members.
const membersName = "MEMBERS"

const (
	maxMembersBytes = 64 << 10
	// maxLineBytes limits the length of an address in the file.
	maxLineBytes = 255
)

// Members returns the peer addresses that SetMembers stored, by node ID, or nil if there are none. They are
// only a hint for startup, and the addresses in the replicated state override them. An unreadable file is
// therefore not corruption, and the caller should just log the error.
func (d *Dir) Members() (map[uint64]string, error) {
	path := d.Path(membersName)
	b, err := fsys.ReadFile(d.fs, path, maxMembersBytes)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("reading %s: %w", path, err)
	}
	members, ok := decodeMembers(b)
	if !ok {
		return nil, fmt.Errorf("%s is not a valid list of nodes and addresses; it is ignored, "+
			"and rewritten when this node hears from the others", path)
	}
	return members, nil
}

// SetMembers stores the members' peer addresses, atomically and durably. A joining node must call it and
// SetVoters before it stores the cluster ID, so that a crash cannot leave a member that knows no peers.
func (d *Dir) SetMembers(members map[uint64]string) error {
	for id, address := range members {
		if id == 0 || len(address) > maxLineBytes || strings.ContainsAny(address, "\n ") {
			return fmt.Errorf("node %d can't have the address %q", id, address)
		}
	}
	return fsys.ReplaceFile(d.fs, d.path, membersName, encodeMembers(members))
}

// encodeMembers returns one line with ID and address per member, in ascending order, and then a checksum line.
func encodeMembers(members map[uint64]string) []byte {
	var b []byte
	for _, id := range slices.Sorted(maps.Keys(members)) {
		b = fmt.Appendf(b, "%d %s\n", id, members[id])
	}
	return appendChecksumLine(b)
}

func decodeMembers(b []byte) (members map[uint64]string, ok bool) {
	members = map[uint64]string{}
	lines, ok := checkedLines(b)
	for _, line := range lines {
		number, address, _ := strings.Cut(line, " ")
		id, err := strconv.ParseUint(number, 10, 64)
		if err != nil {
			return nil, false
		}
		members[id] = address
	}
	return members, ok && bytes.Equal(encodeMembers(members), b)
}
