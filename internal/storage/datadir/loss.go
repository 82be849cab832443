package datadir

import (
	"errors"
	"fmt"
	"io/fs"
	"strings"

	"github.com/oncemq/oncemq/internal/storage"
	"github.com/oncemq/oncemq/internal/storage/fsys"
)

// causeName is the file that tells operators why the directory is marked as corrupt. No repair depends on it.
const causeName = "DAMAGED"

// CorruptionCause returns an ErrCorrupt with the finding that was passed to MarkLoss, or nil if the directory
// is not marked as corrupt. It wraps ErrDiffers if the finding did.
func (d *Dir) CorruptionCause() error {
	if d.Loss() == 0 {
		return nil
	}
	b, err := fsys.ReadFile(d.fs, d.Path(causeName), 64<<10)
	text := strings.TrimPrefix(strings.TrimSpace(string(b)), storage.ErrCorrupt.Error()+": ")
	if err != nil || text == "" {
		text = "corruption was found earlier and hasn't been repaired yet"
	}
	if rest, differs := strings.CutPrefix(text, storage.ErrDiffers.Error()); differs {
		return storage.WithLoss(d.Loss(), fmt.Errorf("%w%s", storage.ErrDiffers, rest))
	}
	return storage.WithLoss(d.Loss(), fmt.Errorf("%w: %s", storage.ErrCorrupt, text))
}

// Loss returns the directory's loss flags, which record what corruption has destroyed: the state, part of the
// log, or the node's vote and acknowledgements. They are 0 if the directory is intact.
func (d *Dir) Loss() storage.Loss { return d.Identity().Loss }

// MarkLoss marks the directory as corrupt. It atomically and durably adds the flags in more to the directory's
// loss flags, and stores the error why for CorruptionCause. It also removes any stored [Confirmation], because
// the leader gave that for the earlier loss only. MarkLoss does nothing if all those flags are already set. Its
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
