//go:build !unix

package datadir

import (
	"io"

	"github.com/oncemq/oncemq/internal/storage/fsys"
)

// lockRead takes the same exclusive lock as a node, because no shared lock is implemented for this system.
func lockRead(dir, path string) (io.Closer, error) {
	lock, err := fsys.Default.Lock(path)
	if err != nil {
		return nil, lockError(dir, err)
	}
	return lock, nil
}
