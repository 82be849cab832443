package replica

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state"
	"github.com/oncemq/oncemq/internal/cluster/offline"
	"github.com/oncemq/oncemq/internal/storage"
	"github.com/oncemq/oncemq/internal/storage/datadir"
	"github.com/oncemq/oncemq/internal/storage/fsys"
	"github.com/oncemq/oncemq/internal/testing/testdisk"
	"github.com/oncemq/oncemq/internal/testing/testkit"
)

// lostCluster runs and then kills a cluster of three, and returns the directory of one node as the survivor.
// Its last entries are only in its log.
func lostCluster(t *testing.T) (files fsys.FS, dir string, survivor command.NodeID, session command.SessionID) {
	t.Helper()
	boxes := map[command.NodeID]*chanMailbox{}
	disks := map[command.NodeID]fsys.FS{}
	c := newCluster(t, 3, func(o *Options) {
		realMachine(o)
		boxes[o.Node], disks[o.Node] = &chanMailbox{
			make(chan command.Effect, 1000),
			make(chan command.Epoch, 10),
		}, testdisk.NewMemFS()
		o.Mailbox, o.FS, o.Limits.SegmentBytes = boxes[o.Node], disks[o.Node], 64<<10
	})
	l := c.leader()
	if !l.Propose(command.Append(nil, &command.ConnOpen{Local: 7, Principal: "p", ContainerID: "c", Nonce: [16]byte{7}})) {
		t.Fatal("no epoch")
	}
	conn := boxes[l.id].want(t, command.EffectConnOpened).Detail.(*command.ConnOpened).Conn
	if !l.Propose(command.Append(nil, &command.SessionOpen{Conn: conn, Request: 1, Nonce: [16]byte{1}})) {
		t.Fatal("no epoch")
	}
	session = boxes[l.id].want(t, command.EffectSessionOpened).Tx.Session()
	for i := range 20 {
		if _, err := l.Request(t.Context(), &command.QueueCreate{Name: fmt.Sprint("q", i)}); err != nil {
			t.Fatal(err)
		}
	}
	c.awaitSameDigest()
	for id := range c.peers {
		c.kill(id)
	}
	return disks[l.id], c.dirs[l.id], l.id, session
}

// After two of three nodes are lost, the third continues alone on a new timeline with all of its data. It knows
// no session of the old timeline, and has no other members [8.7].
func TestForceNewCluster(t *testing.T) { testdisk.InSimulatedTime(t, testForceNewCluster) }

func testForceNewCluster(t *testing.T) {
	files, dir, id, session := lostCluster(t)
	before, err := offline.Preview(files, dir)
	if err != nil || before.Last < 23 || before.Commit > before.Last || before.Node != id ||
		len(before.Corruption) > 0 || before.LogLast != before.Last {
		t.Fatalf("%+v, %v", before, err)
	}
	cluster := [16]byte{0xAB}
	if err := offline.ForceNewCluster(offline.ForceOptions{
		Dir: dir, FS: files, Cluster: cluster,
		Timeline: before.Timeline + 1,
	}); err != nil {
		t.Fatal(err)
	}
	after, err := offline.Preview(files, dir)
	if err != nil || after.Cluster != cluster || after.Timeline != before.Timeline+1 || after.Last != before.Last ||
		len(after.Voters) != 1 || after.Queues != 20 {
		t.Fatalf("afterwards: %+v, %v", after, err)
	}
	box := &chanMailbox{make(chan command.Effect, 1000), make(chan command.Epoch, 10)}
	c := newCluster(t, 0, func(o *Options) {
		realMachine(o)
		o.Mailbox, o.FS = box, files
	})
	c.place(id)
	c.dirs[id] = dir
	m := c.start(id)
	c.wait("the survivor is ready", func() bool { return m.Ready() == nil })
	err = m.Read(t.Context(), func(s *state.View) {
		id, timeline, _ := s.Cluster()
		if id != cluster || timeline != before.Timeline+1 || len(s.Queues()) != 20 || s.Sessions() != 0 ||
			len(s.Members()) != 1 {
			t.Errorf("cluster %x, timeline %d, %d queues, %d sessions, members %+v", id, timeline, len(s.Queues()),
				s.Sessions(), s.Members())
		}
		if cfg, ok := s.Configuration(); !ok || len(cfg.Nodes()) != 1 {
			t.Errorf("configuration %+v", cfg)
		}
	})
	if err != nil {
		t.Fatal(err)
	}
	<-box.epochs
	if !m.Propose(command.Append(nil, &command.ConnOpen{Local: 8, Principal: "p", ContainerID: "c", Nonce: [16]byte{8}})) {
		t.Fatal("no epoch")
	}
	conn := box.want(t, command.EffectConnOpened).Detail.(*command.ConnOpened).Conn
	m.Propose(command.Append(nil, &command.Outcome{Conn: conn, Request: 1, Tx: command.NewTxID(session, 1), Decide: true}))
	if e := box.want(t, command.EffectOutcome); e.Outcome != command.TxExpired {
		t.Errorf("a transaction of the old timeline: %+v", e)
	}
}

