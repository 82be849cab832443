package datadir

import (
	"fmt"
	"slices"

	"github.com/oncemq/oncemq/internal/storage"
	"github.com/oncemq/oncemq/internal/storage/fsys"
)

// skipName is the file that lists the log entries that this node skips instead of applying. An operator adds an
// entry that crashes the state machine (see [4.4] in internal/rules.md).
const skipName = "SKIP"

// Skip identifies an entry to skip. It includes the term, because only index and term together identify the
// same entry on all nodes.
type Skip struct{ Index, Term uint64 }

// Skips returns the list that SetSkips stored, or nil if there is none. It returns ErrCorrupt if the list is
// unreadable.
func (d *Dir) Skips() (skips []Skip, err error) {
	lines, found, ok, err := d.readCheckedLines(skipName)
	if err != nil || !found {
		return nil, err
	}
	for _, line := range lines {
		var s Skip
		n, err := fmt.Sscanf(line, "index %d term %d", &s.Index, &s.Term)
		ok = ok && err == nil && n == 2
		skips = append(skips, s)
	}
	if !ok {
		return nil, fmt.Errorf("%w: %s is not a list of entries with the right checksum; remove it and run \"oncemq "+
			"recover skip\" again", storage.ErrCorrupt, d.Path(skipName))
	}
	return skips, nil
}

// SetSkips stores the list atomically and durably. An empty list removes the file.
func (d *Dir) SetSkips(skips []Skip) error {
	if len(skips) == 0 {
		if err := d.removeAll(d.Path(skipName)); err != nil {
			return fmt.Errorf("%w: removing %s: %w", storage.ErrDisk, d.Path(skipName), err)
		}
		return fsys.SyncDir(d.fs, d.path)
	}
	skips = slices.Clone(skips)
	slices.SortFunc(skips, func(a, b Skip) int {
		if a.Index != b.Index {
			return int(int64(a.Index) - int64(b.Index))
		}
		return int(int64(a.Term) - int64(b.Term))
	})
	var lines []byte
	for _, s := range slices.Compact(skips) {
		lines = fmt.Appendf(lines, "index %d term %d\n", s.Index, s.Term)
	}
	return fsys.ReplaceFile(d.fs, d.path, skipName, appendChecksumLine(lines))
}
