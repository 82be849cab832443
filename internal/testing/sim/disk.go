package sim

import (
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"syscall"

	"github.com/oncemq/oncemq/internal/cluster/replica"
	"github.com/oncemq/oncemq/internal/storage"
	"github.com/oncemq/oncemq/internal/storage/wal"
	"github.com/oncemq/oncemq/internal/testing/mutant"
	"github.com/oncemq/oncemq/internal/testing/testdisk"
)

// Disk is one machine's disk, kept in memory. It holds the node's log and state. Its contents survive the end
// of the process (Kill), and its synced contents survive a power loss (Crash).
//
// By default the log and the state are cheap fakes (MemLog and MemState). The fake log writes a batch
// completely or not at all, as the real log appears to after recovery. DiskOptions.Real selects the real
// storage code, which has to recover from torn and lost blocks.
type Disk struct {
	rng         *rand.Rand
	opts        DiskOptions
	incarnation int // handles that were opened in an earlier incarnation fail

	synced   logImage
	unsynced []logImage // the log after each write since the last sync, oldest first
	lied     bool       // an unsynced write was reported as synced
	state    stateImage
	real     *realDisk // replaces the fakes if it is not nil

	fails      int  // the number of upcoming writes that fail
	failing    bool // all writes fail
	full       bool
	lying      bool
	ops        int  // file operations of a real log until the power fails; 0 if no failure is planned
	poweredOff bool // the power has failed
	wrecked    bool // nothing on the disk can be read
	tearing    bool // the next sync of a real log fails
	slow       int
	syncs      int // the number of syncs of the fake log

	sent int64 // the bytes of real checkpoints that other nodes have fetched
}

// DiskOptions configures a Disk.
type DiskOptions struct {
	// FlushBytes is roughly how many bytes of changes trigger an automatic flush of the state, like the size of
	// Pebble's memtable. The default is 1 MiB.
	FlushBytes int
	// Real uses the real log and state instead of the fakes.
	Real bool
}

// NewDisk returns an empty disk. rng decides what survives a fault, and must not be shared.
func NewDisk(rng *rand.Rand, opts DiskOptions) *Disk {
	if opts.FlushBytes == 0 {
		opts.FlushBytes = 1 << 20
	}
	d := &Disk{rng: rng, opts: opts, state: newStateImage(nil, 0)}
	if opts.Real {
		d.real = newRealDisk(16 << 10 << rng.IntN(3))
	}
	return d
}

// Open opens the log and the state for a new incarnation of the process. It returns the errors of package
// storage, and only if the disk has lied about a sync, is corrupt or is still failing.
//
// Open succeeds on a full disk, because a real node releases its reserve before it starts.
func (d *Disk) Open() (replica.Log, replica.State, error) {
	full := d.full
	d.full = false
	defer func() { d.full = full }()
	if d.real != nil {
		return d.openReal()
	}
	if err := d.corruption(); err != nil {
		return nil, nil, err
	}
	if d.written().bytes > 0 {
		if err := d.writeError(); err != nil {
			return nil, nil, diskError(logPath, err)
		}
	}
	return d.OpenLog(), d.OpenState(), nil
}

// Kill simulates the end of the process. All completed writes survive, synced or not, and unflushed changes of
// the state are lost. A write that failed may or may not survive.
func (d *Disk) Kill() {
	d.incarnation++
	d.tearing = false
	d.ops = 0
	d.poweredOff = false
	if d.real != nil {
		d.real.close()
		return
	}
	d.state.crash(d.rng)
}

// Crash simulates a power loss. All unsynced writes are lost, or those from a random one onwards.
func (d *Disk) Crash() {
	d.incarnation++
	d.tearing = false
	d.ops = 0
	d.poweredOff = false
	if d.real != nil {
		d.real.crash(d)
		d.lied = false
		return
	}
	d.state.crash(d.rng)
	d.lose()
}

// Image returns the part of the log that would survive any power loss. No write may be in progress.
func (d *Disk) Image() (logImage, error) {
	if d.real != nil {
		return d.real.image()
	}
	return d.synced, d.corruption()
}

// Left returns what the last power loss did to the unsynced data of a real log, and resets that report.
func (d *Disk) Left() (left testdisk.CrashReport) {
	if d.real != nil {
		left, d.real.left = d.real.left, left
	}
	return left
}

// durable returns the applied index that would survive any power loss. For a real state it returns the maximum,
// because package kv makes that check itself when it opens.
func (d *Disk) durable() uint64 {
	if d.real != nil {
		return math.MaxUint64
	}
	return d.state.applied
}

// lose drops a random suffix of the unsynced writes.
func (d *Disk) lose() {
	if kept := d.rng.IntN(len(d.unsynced) + 1); kept > 0 {
		d.synced = d.unsynced[kept-1]
	}
	d.unsynced, d.lied = nil, false
}

