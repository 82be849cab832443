package main

import (
	"fmt"
	"io"
	"sync"
	"syscall"
	"time"
)

const (
	gibibyte = 1 << 30
	// enoughFree is the free space, in bytes, that leaves room for the tests that write most.
	enoughFree = 5 * gibibyte
)

// diskWatch finds the least free space of a disk during a check. Tests delete their data when they end, so nothing
// shows afterwards that the disk was full.
type diskWatch struct {
	dir          string
	first, least uint64 // free bytes
	measured     bool
}

// during calls work, and measures the disk every second until it returns.
func (d *diskWatch) during(work func()) {
	done := make(chan struct{})
	var watching sync.WaitGroup
	d.measure()
	watching.Go(func() {
		ticks := time.Tick(time.Second)
		for {
			select {
			case <-ticks:
				d.measure()
			case <-done:
				return
			}
		}
	})
	work()
	close(done)
	watching.Wait()
}

func (d *diskWatch) measure() {
	var disk syscall.Statfs_t
	if err := syscall.Statfs(d.dir, &disk); err == nil {
		d.note(disk.Bavail * uint64(disk.Bsize))
	}
}

func (d *diskWatch) note(free uint64) {
	if !d.measured {
		d.first = free
		d.least = free
		d.measured = true
	}
	d.least = min(d.least, free)
}

// warn prints a warning if the disk has been full enough to make tests fail.
func (d *diskWatch) warn(w io.Writer) {
	if !d.measured || d.least >= enoughFree {
		return
	}
	fmt.Fprintf(w, "\nThe disk of %s had %.1f GiB free at the start, and %.1f GiB at its fullest.\n",
		d.dir, float64(d.first)/gibibyte, float64(d.least)/gibibyte)
	fmt.Fprintf(w, "Below %d GiB, tests may run out of space. Free some space, or set TMPDIR.\n",
		enoughFree/gibibyte)
}
