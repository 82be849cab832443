package fsys

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// MeasureSync measures the sync latency of the disk under dir for about half a second. It returns the median
// time of overwriting one 4 KiB block and calling fdatasync, which the benchmark tables call d. dir must exist,
// and no file is left in it.
func MeasureSync(dir string) (p50 time.Duration, err error) {
	path := filepath.Join(dir, "measure-sync.tmp")
	f, err := Default.OpenReadWrite(path, vfs.WriteCategoryUnspecified)
	if err != nil {
		return 0, fmt.Errorf("measuring the disk under %s: %w", dir, err)
	}
	defer func() {
		if e := errors.Join(f.Close(), Default.Remove(path)); err == nil && e != nil {
			err = fmt.Errorf("measuring the disk under %s: %w", dir, e)
		}
	}()
	const size, zeroStep, blockBytes = 8 << 20, 1 << 20, 4096
	zeros := make([]byte, zeroStep)
	write := func(b []byte, offset int64) {
		if err == nil {
			_, err = f.WriteAt(b, offset)
		}
	}
	for offset := int64(0); offset < size; offset += zeroStep {
		write(zeros, offset)
	}
	if err == nil {
		err = f.Sync()
	}
	block := make([]byte, blockBytes)
	var took []time.Duration
	for begin := time.Now(); err == nil && len(took) < 2000 && time.Since(begin) < 500*time.Millisecond; {
		block[0]++
		start := time.Now()
		write(block, int64(len(took))*blockBytes%size)
		if err == nil {
			err = f.SyncData()
		}
		took = append(took, time.Since(start))
	}
	if err != nil {
		return 0, fmt.Errorf("measuring the disk under %s: %w", dir, err)
	}
	slices.Sort(took)
	return took[len(took)/2], nil
}

// MeasureWrite measures the sequential write rate of the disk under dir, in bytes per second. It writes 256 MiB
// in pieces of 1 MiB, with one sync at the end. dir must exist, and no file is left in it.
func MeasureWrite(dir string) (perSecond float64, err error) {
	path := filepath.Join(dir, "measure-write.tmp")
	f, err := Default.OpenReadWrite(path, vfs.WriteCategoryUnspecified)
	if err != nil {
		return 0, fmt.Errorf("measuring the disk under %s: %w", dir, err)
	}
	const size, piece = 256 << 20, 1 << 20
	block := make([]byte, piece)
	begin := time.Now()
	for offset := int64(0); err == nil && offset < size; offset += piece {
		_, err = f.WriteAt(block, offset)
	}
	if err == nil {
		err = f.SyncData()
	}
	took := time.Since(begin)
	if err = errors.Join(err, f.Close(), Default.Remove(path)); err != nil {
		return 0, fmt.Errorf("measuring the disk under %s: %w", dir, err)
	}
	return size / took.Seconds(), nil
}

// FreeBytes returns the space available to this process on the disk of an existing directory. It returns false
// if the system does not report it.
func FreeBytes(dir string) (uint64, bool) {
	usage, err := Default.GetDiskUsage(dir)
	return usage.AvailBytes, err == nil
}
