package datadir

import (
	"bytes"
	"maps"
	"testing"

	"github.com/oncemq/oncemq/internal/storage/fsys"
	"github.com/oncemq/oncemq/internal/testing/testdisk"
	"github.com/oncemq/oncemq/internal/testing/testkit"
)

// The members can be read back. A corrupt file gives no members, and an error to log.
func TestMembersFile(t *testing.T) {
	files := testdisk.NewMemFS()
	d, err := Open(Options{Dir: "/data", FS: files, Node: 4})
	testkit.Must(t, err)
	defer d.Close()
	if got, err := d.Members(); got != nil || err != nil {
		t.Fatalf("before: %v, %v", got, err)
	}
	want := map[uint64]string{1: "10.0.0.1:5673", 2: "", 11: "mq.example:5673"}
	for range 2 {
		testkit.Must(t, d.SetMembers(want))
	}
	if got, err := d.Members(); err != nil || !maps.Equal(got, want) {
		t.Fatalf("%v, %v", got, err)
	}
	for _, bad := range []string{"a\nb", "a b", string(bytes.Repeat([]byte("x"), maxLineBytes+1))} {
		if err := d.SetMembers(map[uint64]string{1: bad}); err == nil {
			t.Errorf("%.20q is accepted", bad)
		}
	}
	enc := encodeMembers(want)
	for i := range enc {
		bad := bytes.Clone(enc)
		bad[i] ^= 4
		if got, ok := decodeMembers(bad); ok {
			t.Fatalf("byte %d changed is accepted: %v", i, got)
		}
		if got, ok := decodeMembers(enc[:i]); ok {
			t.Fatalf("the first %d bytes are accepted: %v", i, got)
		}
	}
	testkit.Must(t, fsys.ReplaceFile(d.fs, d.path, membersName, enc[1:]))
	if got, err := d.Members(); got != nil || err == nil {
		t.Fatalf("%v, %v", got, err)
	}
}
