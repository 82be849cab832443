package backup

import (
	"bytes"
	"errors"
	"io"
	"os"
	"path/filepath"
	"testing"

	"github.com/oncemq/oncemq/internal/testing/testkit"
)

// interruption is an empty reader that calls a function when it is read.
type interruption func()

func (f interruption) Read([]byte) (int, error) {
	f()
	return 0, io.EOF
}

func TestSimultaneousSavesOfOneNameLeaveTheFirstToFinish(t *testing.T) {
	src := newSource(t)
	slow, fast := src.backup(t), src.backup(t)
	dir := t.TempDir()
	path := filepath.Join(dir, "backup")
	overtake := interruption(func() {
		_, err := Save(bytes.NewReader(fast), path, 0)
		testkit.Must(t, err)
	})
	stream := io.MultiReader(bytes.NewReader(slow[:headerBytes]), overtake, bytes.NewReader(slow[headerBytes:]))
	if _, err := Save(stream, path, 0); !errors.Is(err, errExists) {
		t.Errorf("the slower Save returned %v", err)
	}
	if got, err := os.ReadFile(path); err != nil || !bytes.Equal(got, fast) {
		t.Errorf("the file is not the backup that was reported as saved; read error: %v", err)
	}
	if left, err := os.ReadDir(dir); err != nil || len(left) != 1 {
		t.Errorf("the directory has %v, %v", left, err)
	}
}

// The container in which the Helm chart prunes may have nowhere to write temporary files.
func TestCheckWithoutTemporarySpaceStillFindsATruncatedBackup(t *testing.T) {
	stream := newSource(t).backup(t)
	path := filepath.Join(t.TempDir(), "backup")
	t.Setenv("TMPDIR", filepath.Join(t.TempDir(), "missing"))
	for size, want := range map[int]error{len(stream): ErrUnchecked, len(stream) - 1: ErrCorrupt} {
		testkit.Must(t, os.WriteFile(path, stream[:size], 0o600))
		if err := Check(t.Context(), path); !errors.Is(err, want) {
			t.Errorf("with %d of %d bytes: %v, want %v", size, len(stream), err, want)
		}
	}
}
