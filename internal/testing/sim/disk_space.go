package sim

import (
	"cmp"
	"log/slog"
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/cluster/diskspace"
	"github.com/oncemq/oncemq/internal/cluster/replica"
	"github.com/oncemq/oncemq/internal/storage/kv"
	"github.com/oncemq/oncemq/internal/storage/wal"
)

// The sizes of limited disks, in bytes. The plan of a smaller one would leave no space for a checkpoint.
const (
	smallDiskBytes    = 12 << 20
	largeDiskBytes    = 36 << 20
	limitedSegment    = 64 << 10
	limitedTable      = 64 << 10
	limitedFlushBytes = 32 << 10 // so that the memtable that suits limitedTable never fills
)

// diskSpace limits a real disk. The product's meter watches it, and holds and releases the reserve files.
type diskSpace struct {
	n     *node
	plan  diskspace.Plan
	taken int64            // the bytes that other programs use
	due   int64            // the bytes that they take once the node has started for the first time
	meter *diskspace.Meter // of the running process
}

// limitDisk gives a new node's real disk a size. One node gets a small disk, most of which is soon taken.
func (n *node) limitDisk() {
	size, due := int64(largeDiskBytes), int64(0)
	if uint64(n.id) == 1+n.w.cfg.Seed/smallDiskEvery%3 {
		n.w.small = n
		size = smallDiskBytes
		due = size - 1850<<10 - n.w.rng.Int64N(3<<20)
	}
	n.disk.real.segment = limitedSegment
	n.disk.real.space = &diskSpace{n: n, plan: diskspace.NewPlan(size, 0, limitedSegment), due: due}
	n.disk.opts.FlushBytes = min(n.disk.opts.FlushBytes, limitedFlushBytes)
	n.limits.SegmentBytes = limitedSegment
	n.limits.RetainBytes = cmp.Or(n.limits.RetainBytes, size/5)
	n.limits.HoldBytes = size / 5
}

// space returns the limit of a node's disk, or nil if it has none.
func (n *node) space() *diskSpace {
	if n.disk.real == nil {
		return nil
	}
	return n.disk.real.space
}

// open starts the meter of a new process.
func (s *diskSpace) open(r *realDisk) {
	n := s.n
	s.take(0)
	s.meter = diskspace.Open(diskspace.Config{
		Dir: r.dir, Path: realDataDir, Plan: s.plan, Logger: slog.New(errorLog{n}), Now: n.clock,
		LogWaits: func() bool { return n.step != nil && n.step.Full() },
		Changed: func(level command.Capacity) {
			n.w.count("disk level: " + level.String())
			n.w.logf("n%d's disk is %v", n.id, level)
			if n.step != nil {
				n.step.DiskSpaceChanged(level)
			}
		},
	})
}

// started tells the meter that the node has opened its files.
func (s *diskSpace) started() {
	s.meter.Started()
	s.take(s.due)
	s.due = 0
	s.meter.Available()
}

// limit makes the log and the state keep to the plan.
func (s *diskSpace) limit(log *wal.LogOptions, state *kv.StateOptions) {
	log.NewSegmentLimit = s.meter.NewSegmentLimit
	log.MayOutgrow = func(extra int64) bool { return s.n.step.MayOutgrow(extra) }
	state.TableBytes = limitedTable
}

// take lets other programs use more bytes, or fewer if that is negative.
func (s *diskSpace) take(bytes int64) {
	s.taken += bytes
	s.n.disk.real.logFiles.SetCapacity(s.plan.Disk - s.taken)
}

// takeFree lets another program take all free bytes, and returns their number.
func (s *diskSpace) takeFree() int64 {
	_, free := s.n.disk.real.dir.DiskBytes()
	s.n.w.logf("another program takes the %d free bytes of n%d", free, s.n.id)
	s.take(int64(free))
	return int64(free)
}

// segmentedLog lets the replica manage the spare segments of a watched log.
type segmentedLog struct {
	replica.Log
	replica.SegmentedLog
}

// withSpace connects a node's replica to the meter of its disk, if that is limited.
func (n *node) withSpace(o replica.StepOptions) replica.StepOptions {
	if s := n.space(); s != nil {
		o.Meter = s.meter
		o.Log = segmentedLog{o.Log, n.disk.real.log}
		o.Sent = func() int64 { return n.disk.sent }
	}
	return o
}

// takeSpace lets another program take all free space of a limited disk for a while.
func (w *injector) takeSpace(n *node, lasts time.Duration) {
	w.count("free space taken")
	taken := n.space().takeFree()
	w.after(lasts, func() { n.space().take(-taken) })
}
