package cli

import (
	"os"
	"path/filepath"
	"slices"
	"testing"
)

func TestPruneDeletesOnlyOldBackups(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	want := []string{
		"friday.backup", "oncemq-20260102-000000.backup", "oncemq-20260103-000000.backup",
		"oncemq-20260104-000000.backup.part",
	}
	for _, name := range append([]string{"oncemq-20260101-000000.backup"}, want...) {
		if err := os.WriteFile(filepath.Join(dir, name), nil, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	execute(t, exitWrong, "backup", "prune", dir)
	execute(t, exitOK, "backup", "prune", dir, "--keep", "9")
	out, _ := execute(t, exitOK, "backup", "prune", dir, "--keep", "2")
	wantText(t, "prune", out, "deleted 1 backup and kept 2")
	entries, err := os.ReadDir(dir)
	var left []string
	for _, e := range entries {
		left = append(left, e.Name())
	}
	if err != nil || !slices.Equal(left, want) {
		t.Errorf("left %v, %v; want %v", left, err, want)
	}
}
