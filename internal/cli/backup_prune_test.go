package cli

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"filippo.io/age"
	"github.com/spf13/cobra"

	"github.com/oncemq/oncemq/internal/testing/testkit"
)

func TestPruneKeepsForeignFilesAndTheLastGoodBackup(t *testing.T) {
	t.Parallel()
	n := startNode(t, t.TempDir())
	key, err := age.GenerateHybridIdentity()
	testkit.Must(t, err)
	for suffix, flags := range map[string][]string{"": nil, ".age": {"--recipient", key.Recipient().String()}} {
		dir := t.TempDir()
		day := func(d int) string {
			return filepath.Join(dir, fmt.Sprintf("oncemq-2026010%d-000000.backup%s", d, suffix))
		}
		friday := filepath.Join(dir, "friday.backup")
		for _, file := range []string{friday, day(2), day(3), day(4), day(5), day(6)} {
			execute(t, exitOK, append([]string{"backup", "create", file, "--admin", n.admin}, flags...)...)
		}
		foreign := []string{day(1), day(8), day(9) + ".part"}
		for _, file := range foreign {
			testkit.Must(t, os.WriteFile(file, []byte(strings.Repeat("not a backup", 9)), 0o600))
		}
		prune := func(status int, keep string, days ...int) {
			t.Helper()
			execute(t, status, "backup", "prune", dir, "--keep", keep)
			want := append([]string{friday}, foreign...)
			for _, d := range days {
				want = append(want, day(d), filepath.Join(dir, "."+filepath.Base(day(d))+".sha256"))
			}
			slices.Sort(want)
			if left, err := filepath.Glob(filepath.Join(dir, "*")); err != nil || !slices.Equal(left, want) {
				t.Fatalf("--keep %s left %v, %v; want %v", keep, left, err, want)
			}
		}
		prune(exitWrong, "0", 2, 3, 4, 5, 6)
		prune(exitOK, "9", 2, 3, 4, 5, 6)
		prune(exitOK, "4", 3, 4, 5, 6)
		testkit.Must(t, os.Truncate(day(5), 500))
		testkit.Must(t, os.Truncate(day(6), 500))
		prune(exitOK, "1", 4, 6)
		testkit.Must(t, os.Truncate(day(4), 500))
		prune(exitFailed, "1", 4, 6)
	}
}

// backupDir is a directory with at most one backup for each of the days 1 to 9.
type backupDir struct {
	t     *testing.T
	path  string
	flags []string // for "backup create"
}

func newBackupDir(t *testing.T, encrypted bool) backupDir {
	d := backupDir{t: t, path: t.TempDir()}
	if encrypted {
		key, err := age.GenerateHybridIdentity()
		testkit.Must(t, err)
		d.flags = []string{"--recipient", key.Recipient().String()}
	}
	return d
}

func (d backupDir) file(day int) string {
	return filepath.Join(d.path, fmt.Sprintf("oncemq-2026010%d-000000.backup", day))
}

func (d backupDir) checksumFile(day int) string {
	return filepath.Join(d.path, "."+filepath.Base(d.file(day))+".sha256")
}

func (d backupDir) create(n testNode, day int, flags ...string) {
	d.t.Helper()
	execute(d.t, exitOK, slices.Concat([]string{"backup", "create", d.file(day), "--admin", n.admin}, d.flags, flags)...)
}

func (d backupDir) wantAfterPrune(keep string, days ...int) {
	d.t.Helper()
	execute(d.t, exitOK, "backup", "prune", d.path, "--keep", keep)
	var left []int
	for day := range 10 {
		if _, err := os.Stat(d.file(day)); err == nil {
			left = append(left, day)
		}
	}
	if !slices.Equal(left, days) {
		d.t.Fatalf("--keep %s left the days %v, want %v", keep, left, days)
	}
}

func TestPruneCountsEachClusterSeparately(t *testing.T) {
	t.Parallel()
	quiet, busy := startNode(t, t.TempDir()), startNode(t, t.TempDir())
	for _, encrypted := range []bool{false, true} {
		d := newBackupDir(t, encrypted)
		d.create(quiet, 1)
		d.create(quiet, 2, "--stale")
		d.create(busy, 3)
		d.create(busy, 4)
		d.create(busy, 5, "--stale")
		if !encrypted {
			testkit.Must(t, os.Remove(d.checksumFile(1)))
		}
		d.wantAfterPrune("2", 1, 2, 4, 5)
		testkit.Must(t, os.Truncate(d.file(2), 70))
		d.wantAfterPrune("1", 1, 2, 5)
	}
}