// Fail makes the next n writes to the log fail, at the write or at its sync (EIO).
func (d *Disk) Fail(n int) { d.fails = n }

// FailForever makes all writes to the log and the state fail until Heal.
func (d *Disk) FailForever() { d.failing = true }

// Unplug cuts the power during an upcoming write: the next write of the fake log, or file operation number ops
// of a real log. Every later operation fails with EIO until the caller calls Crash.
func (d *Disk) Unplug(ops int) {
	if d.real == nil {
		d.fails = 1
		return
	}
	d.ops = ops
}

// powerGone counts one file operation, and reports whether the power has failed.
func (d *Disk) powerGone() bool {
	if d.ops > 0 {
		d.ops--
		d.poweredOff = d.ops == 0
	}
	return d.poweredOff
}

// Fill makes all writes fail with ENOSPC until Heal or Empty.
func (d *Disk) Fill() { d.full = true }

// Empty undoes Fill.
func (d *Disk) Empty() { d.full = false }

// Lie makes syncs of the log report success without syncing, until Heal.
func (d *Disk) Lie() { d.lying = true }

// Slow makes each write take up to the given number of steps, which Delay returns.
func (d *Disk) Slow(steps int) { d.slow = steps }

// Delay returns how many steps the next write takes.
func (d *Disk) Delay() int { return d.rng.IntN(d.slow + 1) }

// Heal ends all faults. Unsynced data stays unsynced until the next sync.
func (d *Disk) Heal() {
	d.fails = 0
	d.failing = false
	d.full = false
	d.lying = false
	d.slow = 0
	d.tearing = false
	d.ops = 0
	d.poweredOff = false
}

// Unsynced reports whether Crash may lose acknowledged data, because syncs have lied.
func (d *Disk) Unsynced() bool { return d.lied }

// writeLog writes and syncs a new image of the fake log.
func (d *Disk) writeLog(next logImage) error {
	d.syncs++
	if err := d.writeError(); err != nil {
		if !d.full && d.rng.IntN(2) == 0 { // the write succeeded and the sync failed
			d.unsynced = append(d.unsynced, next)
		}
		return err
	}
	d.lied = d.lying
	if d.lying || mutant.On(mutant.NoSync) {
		d.unsynced = append(d.unsynced, next)
		return nil
	}
	d.synced, d.unsynced = next, nil
	return nil
}

// writeError returns the error of the next write, or nil.
func (d *Disk) writeError() error {
	switch {
	case d.failing:
		return syscall.EIO
	case d.fails > 0:
		d.fails--
		return syscall.EIO
	case d.full:
		return syscall.ENOSPC
	}
	return nil
}

// written returns the log as the operating system sees it, including unsynced writes.
func (d *Disk) written() logImage {
	if n := len(d.unsynced); n > 0 {
		return d.unsynced[n-1]
	}
	return d.synced
}

// diskError wraps the cause of a failed write as the real storage would. Only a full disk is recoverable.
func diskError(path string, cause error) error {
	if errors.Is(cause, syscall.ENOSPC) {
		return fmt.Errorf("%w: writing to %s: %w", storage.ErrFull, path, cause)
	}
	return fmt.Errorf("%w: writing to %s: %w; the node has to stop", storage.ErrDisk, path, cause)
}

// logImage is the content of a fake log. Images share entries, so an entry is never modified.
type logImage struct {
	base, baseTerm uint64      // the index and term of the entry before the first
	entries        []wal.Entry // from index base+1
	state          wal.HardState
	bytes          int64
}

// entryBytes is the overhead of an entry, without its data.
const entryBytes = 32

func (m logImage) last() uint64 { return m.base + uint64(len(m.entries)) }

// with returns the image after an append.
func (m logImage) with(entries []wal.Entry, state wal.HardState) logImage {
	m.state = state
	m.bytes += entryBytes // the batch header
	if len(entries) == 0 {
		return m
	}
	if at := entries[0].Index - m.base - 1; at < uint64(len(m.entries)) {
		for _, e := range m.entries[at:] {
			m.bytes -= entryBytes + int64(len(e.Data))
		}
		m.entries = slices.Clip(m.entries[:at]) // another image still uses the overwritten entries
	}
	m.entries = append(m.entries, entries...)
	for _, e := range entries {
		m.bytes += entryBytes + int64(len(e.Data))
	}
	return m
}

// cut returns the image without the entries below index. It always keeps the last entry.
func (m logImage) cut(index uint64) logImage {
	index = min(index, m.last())
	if index <= m.base+1 {
		return m
	}
	n := index - m.base - 1
	m.base, m.baseTerm = index-1, m.entries[n-1].Term
	m.entries = slices.Clone(m.entries[n:]) // lets the removed entries be garbage-collected
	m.bytes = 0
	for _, e := range m.entries {
		m.bytes += entryBytes + int64(len(e.Data))
	}
	return m
}
