package replica

import (
	"errors"
	"strings"
	"syscall"
	"testing"

	"github.com/oncemq/oncemq/internal/storage"
	"github.com/oncemq/oncemq/internal/storage/wal"
	"github.com/oncemq/oncemq/internal/testing/testdisk"
)

// The node's appends never reach the second segment, so only the sync of its zeros can fail (C14).
func TestFailedSyncOfTheNextSegmentEndsTheNode(t *testing.T) {
	testdisk.InSimulatedTime(t, func(t *testing.T) {
		fatal := make(chan error, 1)
		c := newCluster(t, 1, func(o *Options) {
			o.Fatal = func(err error) { fatal <- err }
			o.FS = testdisk.FaultFS(testdisk.NewMemFS(), func(name string, bytes int) testdisk.Fault {
				if bytes == 0 && strings.HasSuffix(name, wal.SegmentName(2)) {
					return testdisk.Fault{Err: syscall.EIO}
				}
				return testdisk.Fault{}
			})
		})
		m := c.nodes[1]
		_ = m.RawWriter().Write(t.Context(), body(strings.Repeat("x", 64<<10))) // the node may end before it answers
		c.wait("the node ends", func() bool { return len(fatal) > 0 })
		if err := <-m.ran; !errors.Is(err, storage.ErrDisk) || !errors.Is(err, syscall.EIO) {
			t.Errorf("Run: %v", err)
		}
	})
}
