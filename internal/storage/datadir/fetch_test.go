package datadir_test

import (
	"errors"
	"io"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/oncemq/oncemq/internal/storage"
	"github.com/oncemq/oncemq/internal/storage/datadir"
	"github.com/oncemq/oncemq/internal/storage/fsys"
	"github.com/oncemq/oncemq/internal/testing/dirtest"
	"github.com/oncemq/oncemq/internal/testing/testkit"
)

// flip changes one byte of a file.
func flip(t *testing.T, fs fsys.FS, path string, offset int64) {
	t.Helper()
	f, err := fs.OpenReadWrite(path, vfs.WriteCategoryUnspecified)
	testkit.Must(t, err)
	defer func() { _ = f.Close() }()
	var b [1]byte
	_, err = f.ReadAt(b[:], offset)
	b[0] ^= 0x10
	if err == nil || errors.Is(err, io.EOF) {
		_, err = f.WriteAt(b[:], offset)
	}
	testkit.Must(t, err)
}

// A corrupt byte is found before anything is installed, whether it changed in transit or was already wrong when
// the source computed the checksums.
func TestFetchDetectsCorruptFiles(t *testing.T) {
	testkit.Slow(t)
	places := testkit.ByForm[int64](2, 8) // in each file
	for name, sumAgain := range map[string]bool{"on the way": false, "at the source": true} {
		t.Run(name, func(t *testing.T) {
			src := newSource(t)
			c := src.Checkpoint
			found := 0
			for i := range c.Manifest.Files {
				file := c.Manifest.Files[i]
				if sumAgain && !strings.HasSuffix(file.Name, ".sst") {
					continue // other files have no inner checksums that could reveal it
				}
				path := c.FS().PathJoin(c.Path(), file.Name)
				for k := int64(0); k < places && file.Bytes > 0; k++ {
					offset := file.Bytes * k / places
					flip(t, c.FS(), path, offset)
					if sumAgain {
						c.Manifest.Files[i].Sum, _ = datadir.SumFile(c.FS(), path, file.Bytes)
					}
					mem := vfs.NewCrashableMem()
					dirtest.NewTarget(t, mem)
					o, err := dirtest.Start(mem)
					testkit.Must(t, err)
					if err := src.FetchAll(o.D, 1<<20); !errors.Is(err, storage.ErrFetched) {
						t.Errorf("%s, byte %d: %v", file.Name, offset, err)
					} else {
						found++
					}
					o.Close()
					if o, err = dirtest.Start(mem); err != nil || o.S.AppliedIndex() != dirtest.TargetApplied {
						t.Errorf("%s, byte %d: %v, applied %d", file.Name, offset, err, o.S.AppliedIndex())
					}
					o.Close()
					flip(t, c.FS(), path, offset)
					c.Manifest.Files[i] = file
				}
			}
			if found < int(places) {
				t.Errorf("%d corruptions tried", found)
			}
		})
	}
}

// A fetch refuses a file that is too long or too short, and a checkpoint of another timeline.
func TestFetchRefusesWrongLengthsAndTimelines(t *testing.T) {
	src := newSource(t)
	mem := vfs.NewCrashableMem()
	dirtest.NewTarget(t, mem)
	o, err := dirtest.Start(mem)
	testkit.Must(t, err)
	defer o.Close()
	f, err := o.D.BeginFetch(src.Checkpoint.Manifest.Encode())
	testkit.Must(t, err)
	file, offset, err := f.Next() // may skip empty files, which Next itself creates
	if file == 0 || offset != 0 || err != nil {
		t.Fatalf("next: file %d from %d, %v", file, offset, err)
	}
	size := int(f.Manifest.Files[file-1].Bytes)
	if err := f.Write(make([]byte, size+1)); !errors.Is(err, storage.ErrFetched) {
		t.Errorf("one byte more than the file has: %v", err)
	}
	if err := f.Write(make([]byte, size-1)); err != nil {
		t.Error(err)
	}
	if err := f.Done(); !errors.Is(err, storage.ErrFetched) {
		t.Errorf("one byte less than the file has: %v", err)
	}
	if err := f.Finish(0, nil); !errors.Is(err, storage.ErrFetched) {
		t.Errorf("finished without its files: %v", err)
	}
	f.Close()
	// The next fetch resumes, finds that the stored bytes are wrong, and fetches them again.
	testkit.Must(t, src.FetchAll(o.D, 777))
	m := src.Checkpoint.Manifest
	m.Timeline = 3
	if _, err := o.D.BeginFetch(m.Encode()); !errors.Is(err, storage.ErrForeign) {
		t.Errorf("of another timeline: %v", err)
	}
}
