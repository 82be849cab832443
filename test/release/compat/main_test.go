package compat

import (
	"bytes"
	"context"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/oncemq/oncemq/test/harness/breaks"
	"github.com/oncemq/oncemq/test/harness/checkout"
	"github.com/oncemq/oncemq/test/harness/cluster"
	"github.com/oncemq/oncemq/test/harness/oldversions"
)

// version is one side of a comparison: a released commit, or the working tree.
type version string

const today version = "today"

// release is the last release. Read only.
var release = version(oldversions.Last())

// tree returns the version's source directory.
func (v version) tree(t *testing.T) string {
	t.Helper()
	if v != today {
		return oldversions.Tree(t, string(v))
	}
	root, err := checkout.Root()
	check(t, err)
	return root
}

// binary returns the path of the version's oncemq binary.
func (v version) binary(t *testing.T) string {
	t.Helper()
	if v != today {
		return oldversions.Binary(t, string(v))
	}
	return cluster.Binary(t)
}

// surface is a set of statements that are true of a version, such as "oncemq serve: flag --dev".
type surface map[string]bool

func (s surface) add(format string, args ...any) { s[fmt.Sprintf(format, args...)] = true }

// missingFrom returns the statements of s that newer lacks, sorted.
func (s surface) missingFrom(newer surface) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(s)), func(statement string) bool { return newer[statement] })
}

// requireKept fails the test for each statement that was true of the release and no longer is, unless the accepted
// breaks have it under place.
func requireKept(t *testing.T, place string, before, now surface) {
	t.Helper()
	if len(before) == 0 {
		t.Fatalf("found nothing to compare in release %s", release)
	}
	breaks.Require(t, place, before.missingFrom(now), "restore it")
	t.Logf("%d statements in %s, %d today", len(before), release, len(now))
}

// requireOnlyAdditions reads a surface from the release and from the working tree, and compares them.
func requireOnlyAdditions(t *testing.T, place string, read func(*testing.T, version) surface) {
	requireKept(t, place, read(t, release), read(t, today))
}

// installed returns the path of a file that "make setup" creates. Without the file the test is
// skipped, or fails if ONCEMQ_SETUP is set.
func installed(t *testing.T, relative string) string {
	t.Helper()
	path := filepath.Join(today.tree(t), relative)
	if _, err := os.Stat(path); err != nil {
		if os.Getenv("ONCEMQ_SETUP") == "" {
			t.Skipf(`skipped: %s is missing; run "make setup"`, relative)
		}
		t.Fatal(err)
	}
	return path
}

// hangTimeout stops a child process that hangs. It is far above what any of them needs.
const hangTimeout = 15 * time.Minute

// run runs a program in dir and returns its standard output. The program must succeed.
func run(t *testing.T, dir, program string, args ...string) []byte {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), hangTimeout)
	defer cancel()
	var stderr bytes.Buffer
	cmd := exec.CommandContext(ctx, program, args...)
	cmd.Dir, cmd.Stderr = dir, &stderr
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%s: %v\n%s%s", strings.Join(cmd.Args, " "), err, out, stderr.Bytes())
	}
	return out
}

// testdata returns the absolute path of a file in this package's testdata directory.
func testdata(t *testing.T, name string) string {
	t.Helper()
	path, err := filepath.Abs(filepath.Join("testdata", name))
	check(t, err)
	return path
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
