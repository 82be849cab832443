package fsys

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/oncemq/oncemq/internal/storage"
)

// FS is a file system: the operating system's, or one in memory for tests and the simulator.
type FS = vfs.FS

// File is an open file of an FS.
type File = vfs.File

// DiskWriteCategory, OpenOption and FileInfo appear in the methods of FS.
type (
	DiskWriteCategory = vfs.DiskWriteCategory
	OpenOption        = vfs.OpenOption
	FileInfo          = vfs.FileInfo
)

// WriteCategoryUnspecified is the write category that the methods of FS are given. OncemQ does not use categories.
const WriteCategoryUnspecified = vfs.WriteCategoryUnspecified

var (
	// Default is the operating system's file system.
	Default = Tolerant(testSizeFS{vfs.Default})
	// SequentialReadsOption tells FS.Open that the file will be read from start to end.
	SequentialReadsOption = vfs.SequentialReadsOption
)

// LinkOrCopy makes a hard link to a file, or a synced copy if the file system cannot link it.
func LinkOrCopy(fs FS, from, to string) error { return vfs.LinkOrCopy(fs, from, to) }

// SyncDir makes the creations, renames and removals in a directory durable.
func SyncDir(fs FS, path string) error {
	dir, err := fs.OpenDir(path)
	if err != nil {
		return err
	}
	err = dir.Sync()
	if e := dir.Close(); err == nil {
		err = e
	}
	return err
}

// MakeDirs creates a directory and its missing parents, and syncs each one's parent. Without that, a power loss
// could drop a new ancestor, and with it all synced files below.
func MakeDirs(fs FS, path string) error {
	// always sync the parent, because an earlier process may have died before doing so
	above := []string{fs.PathDir(path)}
	for above[len(above)-1] != fs.PathDir(above[len(above)-1]) {
		if _, err := fs.Stat(above[len(above)-1]); err == nil {
			break
		}
		above = append(above, fs.PathDir(above[len(above)-1]))
	}
	if err := fs.MkdirAll(path, 0o700); err != nil {
		return err
	}
	for _, dir := range above {
		err := SyncDir(fs, dir)
		if errors.Is(err, os.ErrPermission) {
			err = syncUnreadableParent(fs, path)
		}
		if err != nil {
			return fmt.Errorf("syncing %s: %w", dir, err)
		}
	}
	return nil
}

// syncUnreadableParent makes the name of the directory path durable if one of its ancestors cannot be opened,
// as with mode 0711. That requires syncing the whole file system, which can be slow. It is therefore skipped
// once path has an identity file, which is only written after such a sync.
func syncUnreadableParent(fs FS, path string) error {
	if _, err := fs.Stat(fs.PathJoin(path, IdentityFile)); err == nil {
		return nil
	}
	dir, err := fs.OpenDir(path)
	if err != nil {
		return err
	}
	return errors.Join(syncFileSystem(dir.Fd()), dir.Close())
}

// SyncName makes the name of a file on the operating system's file system durable, also in a directory that may be
// written but not read.
func SyncName(path string) error {
	err := SyncDir(Default, filepath.Dir(path))
	if !errors.Is(err, os.ErrPermission) {
		return err
	}
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	return errors.Join(syncFileSystem(f.Fd()), f.Close())
}

// ReplaceFile atomically and durably creates or replaces a file, so that after a crash it holds either the old
// bytes or the new ones. It writes and syncs a temporary file, renames it, and syncs the directory. Its only
// error is ErrDisk.
func ReplaceFile(fs FS, dir, name string, b []byte) error {
	path := fs.PathJoin(dir, name)
	f, err := fs.Create(path+".tmp", vfs.WriteCategoryUnspecified)
	if err == nil {
		_, err = f.Write(b)
		if err == nil {
			err = f.Sync()
		}
		err = errors.Join(err, f.Close())
	}
	if err == nil {
		err = fs.Rename(path+".tmp", path)
	}
	if err == nil {
		err = SyncDir(fs, dir)
	}
	if err != nil {
		return fmt.Errorf("%w: writing %s: %w", storage.ErrDisk, path, err)
	}
	return nil
}

// ReadFull fills b from offset on, with zeros beyond the end of the file. It returns the number of bytes that
// came from the file.
func ReadFull(f vfs.File, b []byte, offset int64) (int, error) {
	n, err := f.ReadAt(b, offset)
	if n < len(b) {
		clear(b[n:])
		if IsEOF(err) {
			err = nil
		}
	} else {
		err = nil
	}
	return n, err
}

// Copy is like io.Copy, with a buffer of 1 MiB.
func Copy(to io.Writer, from io.Reader) (int64, error) {
	// The wrappers hide ReadFrom and WriteTo, which would bypass the buffer.
	return io.CopyBuffer(struct{ io.Writer }{to}, struct{ io.Reader }{from}, make([]byte, 1<<20))
}

// IdentityFile is the name of a data directory's identity file. MakeDirs takes it as proof that the directory's
// name is already durable.
const IdentityFile = "STAMP"

// ReadFile reads a whole file of at most limit bytes.
func ReadFile(files FS, path string, limit int64) ([]byte, error) {
	f, err := files.Open(path)
	if err != nil {
		return nil, err
	}
	defer func() { _ = f.Close() }()
	b, err := io.ReadAll(io.LimitReader(f, limit+1))
	if err == nil && int64(len(b)) > limit {
		err = fmt.Errorf("%s is longer than %d bytes: %w", path, limit, fs.ErrInvalid)
	}
	return b, err
}

// IsFull reports whether err means only that the disk or a quota is full. Earlier writes are then unharmed, and
// the same write can succeed once there is space. EFBIG does not count, because free space would not help.
func IsFull(err error) bool {
	return errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT)
}

// ErrNoSpace is the error of a full disk.
const ErrNoSpace = syscall.ENOSPC

// CopyFile copies a file and syncs the copy.
func CopyFile(files FS, from, to string) error {
	source, err := files.Open(from, vfs.SequentialReadsOption)
	if err != nil {
		return err
	}
	defer func() { _ = source.Close() }()
	target, err := files.Create(to, vfs.WriteCategoryUnspecified)
	if err != nil {
		return err
	}
	_, err = Copy(target, source)
	if err == nil {
		err = target.Sync()
	}
	return errors.Join(err, target.Close())
}

// IsEOF reports whether err is io.EOF or io.ErrUnexpectedEOF.
func IsEOF(err error) bool { return errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) }
