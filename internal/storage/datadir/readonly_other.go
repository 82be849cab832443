//go:build !unix

package datadir

import (
	"io"

	"github.com/oncemq/oncemq/internal/storage/fsys"
)

// lockRead takes the lock of a node: there is no other here.
func lockRead(dir, path string) (io.Closer, error) {
	lock, err := fsys.Default.Lock(path)
	if err != nil {
		return nil, lockError(dir, err)
	}
	return lock, nil
}
