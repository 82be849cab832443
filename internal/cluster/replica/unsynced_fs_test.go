package replica

import "github.com/oncemq/oncemq/internal/storage/fsys"

// unsyncedFS is a file system whose syncs do nothing, so that a busy disk does not slow the tests down. Only a loss of
// power could tell, and the tests of that use disks in memory.
type unsyncedFS struct{ fsys.FS }

func (u unsyncedFS) Create(name string, category fsys.DiskWriteCategory) (fsys.File, error) {
	return withoutSync(u.FS.Create(name, category))
}

func (u unsyncedFS) OpenReadWrite(name string, category fsys.DiskWriteCategory, opts ...fsys.OpenOption,
) (fsys.File, error) {
	return withoutSync(u.FS.OpenReadWrite(name, category, opts...))
}

func (u unsyncedFS) OpenDir(name string) (fsys.File, error) { return withoutSync(u.FS.OpenDir(name)) }

func withoutSync(f fsys.File, err error) (fsys.File, error) {
	if err != nil {
		return nil, err
	}
	return unsyncedFile{f}, nil
}

type unsyncedFile struct{ fsys.File }

func (unsyncedFile) Sync() error                { return nil }
func (unsyncedFile) SyncData() error            { return nil }
func (unsyncedFile) SyncTo(int64) (bool, error) { return false, nil }