func TestForcedRecoveryWithoutAnySegmentKeepsTheStoredStateOrRefuses(t *testing.T) {
	testdisk.InSimulatedTime(t, func(t *testing.T) {
		files, dir, id, _ := lostCluster(t)
		force := func(timeline uint16) error {
			return offline.ForceNewCluster(offline.ForceOptions{
				Dir: dir, FS: files, Cluster: [16]byte{byte(timeline)}, Timeline: timeline,
			})
		}
		testkit.Must(t, files.Rename(dir+"/log", dir+"/moved"))
		if err := force(1); !errors.Is(err, storage.ErrCorrupt) {
			t.Fatalf("with neither a log nor a stored state: %v", err)
		}
		testkit.Must(t, files.Rename(dir+"/moved", dir+"/log"))
		testkit.Must(t, force(1)) // stores the state
		testkit.Must(t, files.RemoveAll(dir+"/gen-00000001/log"))
		testkit.Must(t, force(2))

		c := newCluster(t, 0, func(o *Options) {
			realMachine(o)
			o.FS = files
		})
		c.place(id)
		c.dirs[id] = dir
		m := c.start(id)
		c.wait("the survivor is ready", func() bool { return m.Ready() == nil })
		testkit.Must(t, m.Read(t.Context(), func(s *state.View) {
			if len(s.Queues()) != 20 {
				t.Errorf("it has %d queues, want 20", len(s.Queues()))
			}
		}))
	})
}

// A survivor with a corrupt log keeps the entries before the corruption, and reports what it loses. One with a
// corrupt state rebuilds it, if the log still starts at the first entry.
func TestForceNewClusterFromCorruptDirectory(t *testing.T) {
	testdisk.InSimulatedTime(t, testForceNewClusterFromCorruptDirectory)
}

func testForceNewClusterFromCorruptDirectory(t *testing.T) {
	files, dir, _, _ := lostCluster(t)
	whole, err := offline.Preview(files, dir)
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"log", "state"} {
		copied, f := corruptCopy(t, files, dir, name)
		if short := f.Last < whole.Last && f.LogLast == whole.Last; short != (name == "log") {
			t.Errorf("%s: up to entry %d of %d, the log ends with %d", name, f.Last, whole.Last, f.LogLast)
		}
		if err := offline.ForceNewCluster(offline.ForceOptions{
			Dir: dir, FS: copied, Cluster: [16]byte{1},
			Timeline: 1,
		}); err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		if after, err := offline.Preview(copied, dir); err != nil || after.Last != f.Last || len(after.Corruption) > 0 ||
			name == "state" && after.Queues != 20 {
			t.Errorf("%s: afterwards %+v, %v", name, after, err)
		}
	}
	if _, err := offline.Preview(testdisk.NewMemFS(), dir); !errors.Is(err, datadir.ErrNotDataDir) {
		t.Errorf("nothing there: %v", err)
	}
}

// corruptCopy returns a copy of a directory with one bit flipped, in the log or in the state's manifest.
func corruptCopy(t *testing.T, files fsys.FS, dir, part string) (fsys.FS, *offline.Forecast) {
	t.Helper()
	names, err := files.List(dir + "/" + part)
	if err != nil {
		t.Fatal(err)
	}
	for seed := range uint64(500) {
		copied := testdisk.CrashFS(files, 1, 100)
		for _, name := range names {
			if strings.HasPrefix(name, "MANIFEST") || name == "0000000000000001.seg" {
				if _, err := testdisk.FlipBit(copied, dir+"/"+part+"/"+name, rand.New(rand.NewPCG(seed, 1))); err != nil {
					t.Fatal(err)
				}
			}
		}
		if f, err := offline.Preview(copied, dir); err == nil && len(f.Corruption) > 0 {
			return copied, f
		}
	}
	t.Fatal("no changed bit was found")
	return nil, nil
}
