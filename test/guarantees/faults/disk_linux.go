package faults

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/oncemq/oncemq/internal/testing/testkit"
	"github.com/oncemq/oncemq/test/harness/cluster"
)

// Disk is a file system for one node's data.
type Disk interface {
	// Path returns the mount point.
	Path() string
}

// run runs a program, and fails the test with its output unless it succeeds.
func (sc *Scenario) run(name string, args ...string) {
	sc.tb.Helper()
	if out, err := exec.Command(name, args...).CombinedOutput(); err != nil {
		sc.tb.Fatalf("%s %s: %v: %s", name, strings.Join(args, " "), err, out)
	}
}

// mountPoint creates a directory for a node's disk.
func (sc *Scenario) mountPoint(node int) string {
	sc.tb.Helper()
	path := filepath.Join(sc.dir, fmt.Sprintf("disk%d", node))
	if err := os.Mkdir(path, 0o755); err != nil {
		sc.tb.Fatal(err)
	}
	sc.tb.Cleanup(func() { _ = unix.Unmount(path, unix.MNT_DETACH) })
	return path
}

// LoopDisk is an ext4 image on a loop device. It can lose power.
type LoopDisk struct {
	image, path string
}

// Path returns the mount point.
func (d *LoopDisk) Path() string { return d.path }

// NewLoopDisk creates and mounts a LoopDisk. It can be used as Options.Disks.
func NewLoopDisk(sc *Scenario, node int) Disk {
	sc.tb.Helper()
	d := &LoopDisk{image: filepath.Join(sc.dir, fmt.Sprintf("disk%d.img", node))}
	if err := os.WriteFile(d.image, nil, 0o600); err != nil {
		sc.tb.Fatal(err)
	}
	if err := os.Truncate(d.image, 1<<30); err != nil {
		sc.tb.Fatal(err)
	}
	sc.run("mkfs.ext4", "-q", "-F", "-m", "0", d.image) // no blocks reserved for root, as which the tests run
	d.path = sc.mountPoint(node)
	if out, err := d.mount(); err != nil {
		testkit.Lacks(sc.tb, "needs loop devices and ext4: %v: %s", err, out)
	}
	return d
}

// mount mounts the image on a loop device that is released on unmount.
func (d *LoopDisk) mount() ([]byte, error) {
	return exec.Command("mount", "-o", "loop,errors=remount-ro", d.image, d.path).CombinedOutput()
}

// This ioctl and flag shut a file system down without flushing its journal. As after a power cut, unsynced data
// is lost. Every later operation fails.
const (
	fsIocShutdown        = 0x8004587d
	fsShutdownNoLogFlush = 2
)

// PowerLoss shuts down the nodes' file systems, kills the nodes, and mounts their disks again.
func (sc *Scenario) PowerLoss(list ...*cluster.Node) {
	sc.tb.Helper()
	for _, n := range list {
		f, err := os.Open(sc.disks[n.ID].Path())
		if err != nil {
			sc.tb.Fatal(err)
		}
		n.ExpectEnd() // it may exit on an I/O error before it is killed
		if err := unix.IoctlSetPointerInt(int(f.Fd()), fsIocShutdown, fsShutdownNoLogFlush); err != nil {
			sc.tb.Fatalf("stopping the file system %s: %v", f.Name(), err)
		}
		_ = f.Close()
		sc.Note("power loss of node %d", n.ID)
	}
	sc.Kill(list...)
	for _, n := range list {
		sc.Remount(n)
	}
}

// Remount unmounts and mounts the LoopDisk of a node that has exited.
func (sc *Scenario) Remount(n *cluster.Node) {
	sc.tb.Helper()
	d := sc.disks[n.ID].(*LoopDisk)
	sc.Until(10*time.Second, "the disk to be free", func() bool { return unix.Unmount(d.path, 0) == nil })
	if out, err := d.mount(); err != nil {
		sc.tb.Fatalf("mounting %s again: %v: %s", d.image, err, out)
	}
}

// FailDisk triggers a file system error on a node's LoopDisk, which makes it read-only. The node is expected to
// exit.
func (sc *Scenario) FailDisk(n *cluster.Node) {
	sc.tb.Helper()
	n.ExpectEnd()
	d := sc.disks[n.ID].(*LoopDisk)
	out, err := exec.Command("losetup", "-n", "-O", "NAME", "-j", d.image).Output()
	if err != nil {
		sc.tb.Fatal(err)
	}
	trigger := filepath.Join("/sys/fs/ext4", filepath.Base(strings.TrimSpace(string(out))), "trigger_fs_error")
	if err := os.WriteFile(trigger, []byte("by a test"), 0); err != nil {
		testkit.Lacks(sc.tb, "needs %s: %v", trigger, err)
	}
	sc.Note("the disk of node %d is read-only", n.ID)
}

// TinyDisk is a small file system in memory.
type TinyDisk struct{ path string }

// Path returns the mount point.
func (d *TinyDisk) Path() string { return d.path }

// NewTinyDisk returns an Options.Disks that creates file systems of the given size.
func NewTinyDisk(bytes int) func(sc *Scenario, node int) Disk {
	return func(sc *Scenario, node int) Disk {
		sc.tb.Helper()
		d := &TinyDisk{path: sc.mountPoint(node)}
		if err := unix.Mount("tmpfs", d.path, "tmpfs", 0, fmt.Sprintf("size=%d,mode=755", bytes)); err != nil {
			sc.tb.Fatalf("mounting a tmpfs on %s: %v", d.path, err)
		}
		return d
	}
}

// Fill fills a node's disk until only left bytes are free. The returned function frees the space again.
func (sc *Scenario) Fill(n *cluster.Node, left int64) (empty func()) {
	sc.tb.Helper()
	var st unix.Statfs_t
	path := sc.disks[n.ID].Path()
	if err := unix.Statfs(path, &st); err != nil {
		sc.tb.Fatal(err)
	}
	f, err := os.CreateTemp(path, "filler")
	if err != nil {
		sc.tb.Fatal(err)
	}
	filler := f.Name()
	for size := int64(st.Bavail)*st.Bsize - left; size > 0; size -= max(left, 64<<10) {
		// The node is writing too, so a little less may fit.
		if err = unix.Fallocate(int(f.Fd()), 0, 0, size); !errors.Is(err, unix.ENOSPC) {
			break
		}
	}
	if err != nil {
		sc.tb.Fatalf("filling the disk of node %d: %v", n.ID, err)
	}
	_ = f.Close()
	sc.Note("the disk of node %d is full but for %d bytes", n.ID, left)
	return func() {
		sc.tb.Helper()
		if err := os.Remove(filler); err != nil && !errors.Is(err, os.ErrNotExist) { // a power loss may have removed it
			sc.tb.Fatal(err)
		}
		sc.Note("the disk of node %d has free space again", n.ID)
	}
}
