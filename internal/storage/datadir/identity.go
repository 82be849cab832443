package datadir

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"io/fs"

	"github.com/oncemq/oncemq/internal/storage"
	"github.com/oncemq/oncemq/internal/storage/fsys"
)

// Identity is the contents of the identity file, STAMP. It names the directory's owner and its current
// generation. A generation is a Raft log together with the broker's state, and each installed checkpoint or
// repair starts a new one. The file also holds a random key that salts the log's checksums. docs/format/log.md
// describes the file.
type Identity struct {
	// Cluster is the cluster ID. It is zero until Options.Cluster or Dir.SetCluster provides it.
	Cluster [16]byte
	// Node is the node's Raft ID.
	Node uint64
	// Timeline counts the cluster's restores and forced recoveries, starting at 0. Transaction IDs include it,
	// so that they are never reused (rule C1 in internal/rules.md).
	Timeline uint16
	// SafetyOff is true if the directory's log is never synced.
	SafetyOff bool

	HasLog     bool         // a log was created, so a missing log is corruption
	Generation uint32       // identifies the current log and state
	Loss       storage.Loss // what corruption has destroyed, or 0 if the directory is intact
}

const (
	identityVersion = 4                  // the newest format; encode writes the oldest one that can express the contents
	identityMagic   = 0x31504D5453514D4F // "OMQSTMP1"
	identityBytes   = 64
)

// allLoss is the set of loss flags that the identity file can hold.
const allLoss = storage.LostState | storage.LostPromise | storage.LostLog

// Check returns an error unless the directory belongs to the node in opts, and has the same safety setting.
func (id Identity) Check(dir string, opts Options) error {
	if id.Node != opts.Node {
		return fmt.Errorf("%w: %s belongs to node %d, this is node %d; check --data and --node", storage.ErrForeign, dir,
			id.Node, opts.Node)
	}
	if id.Cluster != [16]byte{} && opts.Cluster != [16]byte{} && id.Cluster != opts.Cluster {
		return fmt.Errorf("%w: %s belongs to cluster %x, this is cluster %x; "+
			"check --data and --peers, or use an empty directory",
			storage.ErrForeign, dir, id.Cluster, opts.Cluster)
	}
	if id.SafetyOff && !opts.SafetyOff {
		return fmt.Errorf("%w: %s was created with safety off, so its data was never durable; use an empty directory",
			storage.ErrSafety, dir)
	}
	if opts.SafetyOff && !id.SafetyOff {
		return fmt.Errorf("%w: %s holds durable data; --safety off needs an empty directory", storage.ErrSafety, dir)
	}
	return nil
}

// encode returns the contents of the identity file. Bytes 12 to 15 hold the format version, which is the lowest
// that can express id, so that older binaries can still open the directory where that is safe.
func (id Identity) encode(key uint64) []byte {
	b := make([]byte, identityBytes)
	le := binary.LittleEndian
	le.PutUint64(b[0:], identityMagic)
	le.PutUint32(b[12:], 1)
	copy(b[16:32], id.Cluster[:])
	le.PutUint64(b[32:], id.Node)
	le.PutUint64(b[40:], key)
	le.PutUint16(b[48:], id.Timeline)
	if id.SafetyOff {
		b[50] = 1
	}
	if id.HasLog {
		b[51] = 1
	}
	if id.Generation > 0 {
		le.PutUint32(b[12:], 2) // a version 1 binary would look for the log in the wrong place
		le.PutUint32(b[52:], id.Generation)
	}
	if id.Loss != 0 {
		le.PutUint32(b[12:], 3) // a version 2 binary would ignore the loss and vote
		if id.Loss&storage.LostLog != 0 {
			le.PutUint32(b[12:], identityVersion) // a version 3 binary does not know this flag
		}
		b[56] = byte(id.Loss)
	}
	le.PutUint32(b[8:], crc32.Checksum(b[12:], castagnoli))
	return b
}

// ReadIdentity reads the identity file of a directory without opening or locking the directory. It returns
// ErrCorrupt if the file is missing or corrupt, and ErrVersion if it is too new. Use LookupIdentity if the
// directory may be empty. If files is nil, it uses the operating system's file system.
func ReadIdentity(files fsys.FS, dir string) (Identity, error) {
	if files == nil {
		files = fsys.Default
	}
	s, _, err := readIdentityFile(files, files.PathJoin(dir, identityName))
	return s, err
}

// readIdentityFile returns the identity and the checksum key stored at path.
func readIdentityFile(files fsys.FS, path string) (Identity, uint64, error) {
	f, err := files.Open(path)
	if errors.Is(err, fs.ErrNotExist) {
		return Identity{}, 0, fmt.Errorf("%w: there is a log or a state but no %s, so their owner is unknown: "+
			"put the file back, or start this node again with an empty directory", storage.ErrCorrupt, path)
	}
	if err != nil {
		return Identity{}, 0, fmt.Errorf("opening %s: %w", path, err)
	}
	defer func() { _ = f.Close() }()
	var b [identityBytes + 1]byte
	n, err := io.ReadFull(f, b[:])
	if err != nil && !fsys.IsEOF(err) {
		return Identity{}, 0, storage.ReadError(path, err)
	}
	return decodeIdentity(b[:n], path)
}

// decodeIdentity returns the identity and the checksum key encoded in b. path is used only in errors.
func decodeIdentity(b []byte, path string) (Identity, uint64, error) {
	le := binary.LittleEndian
	corrupt := fmt.Errorf("%w: %s can't be read (%d bytes, bad checksum or length); put the file back from a copy, "+
		"or start this node again with an empty directory",
		storage.ErrCorrupt, path, len(b))
	if len(b) < 16 || le.Uint64(b) != identityMagic || le.Uint32(b[8:]) != crc32.Checksum(b[12:], castagnoli) {
		return Identity{}, 0, corrupt
	}
	if v := le.Uint32(b[12:]); v > identityVersion {
		return Identity{}, 0, fmt.Errorf("%w: %s has format %d, and this version supports %d; run a newer version",
			storage.ErrVersion, path, v, identityVersion)
	}
	if len(b) != identityBytes {
		return Identity{}, 0, corrupt
	}
	s := Identity{
		Cluster: [16]byte(b[16:32]), Node: le.Uint64(b[32:]), Timeline: le.Uint16(b[48:]), SafetyOff: b[50] == 1,
		HasLog: b[51] == 1,
	}
	s.Generation, s.Loss = le.Uint32(b[52:]), storage.Loss(b[56])&allLoss
	return s, le.Uint64(b[40:]), nil
}

// writeIdentityFile replaces the identity file atomically and durably.
func writeIdentityFile(files fsys.FS, dir string, s Identity, key uint64) error {
	return fsys.ReplaceFile(files, dir, identityName, s.encode(key))
}
