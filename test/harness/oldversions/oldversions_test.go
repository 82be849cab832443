package oldversions

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
)

func git(t *testing.T, args ...string) string {
	t.Helper()
	identity := []string{"-c", "user.name=test", "-c", "user.email=test@example.com"}
	out, err := run(exec.Command("git", append(identity, args...)...))
	if err != nil {
		t.Fatal(err)
	}
	return out
}

// enterRepository changes to a new repository with two commits, and returns the older one.
func enterRepository(t *testing.T) (dir, older string) {
	t.Helper()
	dir = t.TempDir()
	t.Chdir(dir)
	git(t, "init", "-q")
	// Package checkout recognises the repository by this file.
	if err := errors.Join(os.Mkdir("test", 0o755), os.WriteFile("test/check.mk", nil, 0o644)); err != nil {
		t.Fatal(err)
	}
	for _, content := range []string{"old", "new"} {
		if err := os.WriteFile("file", []byte(content), 0o644); err != nil {
			t.Fatal(err)
		}
		git(t, "add", ".")
		git(t, "commit", "-q", "-m", content)
	}
	return dir, git(t, "rev-parse", "HEAD~")
}

func TestTreeHasTheFilesOfTheCommit(t *testing.T) {
	_, older := enterRepository(t)
	got, err := os.ReadFile(filepath.Join(Tree(t, older), "file"))
	if err != nil || string(got) != "old" {
		t.Fatalf("got %q, %v; want old", got, err)
	}
}

func TestShallowCloneNamesTheFix(t *testing.T) {
	dir, older := enterRepository(t)
	t.Chdir(t.TempDir())
	git(t, "clone", "-q", "--depth=1", "file://"+dir, ".")
	if _, err := Export(older); err == nil || !strings.Contains(err.Error(), "git fetch --unshallow") {
		t.Fatalf("got %v, want advice to unshallow", err)
	}
}

func TestEntryIsCreatedOnceAndOnlyIfComplete(t *testing.T) {
	_, commit := enterRepository(t)
	failure := errors.New("interrupted")
	_, err := Cached(commit, "entry", func(path string) error { return errors.Join(os.Mkdir(path, 0o755), failure) })
	if !errors.Is(err, failure) {
		t.Fatalf("got %v, want %v", err, failure)
	}
	var calls atomic.Int32
	var wg sync.WaitGroup
	for range 4 {
		wg.Go(func() {
			_, err := Cached(commit, "entry", func(path string) error { calls.Add(1); return os.Mkdir(path, 0o755) })
			if err != nil {
				t.Error(err)
			}
		})
	}
	wg.Wait()
	if calls.Load() != 1 {
		t.Fatalf("created %d times, want once", calls.Load())
	}
}
