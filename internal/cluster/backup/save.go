package backup

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"github.com/oncemq/oncemq/internal/storage/fsys"
)

var errExists = errors.New("it exists already; name another file, or remove this one")

// Absent is an error where there is something at path: Save would refuse it, when a node has begun to make the backup.
func Absent(path string) error {
	if _, err := os.Lstat(path); err == nil {
		return fmt.Errorf("%s: %w", path, errExists)
	}
	return nil
}

// Save writes a backup that comes from r to a new file, which is there when the whole has come and was verified as it came, or not at all.
// Its mode is 0600. room is how many bytes are to stay free of the disk that it lies on. Errors: ErrDamaged (it broke off), of writing.
// A backup of corrupt data is ErrDamaged too.
func Save(r io.Reader, path string, room uint64) (Info, error) {
	if err := Absent(path); err != nil {
		return Info{}, err
	}
	temp := path + ".part"
	f, err := os.OpenFile(temp, os.O_CREATE|os.O_TRUNC|os.O_WRONLY, 0o600)
	if err != nil {
		return Info{}, err
	}
	check := &precheck{parent: filepath.Dir(path), keepFree: room, shared: true}
	info, err := read(io.TeeReader(r, &stepped{file: f}), check)
	check.close()
	if err == nil {
		err = f.Sync()
	}
	err = errors.Join(err, f.Close())
	if err == nil {
		err = os.Link(temp, path) // unlike a renaming it never replaces one that came meanwhile
		if err != nil {
			// It exists, or the file system has no links.
			if err = Absent(path); err == nil {
				err = os.Rename(temp, path)
			}
		}
	}
	if err == nil {
		err = fsys.SyncName(path)
	}
	if e := os.Remove(temp); !errors.Is(e, os.ErrNotExist) {
		err = errors.Join(err, e)
	}
	return info, err
}

// Copy passes a backup from r on to w and verifies it on the way, with temporary files under os.TempDir. room is how
// many bytes are to stay free there. Errors: ErrDamaged, ErrVersion, of writing.
func Copy(w io.Writer, r io.Reader, room uint64) (Info, error) {
	check := &precheck{parent: os.TempDir(), keepFree: room}
	defer check.close()
	return read(io.TeeReader(r, w), check)
}

// saveStep is after how many bytes they are synced, so that the last sync isn't a long one for others on the disk.
const saveStep = 32 << 20

// stepped is a file that is synced as it grows.
type stepped struct {
	file    *os.File
	written int64
}

// Write implements io.Writer.
func (s *stepped) Write(b []byte) (int, error) {
	n, err := s.file.Write(b)
	if before := s.written; err == nil && before/saveStep != (before+int64(n))/saveStep {
		err = s.file.Sync()
	}
	s.written += int64(n)
	return n, err
}
