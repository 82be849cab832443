package replica

import (
	"errors"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/cluster/diskspace"
	"github.com/oncemq/oncemq/internal/storage/fsys"
	"github.com/oncemq/oncemq/internal/testing/testdisk"
	"github.com/oncemq/oncemq/internal/testing/testkit"
)

// fullDisks are disks that a test can make full, so that writes fail with ENOSPC.
type fullDisks struct {
	files map[command.NodeID]fsys.FS
	full  map[command.NodeID]*atomic.Bool
}

// newFullDisks returns three disks. When they are full, writes fail for the files whose paths contain pathPart.
func newFullDisks(pathPart string) *fullDisks {
	d := &fullDisks{map[command.NodeID]fsys.FS{}, map[command.NodeID]*atomic.Bool{}}
	for id := command.NodeID(1); id <= 3; id++ {
		full := new(atomic.Bool)
		d.full[id] = full
		d.files[id] = testdisk.FaultFS(testdisk.NewMemFS(), func(name string, bytes int) testdisk.Fault {
			if full.Load() && bytes > 0 && strings.Contains(name, pathPart) {
				return testdisk.Fault{Err: syscall.ENOSPC, Bytes: bytes / 2}
			}
			return testdisk.Fault{}
		})
	}
	return d
}

// A full disk stops no node. A full leader transfers leadership, one full node does not hold up the cluster,
// and two make writes wait. Once there is space again, everything continues and nothing is lost.
// Covers rows 49 and 50 of faults.md.
func TestFullDisksStall(t *testing.T) { testdisk.InSimulatedTime(t, testFullDisksStall) }

func testFullDisksStall(t *testing.T) {
	disks := newFullDisks("")
	c := newCluster(t, 3, func(o *Options) {
		realMachine(o)
		o.FS = disks.files[o.Node]
		o.Limits.SegmentBytes, o.Limits.LogFlushBytes, o.Limits.MaintainEvery = 1<<20, 16<<10, 20*time.Millisecond
	})
	capacity := func(want command.Capacity) {
		t.Helper()
		c.wait("the cluster's capacity is "+want.String(), func() bool {
			for _, m := range c.nodes {
				if !disks.full[m.id].Load() && m.Room() != want {
					return false
				}
			}
			return true
		})
	}
	first := c.leader()
	disks.full[first.id].Store(true)
	first.Propose(body("a write for the full disk"))
	c.wait("another leads", func() bool { l := c.leader(); return l != nil && l.id != first.id })
	if got := first.CapacityStatus(); got.Disk != command.CapacityFull || !got.Waiting {
		t.Errorf("the full node reports %+v", got)
	}
	for n := range 50 {
		c.write(c.leader(), string(rune('a'+n%26)))
	}
	capacity(command.CapacityOK) // only one of three is full
	second := c.leader()
	disks.full[second.id].Store(true)
	second.Propose(body("only one node has space"))
	third := c.nodes[6-first.id-second.id]
	if err := third.Live(); err != nil {
		t.Fatal(err)
	}
	c.wait("two are full", func() bool { return second.CapacityStatus().Waiting && first.CapacityStatus().Waiting })
	disks.full[first.id].Store(false)
	c.wait("the first has space again", func() bool { return !first.CapacityStatus().Waiting })
	disks.full[second.id].Store(false)
	// Wait for this, because closing a node while a write of the state is waiting leaves its files open.
	c.wait("the second has space again", func() bool { return !second.CapacityStatus().Waiting })
	c.ready()
	capacity(command.CapacityOK)
	for _, m := range c.nodes {
		if err := m.Live(); err != nil {
			t.Errorf("node %d: %v", m.id, err)
		}
	}
	c.awaitSameDigest()
}

// A node that is killed with a full disk catches up when it restarts with free space.
func TestKilledWithAFullDisk(t *testing.T) { testdisk.InSimulatedTime(t, testKilledWithAFullDisk) }

func testKilledWithAFullDisk(t *testing.T) {
	disks := newFullDisks("/log/") // only the log, because a waiting write of Pebble ends only with the process
	c := newCluster(t, 3, func(o *Options) { realMachine(o); o.FS = disks.files[o.Node] })
	m := c.follower()
	disks.full[m.id].Store(true)
	for range 50 {
		c.write(c.leader(), "x")
	}
	c.wait("the append waits", func() bool { return m.CapacityStatus().Waiting })
	c.kill(m.id)
	disks.full[m.id].Store(false)
	c.start(m.id)
	c.ready()
	c.awaitSameDigest()
}

// The reserve is released when the disk is nearly full, and recreated when there is space. On a single node,
// that disk decides the cluster's level.
func TestReserveIsGivenBack(t *testing.T) { testdisk.InSimulatedTime(t, testReserveIsGivenBack) }

