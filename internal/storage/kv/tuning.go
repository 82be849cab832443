package kv

import (
	"cmp"
	"errors"
	"fmt"

	"github.com/cockroachdb/pebble/v2"

	"github.com/oncemq/oncemq/internal/storage"
	"github.com/oncemq/oncemq/internal/storage/fsys"
)

// pebbleFormat is the version of Pebble's files. It is pinned, because older binaries could not open the
// directory after it is raised. Raising it changes docs/format/pebble.md.
const pebbleFormat = pebble.FormatTableFormatV6

// tableBlockBytes is the approximate size of a table's blocks, which are the unit of reading and of checksums.
const tableBlockBytes = 32 << 10

// defaultTableBytes is the approximate size of a table, in all levels. Deleting a larger table would delay the
// log's syncs for longer; see pacedRemoveFS.
const defaultTableBytes = 8 << 20

// maxSublevels is the depth of level 0 at which writes wait for a compaction. neverStall is a depth that is
// never reached.
const (
	maxSublevels = 24
	neverStall   = 1 << 20
)

func (o StateOptions) tableBytes() int64 { return cmp.Or(o.TableBytes, defaultTableBytes) }

// defaultCacheBytes is the default of StateOptions.CacheBytes.
const defaultCacheBytes = 8 << 20

// pebble returns the options for Pebble.
func (o StateOptions) pebble(files fsys.FS, path string) *pebble.Options {
	if o.CacheBytes == 0 {
		o.CacheBytes = defaultCacheBytes
	}
	if o.MemTableBytes == 0 {
		o.MemTableBytes = 64 << 20
	}
	if o.TableBytes > 0 {
		o.MemTableBytes = min(o.MemTableBytes, uint64(max(2*o.TableBytes, 256<<10)))
	}
	log := pebbleLog{o.Logf, o.fatal(path)}
	opts := &pebble.Options{
		FS:                 files,
		DisableWAL:         true, // the Raft log serves as the write-ahead log [6.1]
		FormatMajorVersion: pebbleFormat,
		Comparer:           pebble.DefaultComparer,
		Logger:             log,
		EventListener: &pebble.EventListener{
			BackgroundError: func(err error) {
				if !errors.Is(err, errCompactionTooLarge) {
					log.fatal(fmt.Errorf("%w: %w", storage.ErrDisk, err))
				}
			},
			DataCorruption: func(info pebble.DataCorruptionInfo) {
				log.fatal(fmt.Errorf("%w: table %s: %w", storage.ErrCorrupt, info.Path, info.Details))
			},
		},
		// Pebble charges memtables to the cache, so add the size of two.
		CacheSize:                   o.CacheBytes + 2*int64(o.MemTableBytes),
		MemTableSize:                o.MemTableBytes,
		MemTableStopWritesThreshold: 4, // memtables that may queue up before Apply stalls on a slow disk
		L0CompactionThreshold:       12,
		L0StopWritesThreshold:       maxSublevels,
		LBaseMaxBytes:               8 * o.tableBytes(),
		MaxManifestFileSize:         o.tableBytes(),
		MaxOpenFiles:                256,
		// CPU is the bottleneck, so leave it to the messages
		CompactionConcurrencyRange: func() (int, int) { return 1, 1 },
	}
	opts.Cache = o.Cache
	opts.Experimental.CompactionScheduler = &compactionTurn{}
	opts.Experimental.FileCacheShards = 1
	opts.Experimental.ReadSamplingMultiplier = -1 // keys that are read are about to be deleted, so do not compact them
	if o.SpillInApply {
		opts.DisableAutomaticCompactions, opts.L0StopWritesThreshold = true, neverStall
	}
	// Pebble's default of 2 MiB would mean 5,000 files for ten million messages, and each file needs its own
	// syncs, which delay the log's.
	for level := range opts.TargetFileSizes {
		opts.TargetFileSizes[level] = o.tableBytes()
	}
	// A queue is read in the order in which it was written, so a large block also holds the next messages.
	opts.Levels[0].BlockSize = tableBlockBytes
	opts.ApplyCompressionSettings(func() pebble.DBCompressionSettings { return pebble.DBCompressionNone })
	return opts
}

// fatal returns the handler for errors of Pebble's background work.
func (o StateOptions) fatal(path string) func(error) {
	return func(err error) {
		err = storage.WithLoss(storage.LostState, fmt.Errorf("the state in %s: %w; the node has to stop", path, err))
		if o.Fatal == nil {
			panic(err)
		}
		o.Fatal(err)
	}
}

// pebbleLog is Pebble's logger.
type pebbleLog struct {
	logf  func(format string, args ...any)
	fatal func(error)
}

// Infof implements pebble.Logger.
func (l pebbleLog) Infof(format string, args ...any) { l.Errorf(format, args...) }

// Errorf implements pebble.Logger.
func (l pebbleLog) Errorf(format string, args ...any) {
	if l.logf != nil {
		l.logf("pebble: "+format, args...)
	}
}

// Fatalf implements pebble.Logger. It does not return.
func (l pebbleLog) Fatalf(format string, args ...any) {
	err := fmt.Errorf("%w: "+format, append([]any{storage.ErrDisk}, args...)...)
	l.fatal(err)
	panic(err)
}
