package testdisk

import (
	"fmt"
	"math/rand/v2"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/oncemq/oncemq/internal/storage/fsys"
)

// NewMemFS returns an empty in-memory file system that supports CrashFS.
func NewMemFS() fsys.FS { return vfs.NewCrashableMem() }

// CrashFS returns what a file system from NewMemFS would hold after a power loss at this moment, and does not
// change fs. All synced data survives, and about percent of the unsynced directory entries and 4 KiB blocks.
// The choice depends on map order as well as on seed, so only 0 and 100 are deterministic. CrashFS panics on
// any other file system.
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