func testReserveIsGivenBack(t *testing.T) {
	disk := &testdisk.SmallDisk{FS: testdisk.NewMemFS()}
	disk.Free.Store(500 << 20)
	c := newCluster(t, 1, func(o *Options) { realMachine(o); o.FS, o.Limits.ReserveBytes = disk, 40<<20 })
	m := c.leader()
	want := func(capacity command.Capacity, held int64) {
		t.Helper()
		c.wait("capacity "+capacity.String(), func() bool {
			got := m.CapacityStatus()
			return got.Disk == capacity && got.Cluster.Disk == capacity && got.Held == (held > 0) && disk.Held() == held
		})
	}
	want(command.CapacityOK, 40<<20)
	disk.Free.Store(110 << 20) // 70 MiB besides the reserve
	want(command.CapacityLow, 40<<20)
	disk.Free.Store(50 << 20)
	want(command.CapacityFull, 0)
	disk.Free.Store(78 << 20)         // 38 MiB if the reserve were recreated
	testdisk.Advance(2 * time.Second) // the disk is measured once a second
	testkit.Must(t, m.Live())
	want(command.CapacityFull, 0)
	disk.Free.Store(500 << 20)
	want(command.CapacityOK, 40<<20)
}

// Each node's memory budget reaches the state on all nodes, and the smallest one applies.
func TestMemoryBudget(t *testing.T) { testdisk.InSimulatedTime(t, testMemoryBudget) }

func testMemoryBudget(t *testing.T) {
	c := newCluster(t, 3, func(o *Options) { realMachine(o); o.Limits.StateBytes = int64(o.Node) << 30 })
	c.wait("the smallest budget", func() bool {
		for _, m := range c.nodes {
			if got := m.CapacityStatus().Cluster; got.Budget != 1<<30 || got.Overall != command.CapacityOK {
				return false
			}
		}
		return true
	})
}

func TestTooSmallDiskIsRefusedUnlessTheDirectoryHasRunOnIt(t *testing.T) {
	disk := testdisk.NewCrashDisk()
	options := smallOptions(disk, &recordingMailbox{})
	options.testAnyDisk, options.Limits.SegmentBytes = false, 1<<20
	for _, c := range []struct {
		capacity int64
		want     error
	}{{100 << 20, diskspace.ErrTooSmall}, {100 << 20, diskspace.ErrTooSmall}, {300 << 20, nil}, {100 << 20, nil}} {
		disk.SetCapacity(c.capacity)
		r, err := Open(options)
		if err == nil {
			err = r.Close()
		}
		if !errors.Is(err, c.want) {
			t.Fatalf("on %d MiB: %v, want %v", c.capacity>>20, err, c.want)
		}
	}
}

// A node whose disk is smaller than the others' cannot write the sends that precede a purge in the log. It catches up
// while the cluster is idle.
func TestFullNodeSkipsPurgedMessages(t *testing.T) {
	testkit.Slow(t)
	for name, lag := range map[string]fullNodeLag{
		"beyond the bytes in flight":       {bytes: maxInflightBytes + 1<<20, long: true},
		"within the leader's last segment": {bytes: 1},
		"with a new leader":                {bytes: 3 << 20, election: true},
		"after a checkpoint did not fit":   {bytes: 3 << 20, retain: 1 << 20, beforePurge: 2 * logStuckAfter},
	} {
		t.Run(name, func(t *testing.T) {
			if lag.long {
				testkit.LongOnly(t)
			}
			testdisk.InSimulatedTime(t, lag.catchUp)
		})
	}
}

// fullNodeLag describes what happens between the moment when a node's disk is full and the purge.
type fullNodeLag struct {
	bytes       int // of further messages
	election    bool
	retain      int64 // Limits.RetainBytes
	beforePurge time.Duration
	long        bool // the case runs only in the long form
}

func (lag fullNodeLag) catchUp(t *testing.T) {
	disk := testdisk.NewCrashDisk()
	disk.SetCapacity(12 << 20)
	boxes := map[command.NodeID]*chanMailbox{}
	c := newCluster(t, 3, func(o *Options) {
		realMachine(o)
		o.Limits.SegmentBytes, o.Limits.ReserveBytes = 1<<20, 1<<20
		o.Limits.RetainBytes = lag.retain
		boxes[o.Node] = &chanMailbox{make(chan command.Effect, 1000), make(chan command.Epoch, 10)}
		o.Mailbox = boxes[o.Node]
		if o.Node == 3 {
			o.FS, o.testAnyDisk = disk, true
		}
	})
	n := &smallNode{Replica: c.nodes[1].Replica, t: t, box: boxes[1], disk: disk}
	n.connect()
	n.request(&command.QueueCreate{Name: smallQueues[0]})
	traffic := func() (queue, size int) { return 0, 100_000 }
	full := c.nodes[3]
	c.wait("the small disk is full", func() bool {
		n.send(traffic, 1)
		return full.CapacityStatus().Waiting
	})
	n.send(traffic, lag.bytes)
	if lag.election {
		c.wait("a node with space leads", func() bool { return c.leader() != full })
		old := c.leader()
		testkit.Must(t, old.Transfer(t.Context(), 3-old.id))
	}
	testdisk.Advance(lag.beforePurge)
	n.request(&command.QueuePurge{Name: smallQueues[0]})
	purged, purgedAt := n.Status().Applied, time.Now()
	c.wait("it has applied the purge", func() bool {
		if errors.Is(full.Live(), ErrInstalled) {
			c.kill(3)
			full = c.start(3)
		}
		return full.Status().Applied >= purged
	})
	if took := time.Since(purgedAt); took >= full.opts.Limits.OfferFor/2 {
		t.Errorf("it took %v, so it has waited for a checkpoint to expire", took)
	}
	c.awaitSameDigest()
	c.wait("it has space again", func() bool { return full.CapacityStatus().Disk == command.CapacityOK })
}
