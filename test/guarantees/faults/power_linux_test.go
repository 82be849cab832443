package faults

import (
	"bytes"
	"context"
	"errors"
	"math/rand/v2"
	"os/exec"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/testing/testkit"
	"github.com/oncemq/oncemq/test/harness/cluster"
	"github.com/oncemq/oncemq/test/harness/volume"
)

// cachedDisk is a cloud volume with a write cache. Unlike a LoopDisk, it also loses what was written but not flushed.
type cachedDisk struct {
	*volume.Volume
	sc   *Scenario
	path string
}

// onEachFileSystem runs a test with the Options.Disks for ext4, and with that for XFS.
func onEachFileSystem(t *testing.T, test func(t *testing.T, disks func(*Scenario, int) Disk)) {
	t.Helper()
	Need(t, "mkfs.ext4", "mkfs.xfs", "mount", "losetup")
	for _, name := range []string{"ext4", "xfs"} {
		t.Run(name, func(t *testing.T) {
			test(t, func(sc *Scenario, node int) Disk { return newCachedDisk(sc, node, name) })
		})
	}
}

func newCachedDisk(sc *Scenario, node int, fileSystem string) Disk {
	config := volume.Config{Limits: volume.Cloud, FileSystem: fileSystem, Bytes: 4 << 30, Volatile: true}
	v, err := volume.New(sc.dir, config)
	if errors.Is(err, volume.ErrNoFUSE) {
		testkit.Lacks(sc.tb, "%v", err)
	}
	testkit.Must(sc.tb, err)
	d := &cachedDisk{Volume: v, sc: sc, path: sc.mountPoint(node)}
	sc.tb.Cleanup(func() {
		_ = exec.Command("umount", d.path).Run()
		_ = d.Close()
	})
	d.mount()
	return d
}

// Path returns the mount point.
func (d *cachedDisk) Path() string { return d.path }

func (d *cachedDisk) mount() {
	device, err := d.Attach()
	testkit.Must(d.sc.tb, err)
	testkit.Must(d.sc.tb, volume.Mount(device, d.path))
}

// reboot cuts the power and mounts the disk again. It keeps that share of the cache, and returns the lost sectors.
func (d *cachedDisk) reboot(keep float64) int {
	d.Cache.PowerOff()
	d.sc.run("umount", d.path)
	lost, err := d.Cache.PowerOn(keep)
	testkit.Must(d.sc.tb, err)
	d.mount()
	return lost
}

func (d *cachedDisk) shell(script string) { d.sc.run("sh", "-exc", "cd "+d.path+"\n"+script) }

// cutInFlush cuts the victims' power in a flush of the first one, or after 3 s without it. It returns the lost sectors.
func (sc *Scenario) cutInFlush(flush int, victims []*cluster.Node) (lost int) {
	diskOf := func(n *cluster.Node) *cachedDisk { return sc.disks[n.ID].(*cachedDisk) }
	dark := make(chan struct{})
	cut := sync.OnceFunc(func() {
		for _, n := range victims {
			n.Signal(syscall.SIGKILL)
			diskOf(n).Cache.PowerOff()
		}
		close(dark)
	})
	diskOf(victims[0]).Cache.Arm(flush, cut)
	defer time.AfterFunc(3*time.Second, cut).Stop()
	<-dark
	for _, n := range victims {
		n.Wait()
		lost += diskOf(n).reboot([]float64{0, 0.5, 0.95, 1}[rand.N(4)])
		sc.Note("power loss of node %d", n.ID)
	}
	return lost
}

// This is the control of the next test.
//
// Row 39.
func TestPowerCutLosesExactlyWhatWasNotFlushed(t *testing.T) {
	testkit.LongOnly(t)
	onEachFileSystem(t, checkPowerCut)
}

func checkPowerCut(t *testing.T, disks func(*Scenario, int) Disk) {
	sc := New(t, Options{})
	d := disks(sc, 1).(*cachedDisk)
	d.shell(`dd if=/dev/urandom of=synced bs=1M count=1
		cp synced overwritten
		sync synced overwritten .`)
	cluster.CLI(t, sc.Leader().Admin, "", "backup", "create", d.path+"/nightly")
	d.shell(`dd if=/dev/zero of=overwritten bs=1M count=1 oflag=direct conv=notrunc
		cp synced unsynced`)
	if d.reboot(0) == 0 {
		t.Error("the cache held nothing")
	}
	d.shell(`test -s synced
		cmp synced overwritten
		test ! -s unsynced
		test -s nightly
		test -z "$(find . -name '*.part')"`)
}

