package kv_test

import (
	"syscall"
	"testing"

	"github.com/oncemq/oncemq/internal/storage/fsys"
	"github.com/oncemq/oncemq/internal/storage/kv"
	"github.com/oncemq/oncemq/internal/testing/dirtest"
)

func TestValueFileKeepsNoSpaceBeyondItsEnd(t *testing.T) {
	b := dirtest.OpenBulk(t, fsys.Default, t.TempDir())
	segment := dirtest.SmallLog.SegmentBytes
	// Each large entry needs a segment for itself, so the one between them stays nearly empty.
	b.Commit(make([]byte, segment), func(*kv.Batch) {})
	b.Insert(0, 1)
	b.Commit(make([]byte, segment), func(*kv.Batch) {})
	b.Cut()
	var stat syscall.Stat_t
	b.Must(syscall.Stat(b.ValueFiles()[0], &stat))
	if space := stat.Blocks * 512; space >= segment {
		t.Errorf("a value file of %d bytes takes %d", stat.Size, space)
	}
	b.Holds(0)
}
