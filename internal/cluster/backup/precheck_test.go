package backup

import (
	"bytes"
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/storage/datadir"
	"github.com/oncemq/oncemq/internal/storage/kv"
)

func TestCopyFindsCorruptValuesOrReportsWhyItCouldNotCheck(t *testing.T) {
	c := newSource(t).checkpoint(t)
	defer func() { _ = c.Remove() }()
	at := slices.IndexFunc(c.Manifest.Files, func(f datadir.CheckpointFile) bool { return kv.IsValueFile(f.Name) })
	var stream bytes.Buffer
	if err := Write(t.Context(), &stream, &c.Manifest, corruptSource{c, uint64(at) + 1, true}, time.Now(), 0); err != nil {
		t.Fatal(err)
	}
	temp := t.TempDir()
	t.Setenv("TMPDIR", temp)
	if _, err := Copy(io.Discard, bytes.NewReader(stream.Bytes()), 0); !errors.Is(err, ErrCorrupt) {
		t.Errorf("with space for the check: %v", err)
	}
	if left, err := os.ReadDir(temp); err != nil || len(left) > 0 {
		t.Errorf("left behind: %v, %v", left, err)
	}
	for dir, keepFree := range map[string]uint64{temp: 1 << 60, filepath.Join(temp, "missing"): 0} {
		t.Setenv("TMPDIR", dir)
		var got bytes.Buffer
		info, err := Copy(&got, bytes.NewReader(stream.Bytes()), keepFree)
		if err != nil || info.Unchecked == nil || !bytes.Equal(got.Bytes(), stream.Bytes()) {
			t.Errorf("in %s with %d bytes to keep free: error %v, unchecked because %v, %d of %d bytes copied",
				dir, keepFree, err, info.Unchecked, got.Len(), stream.Len())
		}
	}
}