// One, two or all nodes lose power during a flush, and often again while they start. Small segments make the logs
// turn over.
//
// Row 39.
func TestPowerCutsDuringFlushesLoseNothing(t *testing.T) {
	testkit.LongOnly(t)
	onEachFileSystem(t, func(t *testing.T, disks func(*Scenario, int) Disk) {
		sc := New(t, Options{Disks: disks, Flags: []string{"--set=log-segment=256KiB", "--set=flush-log=1MiB"}})
		sc.cutRepeatedly(t, func() {})
	})
}

// The same while a backlog grows, so that no segment is recycled and the nodes write zeros beside their appends.
//
// Row 39.
func TestPowerCutsLoseNothingOfAGrowingBacklog(t *testing.T) {
	testkit.LongOnly(t)
	onEachFileSystem(t, func(t *testing.T, disks func(*Scenario, int) Disk) {
		sc := New(t, Options{Disks: disks, Flags: []string{"--set=log-segment=2MiB", "--set=flush-log=8MiB"}})
		b := &backlog{sc: sc}
		sc.cutRepeatedly(t, b.grow)
		b.check()
	})
}

// backlog is a queue of numbered messages that nobody consumes.
type backlog struct {
	sc      *Scenario
	sender  *oncemq.Sender
	sending sync.WaitGroup
	sent    int
}

func backlogBody(n int) []byte {
	body := make([]byte, 64<<10)
	_, _ = rand.NewChaCha8([32]byte{byte(n), byte(n >> 8)}).Read(body)
	return body
}

// grow waits for the previous call's sends, and starts to send about two segments more.
func (b *backlog) grow() {
	b.sending.Wait()
	if b.sender == nil {
		_, b.sender = b.sc.store("backlog", 0, 0)
	}
	b.sending.Go(func() {
		ctx, cancel := context.WithTimeout(b.sc.tb.Context(), testkit.Patience)
		defer cancel()
		for range 64 {
			if err := b.sender.Send(ctx, oncemq.NewMessage(backlogBody(b.sent))); err != nil {
				b.sc.tb.Errorf("sending message %d: %v", b.sent, err)
				return
			}
			b.sent++
		}
	})
}

// check reads the whole backlog from each node.
func (b *backlog) check() {
	b.sending.Wait()
	t := b.sc.tb
	b.sc.ctx = t.Context() // that of the workload has ended
	for _, n := range b.sc.Nodes {
		n.AwaitDepth("backlog", b.sent)
		session := b.sc.session(b.sc.urls(n.ID - 1))
		browser, err := session.NewReceiver(t.Context(), "backlog", &oncemq.ReceiverOptions{Browse: true})
		testkit.Must(t, err)
		for i := range b.sent {
			d, err := browser.Receive(t.Context())
			testkit.Must(t, err)
			if !bytes.Equal(d.Message.Data, backlogBody(i)) {
				t.Fatalf("node %d has another body for message %d", n.ID, i)
			}
		}
	}
	t.Logf("each node has all %d messages", b.sent)
}

// cutRepeatedly cuts the power of random nodes under the demo's workload. Each round begins with a call of begin.
// The two file systems share the rounds of ONCEMQ_LOSSES.
func (sc *Scenario) cutRepeatedly(t *testing.T, begin func()) {
	cuts, lost := 0, 0
	sc.Run(func() {
		for range (setting(t, "ONCEMQ_LOSSES", 50) + 1) / 2 {
			begin()
			var victims []*cluster.Node
			for _, i := range rand.Perm(nodes)[:min(nodes, 1+rand.N(5))] {
				victims = append(victims, sc.Nodes[i])
			}
			for _, flushes := range []int{200, 25}[:1+rand.N(2)] {
				cuts++
				lost += sc.cutInFlush(1+rand.N(flushes), victims)
				for _, n := range victims {
					n.Start()
				}
			}
			for _, n := range victims {
				n.WaitReady()
			}
			sc.Commits(progress, 3*failover)
		}
	})
	for _, n := range sc.Nodes {
		if n.CountInLog(recoveryMessage) > 0 {
			t.Errorf("node %d has taken its data for corrupt", n.ID)
		}
	}
	t.Logf("%d cuts lost %d cached sectors", cuts, lost)
	if lost == 0 {
		t.Error("no cut has lost anything")
	}
}
