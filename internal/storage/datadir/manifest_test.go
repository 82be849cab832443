package datadir

import (
	"bytes"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"strings"
	"testing"

	"github.com/oncemq/oncemq/internal/storage"
)

// DecodeManifest refuses file names that could escape the directory, and numbers that are out of range.
func TestManifestRefuses(t *testing.T) {
	good := func() Manifest {
		return Manifest{
			ID: [16]byte{1}, Node: 2, Index: 3, Term: 4,
			Files: []CheckpointFile{{Name: "a.sst", Bytes: 5}, {Name: "b", Bytes: 6}},
		}
	}
	if m, err := DecodeManifest(manifestOf(good())); err != nil || m.Bytes() != 11 {
		t.Fatalf("%+v, %v", m, err)
	}
	for _, name := range []string{
		"", ".", "..", "../x", "a/b", "/etc/passwd", ".hidden", "LOCK", "a\x00b", "ä",
		strings.Repeat("x", 65), "a.sst",
	} {
		m := good()
		m.Files[1].Name = name
		if _, err := DecodeManifest(manifestOf(m)); !errors.Is(err, storage.ErrFetched) {
			t.Errorf("name %q: %v", name, err)
		}
	}
	for i, spoil := range []func(m *Manifest){
		func(m *Manifest) { m.Files[0].Bytes = -1 },
		func(m *Manifest) { m.Files[0].Bytes = maxFileBytes + 1 },
		func(m *Manifest) { m.Files = nil },
		func(m *Manifest) { m.Index = 0 },
		func(m *Manifest) { m.Term = 0 },
		func(m *Manifest) { m.Voters = make([]uint64, maxVoters+1) },
	} {
		m := good()
		spoil(&m)
		if _, err := DecodeManifest(manifestOf(m)); !errors.Is(err, storage.ErrFetched) {
			t.Errorf("fault %d: %v", i, err)
		}
	}
}

func manifestOf(m Manifest) []byte { return m.Encode() }

// FuzzManifest decodes arbitrary bytes as a manifest. An accepted one must have valid files, and survive a
// round trip.
func FuzzManifest(f *testing.F) {
	m := Manifest{
		ID: [16]byte{1}, Cluster: [16]byte{2}, Node: 2, Index: 3, Term: 4, Digest: 5, Voters: []uint64{1, 2, 3},
		Files: []CheckpointFile{{"a.sst", 5, 6}},
	}
	f.Add(m.Encode()[16:])
	f.Fuzz(func(t *testing.T, body []byte) {
		b := append(m.Encode()[:16:16], body...)
		fixChecksum(b)
		got, err := DecodeManifest(b)
		if err != nil {
			return
		}
		for _, file := range got.Files {
			if !validFileName(file.Name) || file.Bytes < 0 {
				t.Errorf("file %+v", file)
			}
		}
		again, err := DecodeManifest(got.Encode())
		if err != nil || !bytes.Equal(again.Encode(), got.Encode()) {
			t.Errorf("decoded again: %v", err)
		}
	})
}

// fixChecksum gives an encoded manifest a valid checksum.
func fixChecksum(b []byte) { binary.LittleEndian.PutUint32(b[8:], crc32.Checksum(b[12:], castagnoli)) }
