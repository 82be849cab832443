package datadir

import (
	"encoding/hex"
	"errors"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/oncemq/oncemq/internal/storage"
	"github.com/oncemq/oncemq/internal/testing/testkit"
)

// The encodings of the identity file and the voters in docs/format/log.md must never change.
func TestGoldenIdentityAndVoters(t *testing.T) {
	id := Identity{Cluster: [16]byte{0xC1, 15: 0xC2}, Node: 3, Timeline: 4, SafetyOff: true, HasLog: true}
	if got := hex.EncodeToString(id.encode(0x1122334455667788)); got != goldenIdentity {
		t.Errorf("identity:\n got %s\nwant %s", got, goldenIdentity)
	}
	if got, want := string(encodeVoters([]uint64{1, 2, 3})), "1\n2\n3\ncrc32c a1f49d34\n"; got != want {
		t.Errorf("voters:\n got %q\nwant %q", got, want)
	}
}

const goldenIdentity = "4f4d5153544d503166981b6b01000000c10000000000000000000000000000c2" +
	"0300000000000000887766554433221104000101000000000000000000000000"

// The encoding of the manifest in docs/format/log.md must never change.
func TestManifestGolden(t *testing.T) {
	m := Manifest{
		ID: [16]byte{1}, Cluster: [16]byte{2}, Timeline: 1, Node: 2, Index: 300, Term: 4, Digest: 5,
		Voters: []uint64{1, 2, 3}, Files: []CheckpointFile{{"a.sst", 5, 6}},
	}
	if got := hex.EncodeToString(m.Encode()); got != goldenManifest {
		t.Errorf("\n got %s\nwant %s", got, goldenManifest)
	}
	if got := hex.EncodeToString(Identity{
		Node: 3, HasLog: true,
		Generation: 0x0102,
	}.encode(1)); got != goldenIdentityGeneration {
		t.Errorf("identity\n got %s\nwant %s", got, goldenIdentityGeneration)
	}
}

const (
	goldenManifest = "4f4d51434b50310a2e50102e01000000010000000000000000000000000000000200000000000000" +
		"00000000000000000102ac02040500000000000000030102030105612e7373740506000000000000" +
		"00"
	goldenIdentityGeneration = "4f4d5153544d503178c1b31f02000000000000000000000000000000000000000300000000000000" +
		"010000000000000000000001020100000000000000000000"
)

// FuzzIdentityAndVoters decodes arbitrary bytes as an identity file and as a list of voters.
func FuzzIdentityAndVoters(f *testing.F) {
	f.Add(Identity{Node: 1, Timeline: 2, HasLog: true}.encode(5))
	f.Add(encodeVoters([]uint64{1, 2, 3}))
	f.Fuzz(func(t *testing.T, b []byte) {
		if voters, ok := decodeVoters(b); ok && string(encodeVoters(voters)) != string(b) {
			t.Errorf("voters %v of %q", voters, b)
		}
		if _, _, err := decodeIdentity(b, "x"); err != nil && !errors.Is(err, storage.ErrCorrupt) &&
			!errors.Is(err, storage.ErrVersion) {
			t.Error(err)
		}
	})
}

// The loss flags survive encoding, and raise the format version so that older binaries refuse the file.
func TestLossFlagsRaiseTheIdentityVersion(t *testing.T) {
	for _, loss := range []storage.Loss{
		0, storage.LostState, storage.LostPromise,
		storage.LostState | storage.LostPromise, storage.LostLog, allLoss,
	} {
		want := Identity{Node: 1, Generation: 7, Loss: loss}
		b := want.encode(5)
		got, _, err := decodeIdentity(b, "x")
		version := byte(2)
		switch {
		case loss&storage.LostLog != 0:
			version = 4
		case loss != 0:
			version = 3
		}
		if err != nil || got != want || b[12] != version {
			t.Errorf("%+v became %+v, version %d, %v", want, got, b[12], err)
		}
	}
}

// The voters can be read back, and any truncation or flipped bit is detected.
func TestVotersRoundTripAndDetectCorruption(t *testing.T) {
	d, err := Open(Options{Dir: "/d", FS: vfs.NewMem(), Node: 1})
	testkit.Must(t, err)
	defer func() { _ = d.Close() }()
	if v, err := d.Voters(); v != nil || err != nil {
		t.Errorf("before: %v, %v", v, err)
	}
	testkit.Must(t, d.SetVoters([]uint64{1, 2, 30}))
	if v, err := d.Voters(); len(v) != 3 || v[2] != 30 || err != nil {
		t.Errorf("after: %v, %v", v, err)
	}
	good := encodeVoters([]uint64{1, 2, 30})
	for i := range good {
		if _, ok := decodeVoters(good[:i]); ok {
			t.Errorf("%d bytes of it are accepted", i)
		}
		bad := append([]byte(nil), good...)
		bad[i] ^= 1
		if _, ok := decodeVoters(bad); ok {
			t.Errorf("%q is accepted", bad)
		}
	}
}
