package cli

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"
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

func TestNewBackupSortsLastWhateverTheClockShows(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "oncemq-20260105-120000.backup.age"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		day   int
		want  string
		warns bool
	}{
		{2, "oncemq-20260105-120001.backup", true},
		{5, "oncemq-20260105-120001.backup", false},
		{6, "oncemq-20260106-120000.backup", false},
	} {
		var command cobra.Command
		var warning strings.Builder
		command.SetErr(&warning)
		got := nextBackupName(&command, dir, time.Date(2026, 1, c.day, 12, 0, 0, 0, time.Local))
		if got != c.want || warning.Len() > 0 != c.warns {
			t.Errorf("on day %d: %s, with the warning %q", c.day, got, &warning)
		}
	}
}
