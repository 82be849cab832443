package datadir_test

import (
	"errors"
	"fmt"
	"testing"

	"github.com/oncemq/oncemq/internal/storage"
	"github.com/oncemq/oncemq/internal/storage/datadir"
	"github.com/oncemq/oncemq/internal/storage/wal"
	"github.com/oncemq/oncemq/internal/testing/testdisk"
	"github.com/oncemq/oncemq/internal/testing/testkit"
)

func TestSetAsideKeepsEveryEarlierCopy(t *testing.T) {
	mem, info := testdisk.NewMemFS(), testJoined
	for _, info.Node = range []uint64{1, 2} {
		testkit.Must(t, join(mem, "/d", info))
		testkit.Must(t, datadir.SetAside(mem, "/d"))
	}
	for _, node := range []uint64{1, 2} {
		if id, _, err := datadir.LookupIdentity(mem, fmt.Sprint("/d/discarded-", node)); id.Node != node {
			t.Errorf("copy %d: %+v, %v", node, id, err)
		}
	}
}

func TestDataThatAppearsUnderAnOpenDirectoryIsLeftAlone(t *testing.T) {
	mem := testdisk.NewMemFS()
	d, err := datadir.Open(datadir.Options{Dir: "/d", FS: mem, Node: 1})
	testkit.Must(t, err)
	testkit.Must(t, join(mem, "/other", testJoined))
	testkit.Must(t, mem.Rename("/other/STAMP", "/d/STAMP"))
	testkit.Must(t, mem.MkdirAll("/d/gen-00000001", 0o700))
	if _, err := d.Install(wal.LogOptions{}); !errors.Is(err, storage.ErrForeign) {
		t.Errorf("removing unused generations: %v", err)
	}
	if err := d.SetCluster([16]byte{1}, 0); !errors.Is(err, storage.ErrForeign) {
		t.Errorf("replacing the identity file: %v", err)
	}
	testkit.Must(t, d.Close())
}

func TestOldIdentityFileDoesNotDeleteTheOnlyGeneration(t *testing.T) {
	mem := testdisk.NewMemFS()
	d, err := datadir.Open(datadir.Options{Dir: "/d", FS: mem, Node: 1})
	testkit.Must(t, err)
	log, err := d.OpenLog(wal.LogOptions{SegmentBytes: 1 << 20})
	testkit.Must(t, err)
	testkit.Must(t, log.Close())
	testkit.Must(t, mem.MkdirAll("/d/gen-00000001", 0o700))
	testkit.Must(t, mem.Rename("/d/log", "/d/gen-00000001/log"))
	if _, err := d.Install(wal.LogOptions{}); !errors.Is(err, storage.ErrCorrupt) {
		t.Errorf("starting: %v", err)
	}
	_, err = mem.Stat("/d/gen-00000001/log")
	testkit.Must(t, errors.Join(err, d.Close()))
}
