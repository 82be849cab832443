package testdisk

import (
	"fmt"
	"math/rand/v2"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/oncemq/oncemq/internal/storage/fsys"
)

// NewMemFS returns an empty file system in memory that can crash (CrashFS).
func NewMemFS() fsys.FS { return vfs.NewCrashableMem() }

// CrashFS returns what a file system of NewMemFS would hold after a loss of power now: everything synced, and of what
// is not synced about percent of 100 (directory entries, 4 KiB blocks), chosen by seed and the order of maps: only 0
// and 100 give the same every time. fs itself stays as it is. It panics on any other file system.
func CrashFS(fs fsys.FS, seed uint64, percent int) fsys.FS {
	mem, ok := fs.(*vfs.MemFS)
	if !ok {
		panic(fmt.Sprintf("oncemq: CrashFS of a %T", fs))
	}
	return mem.CrashClone(vfs.CrashCloneCfg{
		UnsyncedDataPercent: percent,
		RNG:                 rand.New(rand.NewPCG(seed, uint64(percent))),
	})
}

// Clone copies the directory path from one file system to another and syncs it. It reports whether path exists.
func Clone(from, to fsys.FS, path string) (bool, error) {
	return vfs.Clone(from, to, path, path, vfs.CloneSync)
}
