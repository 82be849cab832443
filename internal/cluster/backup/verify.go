package backup

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"

	"github.com/oncemq/oncemq/internal/cluster/stored"
	"github.com/oncemq/oncemq/internal/storage"
	"github.com/oncemq/oncemq/internal/storage/fsys"
	"github.com/oncemq/oncemq/internal/storage/kv"
)

// Verify reads a whole backup and checks all of its checksums: those of the stream, those inside the state's
// tables, and those of the values in its value files. It returns ErrCorrupt or ErrVersion for a bad backup.
// Only [Restore] also checks that the state can be loaded.
//
// Verify uses a temporary directory under os.TempDir. That holds one file at a time, plus all of Pebble's files
// if the backup has value files.
func Verify(r io.Reader) (info Info, err error) {
	dir, err := os.MkdirTemp("", "oncemq-verify-")
	if err != nil {
		return info, fmt.Errorf("creating a temporary directory: %w", err)
	}
	v := &verifier{dir: dir}
	defer v.close()
	return read(r, v)
}

// verifier is the target of a verification.
type verifier struct {
	dir  string
	info *Info
	at   int // the index of the current file in the manifest
	file *os.File

	// hasValues means that Pebble's files are kept, because they hold the checksums of the value files that follow.
	hasValues bool
	values    *kv.ValueIndex // nil before the first value file
}

func (v *verifier) begin(info *Info) error {
	v.info = info
	for _, f := range info.Manifest.Files {
		v.hasValues = v.hasValues || kv.IsValueFile(f.Name)
	}
	return nil
}

// close removes the directory.
func (v *verifier) close() {
	if v.file != nil {
		_ = v.file.Close()
	}
	_ = os.RemoveAll(v.dir)
}

// name returns the name of the current file.
func (v *verifier) name() string { return v.info.Manifest.Files[v.at].Name }

// Write implements target.
func (v *verifier) Write(b []byte) (err error) {
	if v.file == nil {
		if v.file, err = os.OpenFile(filepath.Join(v.dir, v.name()), os.O_CREATE|os.O_WRONLY, 0o600); err != nil {
			return err
		}
	}
	if _, err = v.file.Write(b); err != nil {
		return fmt.Errorf("writing a temporary copy of %s: %w; set TMPDIR to use another directory", v.name(), err)
	}
	return nil
}

// Done implements target.
func (v *verifier) Done(uint64) error {
	if err := v.Write(nil); err != nil { // creates an empty file
		return err
	}
	name, err := v.name(), v.file.Close()
	v.at, v.file = v.at+1, nil
	if err != nil {
		return err
	}
	path := filepath.Join(v.dir, name)
	switch {
	case strings.HasSuffix(name, ".sst"):
		err = kv.VerifyTable(path)
	case kv.IsValueFile(name):
		err = v.verifyValues(name, path)
	}
	if unreadable := storage.Unreadable(err); unreadable != nil {
		return unreadable
	} else if err != nil {
		return fmt.Errorf("%w: %s was corrupt before the backup was made: %w", ErrCorrupt, name, err)
	}
	if v.hasValues && !kv.IsValueFile(name) {
		return nil
	}
	return os.Remove(path)
}

// verifyValues checks a value file. All of Pebble's files come before the first one.
func (v *verifier) verifyValues(name, path string) error {
	if v.values == nil {
		index, err := kv.ReadValueIndex(fsys.Default, v.dir, stored.Group)
		if err != nil {
			return err
		}
		v.values = &index
	}
	f, err := fsys.Default.Open(path)
	if err != nil {
		return err
	}
	return errors.Join(v.values.Verify(name, f), f.Close())
}
