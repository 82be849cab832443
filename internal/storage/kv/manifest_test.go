package kv_test

import (
	"bytes"
	"slices"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/record"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/oncemq/oncemq/internal/storage"
	"github.com/oncemq/oncemq/internal/storage/fsys"
	"github.com/oncemq/oncemq/internal/storage/kv"
	"github.com/oncemq/oncemq/internal/testing/dirtest"
	"github.com/oncemq/oncemq/internal/testing/testkit"
)

// flushedState creates a closed state in /state with three flushes. It returns the path of its manifest, and that
// file's size after each flush.
func flushedState(t *testing.T, files fsys.FS) (manifest string, sizes []int64) {
	s, err := kv.Open(files, "/", kv.StateOptions{SpillInApply: true})
	testkit.Must(t, err)
	names := sortedNames(t, files)
	manifest = "/state/" + names[slices.IndexFunc(names, func(n string) bool { return strings.HasPrefix(n, "MANIFEST") })]
	for index := range uint64(3) {
		testkit.Must(t, s.Apply(nil, index+1))
		testkit.Must(t, s.Flush())
		info, err := files.Stat(manifest)
		testkit.Must(t, err)
		sizes = append(sizes, info.Size())
	}
	testkit.Must(t, s.Close())
	return manifest, sizes
}

func sortedNames(t *testing.T, files fsys.FS) []string {
	names, err := files.List("/state")
	testkit.Must(t, err)
	slices.Sort(names)
	return names
}

func TestDamagedManifestIsCorruptionAndCostsNoTable(t *testing.T) {
	mem := vfs.NewMem()
	manifest, sizes := flushedState(t, mem)
	dirtest.FlipByte(t, mem, manifest, sizes[1]-1)
	before := sortedNames(t, mem)
	if err := kv.RemoveLeftovers(mem, "/", 0); err == nil {
		t.Error("leftovers were looked for with a damaged manifest")
	}
	if _, err := kv.Open(mem, "/", kv.StateOptions{}); storage.LossOf(err) != storage.LostState {
		t.Errorf("opening: %v", err)
	}
	if after := sortedNames(t, mem); !slices.Equal(before, after) {
		t.Errorf("the files %v have become %v", before, after)
	}
}

func TestStateOpensWithATornLastManifestRecord(t *testing.T) {
	mem := vfs.NewMem()
	manifest, sizes := flushedState(t, mem)
	dirtest.FlipByte(t, mem, manifest, sizes[2]-1)
	s, err := kv.Open(mem, "/", kv.StateOptions{})
	testkit.Must(t, err)
	if applied := s.AppliedIndex(); applied != 2 {
		t.Errorf("the state has entry %d, want that of the second flush", applied)
	}
	testkit.Must(t, s.Close())
}

// A power loss can keep any blocks of a record that spans several.
func TestLostBlockOfAManifestIsDamageOnlyBeforeAnotherRecord(t *testing.T) {
	testkit.Slow(t)
	const block, header = 32 << 10, 7
	mem := vfs.NewMem()
	verify := func(lost int, records ...int) error {
		var file bytes.Buffer
		w := record.NewWriter(&file)
		for _, size := range records {
			_, err := w.WriteRecord(bytes.Repeat([]byte{'x'}, size))
			testkit.Must(t, err)
		}
		testkit.Must(t, w.Close())
		clear(file.Bytes()[lost*block+1024:][:512])
		testkit.Must(t, fsys.ReplaceFile(mem, "/", "manifest", file.Bytes()))
		_, err := kv.VerifyManifest(mem, "/manifest")
		return err
	}
	for _, first := range []int{block + 100, 2*block - 2*header - 3} { // the second ends its block with padding
		// Pebble spends a long time searching each damaged block for a flipped bit.
		for lost := 2; lost <= testkit.ByForm(2, 4); lost++ {
			if err := verify(lost, first, 4*block); err != nil {
				t.Errorf("after %d bytes, block %d of the last record is torn: %v", first, lost, err)
			}
			if verify(lost, first, 4*block, 10) == nil {
				t.Errorf("after %d bytes, damage in block %d is not found", first, lost)
			}
		}
	}
}
