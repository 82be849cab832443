package datadir

import (
	"errors"
	"io"
	"os"

	"github.com/oncemq/oncemq/internal/storage/fsys"
)

// lockShared locks a data directory for reading, without writing anything. The lock excludes a node. On Unix's
// own file system it admits other readers. The directory must not be open in this process, because POSIX locks
// do not exclude their own process. A directory without a lock file was never opened, and needs no lock.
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