func TestEncryptedBackupNamesItsClusterWithoutItsChecksumFile(t *testing.T) {
	t.Parallel()
	quiet, busy := startNode(t, t.TempDir()), startNode(t, t.TempDir())
	d := newBackupDir(t, true)
	for i, n := range []testNode{quiet, busy, busy} {
		d.create(n, i+1)
		testkit.Must(t, os.Remove(d.checksumFile(i+1)))
	}
	d.wantAfterPrune("1", 1, 3)
	whole, err := os.ReadFile(d.file(3))
	testkit.Must(t, err)
	testkit.Must(t, os.WriteFile(d.file(4), whole[:len(whole)-1], 0o600))
	d.wantAfterPrune("1", 1, 3, 4)
}

// createWithoutOrigin writes an encrypted backup that names no cluster, like those of v0.5.0.
func (d backupDir) createWithoutOrigin(n testNode, day int) {
	d.create(n, day)
	testkit.Must(d.t, os.Remove(d.checksumFile(day)))
	content, err := os.ReadFile(d.file(day))
	testkit.Must(d.t, err)
	testkit.Must(d.t, os.WriteFile(d.file(day), bytes.Replace(content, []byte("oncemq-origin"), []byte("x"), 1), 0o600))
}

func TestBackupsOfAnUnknownClusterArePrunedOnlyOnRequest(t *testing.T) {
	t.Parallel()
	n := startNode(t, t.TempDir())
	d := newBackupDir(t, true)
	for day := 1; day <= 3; day++ {
		d.createWithoutOrigin(n, day)
	}
	d.wantAfterPrune("1", 1, 2, 3)
	execute(t, exitOK, "backup", "prune", d.path, "--keep", "2", "--one-cluster")
	d.wantAfterPrune("1", 2, 3)
	d.create(n, 4)
	d.create(n, 5)
	d.wantAfterPrune("2", 2, 3, 4, 5)
	testkit.Must(t, os.WriteFile(d.checksumFile(2), []byte("damaged"), 0o600))
	d.wantAfterPrune("1", 2, 3, 5)
	execute(t, exitOK, "backup", "prune", d.path, "--keep", "1", "--one-cluster")
	d.wantAfterPrune("9", 2, 5)
}

func TestEmptyEncryptedFileDisplacesNoBackup(t *testing.T) {
	t.Parallel()
	key, err := age.GenerateHybridIdentity()
	testkit.Must(t, err)
	d := newBackupDir(t, false)
	for day, size := range map[int]int{1: 999, 2: 999, 3: 0, 4: 999} {
		var file bytes.Buffer
		w, err := age.Encrypt(&file, key.Recipient())
		testkit.Must(t, err)
		_, err = w.Write(make([]byte, size))
		testkit.Must(t, err)
		testkit.Must(t, w.Close())
		testkit.Must(t, os.WriteFile(d.file(day), file.Bytes(), 0o600))
	}
	testkit.Must(t, os.Truncate(d.file(4), 60))
	execute(t, exitOK, "backup", "prune", d.path, "--keep", "1", "--one-cluster")
	d.wantAfterPrune("9", 2, 4)
}

func TestOnlyAStoredAndVerifiedBackupIsRecorded(t *testing.T) {
	t.Parallel()
	n := startNode(t, t.TempDir())
	file := filepath.Join(t.TempDir(), "b")
	on := func(n testNode, status int, args ...string) string {
		t.Helper()
		out, _ := execute(t, status, append(args, "--admin", n.admin)...)
		return out
	}
	stream := on(n, exitOK, "backup", "create", "-")
	on(n, exitOK, "backup", "create", file+".stale", "--stale")
	on(n, exitFailed, "backup", "create", file, "--keep-free", "1000000TiB")
	testkit.Must(t, os.WriteFile(file, []byte(stream[:len(stream)-1]), 0o600))
	on(n, exitFailed, "backup", "verify", file, "--record")
	testkit.Must(t, os.WriteFile(file, []byte(stream), 0o600))
	on(n, exitOK, "backup", "verify", file)
	wantText(t, "before", on(n, exitWrong, "check", "production"), "no good backup", "add nodes", "setting dev")
	on(n, exitOK, "backup", "verify", file, "--record")
	wantText(t, "after", on(n, exitWrong, "check", "production"), "OK backup")

	on(n, exitOK, "backup", "create", file+".2") // this one contains the record
	data := filepath.Join(t.TempDir(), "restored")
	execute(t, exitOK, "backup", "restore", file+".2", "--data", data)
	restored := startNode(t, data)
	on(restored, exitFailed, "backup", "verify", file, "--record")
	wantText(t, "restored", on(restored, exitWrong, "check", "production"), "no good backup")
	on(restored, exitOK, "backup", "create", file+".3")
	wantText(t, "its own", on(restored, exitWrong, "check", "production"), "OK backup")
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
