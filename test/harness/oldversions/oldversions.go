// Package oldversions gives tests the source tree and the binary of a released commit.
//
// Both come from the checkout's own git history and are cached under .cache/released/COMMIT. All functions are
// safe for concurrent use, also from several test processes: one process does the work and the others wait for
// it.
package oldversions

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/oncemq/oncemq/test/harness/checkout"
)

// Commits lists the releases, oldest first. To add a release, add its commit here.
var Commits = []string{
	"22f7a1b",  // v0.2.0
	"5258348",  // v0.3.0
	"69d8b9a3", // v0.4.0
	"78410a60", // v0.5.0
	"55c2d196", // v0.6.0
	"5c1c05fa", // v0.7.0
	"06310606", // v0.8.0
	"3517cc2a", // v0.9.0
	"b4ad783e", // v0.10.0
	"c82ef1fd", // v0.11.0
}

// Last returns the commit of the last release, whose programs must keep working.
func Last() string { return Commits[len(Commits)-1] }

// Export returns a directory with the files of commit. Callers share it and must not change it.
func Export(commit string) (string, error) {
	return Cached(commit, "src", func(dir string) error {
		root, err := checkout.Root()
		if err != nil {
			return err
		}
		if err := checkPresent(root, commit); err != nil {
			return err
		}
		if err := os.Mkdir(dir, 0o755); err != nil {
			return err
		}
		archive := dir + ".tar"
		if _, err := run(exec.Command("git", "-C", root, "archive", "-o", archive, commit)); err != nil {
			return err
		}
		_, err = run(exec.Command("tar", "-x", "-f", archive, "-C", dir))
		return errors.Join(err, os.Remove(archive))
	})
}

// Build returns the path of the oncemq binary built from commit.
func Build(commit string) (string, error) {
	src, err := Export(commit)
	if err != nil {
		return "", err
	}
	return Cached(commit, "oncemq", func(path string) error {
		// With -trimpath, the build cache is hit wherever the checkout is.
		cmd := exec.Command("go", "build", "-trimpath", "-buildvcs=false", "-ldflags=-s", "-o", path, "./cmd/oncemq")
		cmd.Dir = src
		cmd.Env = append(os.Environ(), "GOWORK=off")
		_, err := run(cmd)
		return err
	})
}

// Tree is Export for tests: an error fails the test.
func Tree(tb testing.TB, commit string) string {
	tb.Helper()
	dir, err := Export(commit)
	if err != nil {
		tb.Fatal(err)
	}
	return dir
}

// Binary is Build for tests: an error fails the test.
func Binary(tb testing.TB, commit string) string {
	tb.Helper()
	path, err := Build(commit)
	if err != nil {
		tb.Fatal(err)
	}
	return path
}

// Cached returns the path .cache/released/COMMIT/NAME. If nothing is there yet, it calls create to
// write a file or directory at a temporary path, and moves that into place. A create that fails
// or is killed therefore leaves no entry. The result must depend on the commit alone.
func Cached(commit, name string, create func(path string) error) (path string, err error) {
	root, err := checkout.Root()
	if err != nil {
		return "", err
	}
	path = filepath.Join(root, ".cache", "released", commit, name)
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return "", err
	}
	lock, err := os.Create(path + ".lock")
	if err != nil {
		return "", err
	}
	defer func() { err = errors.Join(err, lock.Close()) }()
	if err := syscall.Flock(int(lock.Fd()), syscall.LOCK_EX); err != nil {
		return "", fmt.Errorf("locking %s: %w", lock.Name(), err)
	}
	if _, err := os.Stat(path); err == nil {
		return path, nil
	}
	partial := path + ".partial"
	if err := os.RemoveAll(partial); err != nil {
		return "", err
	}
	if err := create(partial); err != nil {
		return "", fmt.Errorf("release %s: %w", commit, err)
	}
	return path, os.Rename(partial, path)
}

// checkPresent explains why the repository at root lacks commit, if it does.
func checkPresent(root, commit string) error {
	if _, err := run(exec.Command("git", "-C", root, "cat-file", "-e", commit+"^{commit}")); err == nil {
		return nil
	}
	shallow, err := run(exec.Command("git", "-C", root, "rev-parse", "--is-shallow-repository"))
	if err != nil {
		return err
	}
	if shallow == "true" {
		return errors.New(`this shallow clone does not contain the commit; run "git fetch --unshallow"`)
	}
	return errors.New("the commit is not in this repository")
}

// run returns the trimmed standard output of cmd. Its error includes the standard error.
func run(cmd *exec.Cmd) (string, error) {
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("%s: %w\n%s", strings.Join(cmd.Args, " "), err, stderr.Bytes())
	}
	return strings.TrimSpace(string(out)), nil
}
