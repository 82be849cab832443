package datadir

import (
	"errors"
	"fmt"
	"io/fs"
	"strings"

	"github.com/oncemq/oncemq/internal/storage"
	"github.com/oncemq/oncemq/internal/storage/fsys"
)

// whyName is the file that says why a directory is marked as damaged. Nothing hangs on it.
const whyName = "DAMAGED"

// Why is what was found when the directory was marked, nil for a whole one. It is ErrCorrupt.
func (d *Dir) Why() error {
	if d.Loss() == 0 {
		return nil
	}
	b, err := fsys.ReadFile(d.fs, d.Path(whyName), 64<<10)
	text := strings.TrimPrefix(strings.TrimSpace(string(b)), storage.ErrCorrupt.Error()+": ")
	if err != nil || text == "" {
		text = "corruption was found earlier and hasn't been repaired yet"
	}
	return storage.Damaged(d.Loss(), fmt.Errorf("%w: %s", storage.ErrCorrupt, text))
}

// Loss is what the directory is marked with, 0 for a whole one.
func (d *Dir) Loss() storage.Loss { return d.Stamp().Loss }

// SetLost marks the directory, atomically and synced, in addition to what it is marked with; why is for people, and for
// Why. What a leader has confirmed before was about an earlier damage, and is dropped. An error is ErrDisk.
func (d *Dir) SetLost(more storage.Loss, why error) error {
	d.marking.Lock()
	defer d.marking.Unlock()
	if d.Loss()|more == d.Loss() {
		return nil
	}
	if err := fsys.ReplaceFile(d.fs, d.path, whyName, fmt.Appendf(nil, "%v\n", why)); err != nil {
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
	stamp := d.stamp
	stamp.Loss |= more
	return d.restamp(stamp)
}
