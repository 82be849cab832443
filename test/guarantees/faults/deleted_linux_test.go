package faults

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/oncemq/oncemq/internal/testing/testkit"
)

// Row 60.
func TestNodeExitsAndRecoversIfItsFilesAreDeleted(t *testing.T) {
	t.Parallel()
	testkit.LongOnly(t)
	sc := New(t, Options{})
	sc.Run(func() {
		for i, pattern := range []string{"STAMP", "log/*.seg", "state"} {
			n := sc.Nodes[i]
			n.ExpectEnd()
			paths, err := filepath.Glob(filepath.Join(n.Dir, pattern))
			sc.Check(err)
			for _, path := range paths {
				sc.Check(os.RemoveAll(path))
			}
			sc.ExitsWith(n, 1, failover)
			if n.CountInLog("deleted or moved under the running node") == 0 {
				t.Errorf("the log does not say that %s is gone", pattern)
			}
			sc.Start(n)
			sc.Commits(progress, failover)
		}
	})
}
