package datadir

import (
	"errors"
	"io"
	"os"

	"github.com/oncemq/oncemq/internal/storage/fsys"
)

// lockShared locks a directory against a node, and not against others that only look; the directory must not be open in
// this process. It changes nothing. A directory that has no lock file was never opened.
func lockShared(fs fsys.FS, dir string) (io.Closer, error) {
	path := fs.PathJoin(dir, lockName)
	if _, err := fs.Stat(path); errors.Is(err, os.ErrNotExist) {
		return io.NopCloser(nil), nil
	}
	if fs != fsys.Default {
		lock, err := fs.Lock(path)
		if err != nil {
			return nil, lockError(dir, err)
		}
		return lock, nil
	}
	return lockRead(dir, path)
}
