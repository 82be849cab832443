package datadir_test

import (
	"errors"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/oncemq/oncemq/internal/storage"
	"github.com/oncemq/oncemq/internal/storage/datadir"
	"github.com/oncemq/oncemq/internal/testing/testkit"
)

// filesIn returns the contents of every file below dir, by path.
func filesIn(t *testing.T, dir string) map[string]string {
	t.Helper()
	all := map[string]string{}
	err := filepath.WalkDir(dir, func(path string, e os.DirEntry, err error) error {
		if err != nil || e.IsDir() {
			return err
		}
		b, err := os.ReadFile(path)
		all[path] = string(b)
		return err
	})
	testkit.Must(t, err)
	return all
}

// A binary that does not know the state's level writes nothing. A corrupt LEVEL file is ignored and rewritten
// [7.1].
func TestLevelFile(t *testing.T) {
	dir := t.TempDir()
	d, err := datadir.Open(datadir.Options{Dir: dir, Node: 1})
	testkit.Must(t, err)
	const version = "v0.2.0 \"quoted\"\nand more"
	testkit.Must(t, errors.Join(d.SetLevel(1, ""), d.SetLevel(2, version), d.Close()))
	before := filesIn(t, dir)
	tooHigh := errors.New("level too high")
	refuse := func(level uint32, by string) error {
		if level != 2 || by != version {
			t.Errorf("level %d by %q", level, by)
		}
		return tooHigh
	}
	if _, err := datadir.Open(datadir.Options{Dir: dir, Node: 1, CheckLevel: refuse}); !errors.Is(err, tooHigh) ||
		!errors.Is(err, storage.ErrVersion) || !strings.Contains(err.Error(), "nothing was written") {
		t.Error(err)
	}
	if after := filesIn(t, dir); !maps.Equal(before, after) {
		t.Error("something was written")
	}
	path := filepath.Join(dir, datadir.LevelName)
	testkit.Must(t, os.WriteFile(path, []byte("level 3\nversion \"\"\ncrc32c 00000000\n"), 0o666))
	d, err = datadir.Open(datadir.Options{Dir: dir, Node: 1, CheckLevel: refuse})
	testkit.Must(t, err)
	defer d.Close()
	testkit.Must(t, d.SetLevel(2, version))
	if b, err := os.ReadFile(path); err != nil || string(b) != before[path] {
		t.Errorf("not written again: %q %v", b, err)
	}
}

// The skip list can be read back. A corrupt list is ErrCorrupt, because a node must not apply an entry that all
// others skip [4.4].
func TestSkipFile(t *testing.T) {
	dir := t.TempDir()
	d, err := datadir.Open(datadir.Options{Dir: dir, Node: 1})
	testkit.Must(t, err)
	defer d.Close()
	if s, err := d.Skips(); s != nil || err != nil {
		t.Fatalf("%v %v", s, err)
	}
	want := []datadir.Skip{{7, 2}, {7, 3}, {1 << 60, 1}}
	testkit.Must(t, d.SetSkips([]datadir.Skip{want[2], want[1], want[0], want[1]}))
	if got, err := d.Skips(); err != nil || !slices.Equal(got, want) {
		t.Fatalf("%v %v", got, err)
	}
	path := filepath.Join(dir, datadir.SkipName)
	b, err := os.ReadFile(path)
	testkit.Must(t, err)
	for _, bad := range []string{
		"", string(b[:len(b)-1]), strings.Replace(string(b), "7", "8", 1),
		string(datadir.AppendChecksumLine([]byte("index x term 1\n"))),
	} {
		testkit.Must(t, os.WriteFile(path, []byte(bad), 0o666))
		if s, err := d.Skips(); !errors.Is(err, storage.ErrCorrupt) {
			t.Errorf("%q: %v %v", bad, s, err)
		}
	}
	testkit.Must(t, d.SetSkips(nil))
	if s, err := d.Skips(); s != nil || err != nil {
		t.Errorf("%v %v", s, err)
	}
}
