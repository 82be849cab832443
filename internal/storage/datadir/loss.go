package datadir

import (
	"errors"
	"fmt"
	"io/fs"
	"strings"

	"github.com/oncemq/oncemq/internal/storage"
	"github.com/oncemq/oncemq/internal/storage/fsys"
)

// causeName is the file that tells operators why the directory is marked as corrupt. No decision depends on it.
const causeName = "DAMAGED"

// CorruptionCause returns an ErrCorrupt with the finding for which the directory was marked, or nil if it is
// not marked.
func (d *Dir) CorruptionCause() error {
	if d.Loss() == 0 {
		return nil
	}
	b, err := fsys.ReadFile(d.fs, d.Path(causeName), 64<<10)
	text := strings.TrimPrefix(strings.TrimSpace(string(b)), storage.ErrCorrupt.Error()+": ")
	if err != nil || text == "" {
		text = "corruption was found earlier and hasn't been repaired yet"
	}
	return storage.WithLoss(d.Loss(), fmt.Errorf("%w: %s", storage.ErrCorrupt, text))
}

// Loss returns the directory's loss flags, which are 0 if it is intact.
func (d *Dir) Loss() storage.Loss { return d.Identity().Loss }

// MarkLoss atomically and durably adds more to the directory's loss flags, and stores why for CorruptionCause.
// If that sets a new flag, it also removes any stored Confirmation, which covered only the earlier loss. Its
// only error is ErrDisk.
func (d *Dir) MarkLoss(more storage.Loss, why error) error {
	d.marking.Lock()
	defer d.marking.Unlock()
	if d.Loss()|more == d.Loss() {
		return nil
	}
	if err := fsys.ReplaceFile(d.fs, d.path, causeName, fmt.Appendf(nil, "%v\n", why)); err != nil {
		return err
	}
	path := d.fs.PathJoin(d.Path(fetchName), confirmedName)
	if err := d.fs.Remove(path); err == nil {
		err = fsys.SyncDir(d.fs, d.Path(fetchName))
		if err != nil {
			return fmt.Errorf("%w: removing %s: %w", storage.ErrDisk, path, err)
		}
	} else if !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("%w: removing %s: %w", storage.ErrDisk, path, err)
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	id := d.id
	id.Loss |= more
	return d.setIdentity(id)
}
