package datadir

import (
	"errors"
	"fmt"
	"io/fs"
	"slices"

	"github.com/oncemq/oncemq/internal/storage"
	"github.com/oncemq/oncemq/internal/storage/fsys"
	"github.com/oncemq/oncemq/internal/storage/kv"
	"github.com/oncemq/oncemq/internal/storage/wal"
)

// A generation is a Raft log together with the state that results from it. The two must fit together, so a
// checkpoint (a copy of another node's state) or a repair replaces both at once with a new generation. The
// identity file holds the number of the current generation. Replacing that file is atomic, so one write commits
// the switch, and a starting node never has to choose between two logs (see [6.2] in internal/rules.md).
//
// Generation 0 is DIR/log and DIR/state. Generation n > 0 has both in DIR/gen-%08x.

// generationName returns the directory name of a generation above 0.
func generationName(n uint32) string { return fmt.Sprintf("gen-%08x", n) }

// parseGenerationName is the inverse of generationName. ok is false for any other name.
func parseGenerationName(name string) (n uint32, ok bool) {
	if _, err := fmt.Sscanf(name, "gen-%08x", &n); err != nil || n == 0 || generationName(n) != name {
		return 0, false
	}
	return n, true
}

// generationDir returns the directory that holds the log and state of generation n.
func (d *Dir) generationDir(n uint32) string {
	if n == 0 {
		return d.path
	}
	return d.Path(generationName(n))
}

// currentDir returns the directory that holds the current log and state.
func (d *Dir) currentDir() string { return d.generationDir(d.Identity().Generation) }

// removeUnused removes all other generations, the checkpoints that this node offered, and the entries fetched
// for a repair. It also completes a forced recovery (see adoptVoters). If the current generation is missing, it
// removes nothing and returns ErrCorrupt, because an operator may then need the other files.
func (d *Dir) removeUnused() error {
	now := d.Identity().Generation
	if _, err := d.fs.Stat(d.generationDir(now)); err != nil {
		if errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("%w: the identity file (STAMP) in %s names the generation %s, which is missing; "+
				"put it back, or let the node rejoin from its peers",
				storage.ErrCorrupt, d.path, generationName(now))
		}
		return fmt.Errorf("looking for %s: %w", d.generationDir(now), err)
	}
	if err := d.adoptVoters(); err != nil {
		return err
	}
	if err := d.moveSuperseded(); err != nil {
		return fmt.Errorf("moving aside the replaced data: %w", err)
	}
	// Evidence must not keep the node from starting.
	if moved, _ := d.moveKept(d.Path(DivergedDir)); moved {
		_ = fsys.SyncDir(d.fs, d.Path(DivergedDir))
	}
	names, err := d.fs.List(d.path)
	if err != nil {
		return fmt.Errorf("listing %s: %w", d.path, err)
	}
	for _, name := range names {
		n, ok := parseGenerationName(name)
		if ok && now == 0 && d.Loss() == 0 && d.Identity().HasLog && !slices.Contains(names, wal.DirName) {
			return fmt.Errorf("%w: the identity file (STAMP) in %s is older than the data in %s; "+
				"put the current one back, or let the node rejoin from its peers", storage.ErrCorrupt, d.path, name)
		}
		otherGeneration := ok && n != now
		replacedFirst := now != 0 && (name == wal.DirName || name == kv.DirName)
		old := otherGeneration || replacedFirst || name == checkpointName || name == RepairDir
		if !old {
			continue
		}
		if err := d.removeAll(d.Path(name)); err != nil {
			return fmt.Errorf("removing %s, which is not in use: %w", d.Path(name), err)
		}
	}
	return nil
}

// DiskBytes returns the size of the directory's disk and the space available to this process. Both are 0 if the
// system does not report them.
func (d *Dir) DiskBytes() (total, free uint64) {
	usage, err := d.fs.GetDiskUsage(d.path)
	if err != nil {
		return 0, 0
	}
	return usage.TotalBytes, usage.AvailBytes
}
