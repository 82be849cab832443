package datadir_test

import (
	"errors"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/oncemq/oncemq/internal/storage"
	"github.com/oncemq/oncemq/internal/storage/datadir"
	"github.com/oncemq/oncemq/internal/storage/fsys"
	"github.com/oncemq/oncemq/internal/testing/testdisk"
	"github.com/oncemq/oncemq/internal/testing/testkit"
)

// join calls BeginJoin, Finish and Close.
func join(files fsys.FS, dir string, j datadir.JoinInfo) error {
	p, err := datadir.BeginJoin(files, dir)
	if err != nil {
		return err
	}
	return errors.Join(p.Finish(j), p.Close())
}

var testJoined = datadir.JoinInfo{
	Node: 4, Cluster: [16]byte{7}, Timeline: 3, Voters: []uint64{1, 2, 3},
	Members: map[uint64]string{1: "10.0.0.1:7000", 4: "mq4.example.org:7000"},
}

// After a join, the directory opens with the new node's identity, and cannot be joined as another node.
func TestJoinCreatesTheNewNodesDirectory(t *testing.T) {
	mem := testdisk.NewMemFS()
	if _, ok, err := datadir.LookupIdentity(mem, "/d"); ok || err != nil {
		t.Fatalf("before: %v, %v", ok, err)
	}
	for range 2 { // repeat the join, as a node does after a crash
		testkit.Must(t, join(mem, "/d", testJoined))
	}
	other := testJoined
	other.Node = 5
	if err := join(mem, "/d", other); !errors.Is(err, storage.ErrForeign) || !strings.Contains(err.Error(), "node 4") {
		t.Errorf("another node: %v", err)
	}
	s, ok, err := datadir.LookupIdentity(mem, "/d")
	if !ok || err != nil || s.Node != 4 || s.Cluster != testJoined.Cluster || s.Timeline != 3 {
		t.Errorf("identity %+v, %v, %v", s, ok, err)
	}
	d, err := datadir.Open(datadir.Options{Dir: "/d", FS: mem, Node: 4, Cluster: testJoined.Cluster})
	testkit.Must(t, err)
	defer d.Close()
	voters, err := d.Voters()
	members, err2 := d.Members()
	if !slices.Equal(voters, testJoined.Voters) || !maps.Equal(members, testJoined.Members) || err != nil || err2 != nil {
		t.Errorf("voters %v, members %v, %v, %v", voters, members, err, err2)
	}
	if err := join(mem, "/d", testJoined); !errors.Is(err, storage.ErrLocked) {
		t.Errorf("while it is open: %v", err)
	}
}

// After a power loss during a join, the directory is either complete or has no identity, and the join can be
// repeated.
func TestJoinCanBeRepeatedAfterACrash(t *testing.T) {
	complete, not := 0, 0
	for seed := range testkit.ByForm[uint64](120, 400) {
		before, step := testdisk.NewCrashDisk(), 0
		before.Unplug(func() bool { step++; return step > int(seed%40) })
		_ = join(before, "/d", testJoined)
		disk, _ := before.Crash(rand.New(rand.NewPCG(seed, 1)))
		if _, ok, err := datadir.LookupIdentity(disk, "/d"); err != nil {
			t.Fatalf("seed %d: %v", seed, err)
		} else if ok {
			complete++
		} else {
			not++
		}
		if err := join(disk, "/d", testJoined); err != nil {
			t.Fatalf("seed %d: again: %v", seed, err)
		}
		d, err := datadir.Open(datadir.Options{Dir: "/d", FS: disk, Node: 4, Cluster: testJoined.Cluster})
		if err != nil {
			t.Fatalf("seed %d: %v", seed, err)
		}
		if v, err := d.Voters(); err != nil || len(v) != 3 {
			t.Errorf("seed %d: voters %v, %v", seed, v, err)
		}
		if m, err := d.Members(); err != nil || len(m) != 2 {
			t.Errorf("seed %d: members %v, %v", seed, m, err)
		}
		d.Close()
	}
	if complete == 0 || not == 0 {
		t.Errorf("%d complete and %d incomplete directories, want some of each", complete, not)
	}
}
