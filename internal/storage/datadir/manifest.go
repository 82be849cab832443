package datadir

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"

	"github.com/oncemq/oncemq/internal/storage"
	"github.com/oncemq/oncemq/internal/varint"
)

// Manifest describes a checkpoint, which is a copy of a node's state at one log index, and lists its files.
// docs/format/log.md describes its encoding.
type Manifest struct {
	// ID is random, and unique to the checkpoint.
	ID [16]byte
	// Cluster, Timeline and Node identify the directory in which the checkpoint was created. Timeline is the
	// cluster's number of restores and forced recoveries.
	Cluster  [16]byte
	Timeline uint16
	Node     uint64
	// Index is the state's applied index, and Term is the term of that entry.
	Index, Term uint64
	// Digest is the running hash of all changes to the state, as package state computes it.
	Digest uint64
	// Voters are the IDs of the cluster's voters at Index, in ascending order.
	Voters []uint64
	// Files are the state's files, sorted by name.
	Files []CheckpointFile
}

// CheckpointFile is one file of a checkpoint.
type CheckpointFile struct {
	// Name is a file name without a directory. It has at most 64 letters, digits, '.', '-' and '_'.
	Name string
	// Bytes is the file's length, and Sum is the xxHash64 of its contents.
	Bytes int64
	Sum   uint64
}

const (
	manifestMagic   = 0x0A31504B43514D4F // "OMQCKP1\n"
	manifestVersion = 1
	// MaxManifestBytes is the longest encoding that DecodeManifest accepts.
	MaxManifestBytes = 8 << 20
	maxFiles         = 1 << 16
	maxFileBytes     = 1 << 44
	maxVoters        = 64
)

// Bytes returns the total length of the files.
func (m *Manifest) Bytes() (n int64) {
	for i := range m.Files {
		n += m.Files[i].Bytes
	}
	return n
}

// Encode returns the manifest's bytes.
func (m *Manifest) Encode() []byte {
	le := binary.LittleEndian
	b := make([]byte, 16, 256+64*len(m.Files))
	le.PutUint64(b, manifestMagic)
	le.PutUint32(b[12:], manifestVersion)
	b = append(append(b, m.ID[:]...), m.Cluster[:]...)
	for _, v := range []uint64{uint64(m.Timeline), m.Node, m.Index, m.Term} {
		b = binary.AppendUvarint(b, v)
	}
	b = le.AppendUint64(b, m.Digest)
	b = binary.AppendUvarint(b, uint64(len(m.Voters)))
	for _, v := range m.Voters {
		b = binary.AppendUvarint(b, v)
	}
	b = binary.AppendUvarint(b, uint64(len(m.Files)))
	for i := range m.Files {
		f := &m.Files[i]
		b = append(binary.AppendUvarint(b, uint64(len(f.Name))), f.Name...)
		b = binary.AppendUvarint(b, uint64(f.Bytes))
		b = le.AppendUint64(b, f.Sum)
	}
	le.PutUint32(b[8:], crc32.Checksum(b[12:], castagnoli))
	return b
}

// DecodeManifest decodes and validates the untrusted output of Encode. It returns ErrFetched if b is invalid,
// and ErrVersion if its format is too new.
func DecodeManifest(b []byte) (m Manifest, err error) {
	le := binary.LittleEndian
	bad := func(what string) (Manifest, error) {
		return Manifest{}, fmt.Errorf("%w: its manifest of %d bytes has %s", storage.ErrFetched, len(b), what)
	}
	if len(b) < 16 || len(b) > MaxManifestBytes || le.Uint64(b) != manifestMagic || le.Uint32(b[8:]) != crc32.Checksum(b[12:], castagnoli) {
		return bad("a wrong length or checksum")
	}
	if v := le.Uint32(b[12:]); v > manifestVersion {
		return Manifest{}, fmt.Errorf("%w: the manifest of a checkpoint has format %d, "+
			"and this version supports %d; run the same release on all nodes", storage.ErrVersion, v, manifestVersion)
	}
	r := varint.NewReader(b[16:], storage.ErrFetched)
	r.Fill(m.ID[:])
	r.Fill(m.Cluster[:])
	m.Timeline = uint16(r.UintUpTo(1<<16 - 1))
	m.Node = r.Uint()
	m.Index = r.Uint()
	m.Term = r.Uint()
	m.Digest = r.LittleEndian64()
	for range r.UintUpTo(maxVoters) {
		m.Voters = append(m.Voters, r.Uint())
	}
	for n := r.UintUpTo(maxFiles); n > 0 && r.Err() == nil; n-- {
		f := CheckpointFile{
			Name: string(r.Take(int(r.UintUpTo(maxNameBytes)))), Bytes: int64(r.UintUpTo(maxFileBytes)),
			Sum: r.LittleEndian64(),
		}
		outOfOrder := len(m.Files) > 0 && f.Name <= m.Files[len(m.Files)-1].Name
		if !validFileName(f.Name) || outOfOrder {
			return bad(fmt.Sprintf("the invalid file name %q", f.Name))
		}
		m.Files = append(m.Files, f)
	}
	if r.End() != nil || m.Index == 0 || m.Term == 0 || len(m.Files) == 0 {
		return bad("invalid fields")
	}
	return m, nil
}

const maxNameBytes = 64

// validFileName reports whether a checkpoint may contain a file with this name. It refuses names that could
// escape the directory, and the name of the lock file.
func validFileName(name string) bool {
	if name == "" || len(name) > maxNameBytes || name[0] == '.' || name == lockName {
		return false
	}
	for _, c := range []byte(name) {
		switch {
		case c >= 'a' && c <= 'z', c >= 'A' && c <= 'Z', c >= '0' && c <= '9', c == '.', c == '-', c == '_':
		default:
			return false
		}
	}
	return true
}
