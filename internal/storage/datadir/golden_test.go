package datadir

import (
	"encoding/hex"
	"errors"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/oncemq/oncemq/internal/storage"
)

// TestGoldenStamp: the identity file and the list of voters keep the bytes of docs/format/log.md.
func TestGoldenStamp(t *testing.T) {
	stamp := Stamp{Cluster: [16]byte{0xC1, 15: 0xC2}, Node: 3, History: 4, SafetyOff: true, HasLog: true}
	if got := hex.EncodeToString(stamp.encode(0x1122334455667788)); got != goldenStamp {
		t.Errorf("stamp:\n got %s\nwant %s", got, goldenStamp)
	}
	if got, want := string(encodeVoters([]uint64{1, 2, 3})), "1\n2\n3\ncrc32c a1f49d34\n"; got != want {
		t.Errorf("voters:\n got %q\nwant %q", got, want)
	}
}

const goldenStamp = "4f4d5153544d503166981b6b01000000c10000000000000000000000000000c2" +
	"0300000000000000887766554433221104000101000000000000000000000000"

// TestManifestGolden: the bytes of docs/format/log.md.
func TestManifestGolden(t *testing.T) {
	m := Manifest{
		ID: [16]byte{1}, Cluster: [16]byte{2}, History: 1, Node: 2, Index: 300, Term: 4, Digest: 5,
		Voters: []uint64{1, 2, 3}, Files: []CheckpointFile{{"a.sst", 5, 6}},
	}
	if got := hex.EncodeToString(m.Encode()); got != goldenManifest {
		t.Errorf("\n got %s\nwant %s", got, goldenManifest)
	}
	if got := hex.EncodeToString(Stamp{
		Node: 3, HasLog: true,
		Generation: 0x0102,
	}.encode(1)); got != goldenStampGeneration {
		t.Errorf("stamp\n got %s\nwant %s", got, goldenStampGeneration)
	}
}

const (
	goldenManifest = "4f4d51434b50310a2e50102e01000000010000000000000000000000000000000200000000000000" +
		"00000000000000000102ac02040500000000000000030102030105612e7373740506000000000000" +
		"00"
	goldenStampGeneration = "4f4d5153544d503178c1b31f02000000000000000000000000000000000000000300000000000000" +
		"010000000000000000000001020100000000000000000000"
)

// FuzzStamp: arbitrary bytes as a stamp or a list of voters.
func FuzzStamp(f *testing.F) {
	f.Add(Stamp{Node: 1, History: 2, HasLog: true}.encode(5))
	f.Add(encodeVoters([]uint64{1, 2, 3}))
	f.Fuzz(func(t *testing.T, b []byte) {
		if voters, ok := decodeVoters(b); ok && string(encodeVoters(voters)) != string(b) {
			t.Errorf("voters %v of %q", voters, b)
		}
		if _, _, err := decodeStamp(b, "x"); err != nil && !errors.Is(err, storage.ErrCorrupt) &&
			!errors.Is(err, storage.ErrVersion) {
			t.Error(err)
		}
	})
}

// TestStampOfDamage: the mark survives, and an older program refuses it.
func TestStampOfDamage(t *testing.T) {
	for _, damage := range []storage.Loss{
		0, storage.LostState, storage.LostPromise,
		storage.LostState | storage.LostPromise, storage.LostLog, allLoss,
	} {
		want := Stamp{Node: 1, Generation: 7, Loss: damage}
		b := want.encode(5)
		got, _, err := decodeStamp(b, "x")
		version := byte(2)
		switch {
		case damage&storage.LostLog != 0:
			version = 4
		case damage != 0:
			version = 3
		}
		if err != nil || got != want || b[12] != version {
			t.Errorf("%+v became %+v, version %d, %v", want, got, b[12], err)
		}
	}
}

// TestVoters: the list survives, a damaged one is told.
func TestVoters(t *testing.T) {
	d, err := Open(Options{Dir: "/d", FS: vfs.NewMem(), Node: 1})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = d.Close() }()
	if v, err := d.Voters(); v != nil || err != nil {
		t.Errorf("before: %v, %v", v, err)
	}
	if err := d.SetVoters([]uint64{1, 2, 30}); err != nil {
		t.Fatal(err)
	}
	if v, err := d.Voters(); len(v) != 3 || v[2] != 30 || err != nil {
		t.Errorf("after: %v, %v", v, err)
	}
	good := encodeVoters([]uint64{1, 2, 30})
	for i := range good {
		if _, ok := decodeVoters(good[:i]); ok {
			t.Errorf("%d bytes of it are taken", i)
		}
		bad := append([]byte(nil), good...)
		bad[i] ^= 1
		if _, ok := decodeVoters(bad); ok {
			t.Errorf("%q is taken", bad)
		}
	}
}
