package backup

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"filippo.io/age/armor"
)

// checksumPath names the hidden file that marks the backup at path as good. It lets [Check] judge an encrypted backup
// without its key, and any backup without temporary files.
func checksumPath(path string) string {
	return filepath.Join(filepath.Dir(path), "."+filepath.Base(path)+".sha256")
}

func checksumLine(path string, sum []byte) []byte {
	return fmt.Appendf(nil, "%x  %s\n", sum, filepath.Base(path))
}

// MarkGood writes the checksum file for a backup that [Save] has verified. It is not synced: without it, a backup only
// ceases to count as good.
func MarkGood(path string, info *Info) error {
	return os.WriteFile(checksumPath(path), checksumLine(path, info.fileSum), 0o600)
}

// Check returns nil if the backup at path matches its checksum file, or else passes [Verify]. It reads the whole file.
func Check(ctx context.Context, path string) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer func() { _ = f.Close() }()
	defer context.AfterFunc(ctx, func() { _ = f.Close() })()
	want, unmarked := os.ReadFile(checksumPath(path))
	if unmarked == nil {
		sum := sha256.New()
		if _, err := io.Copy(sum, f); err != nil || bytes.Equal(want, checksumLine(path, sum.Sum(nil))) {
			return err
		}
		if _, err := f.Seek(0, io.SeekStart); err != nil {
			return err
		}
	}
	stream, encrypted, err := Decrypt(f, nil)
	switch {
	case encrypted && unmarked == nil:
		return fmt.Errorf("%w: it does not match %s", ErrCorrupt, checksumPath(path))
	case encrypted:
		return fmt.Errorf("%w, and has no checksum file", ErrNoKey)
	case err != nil:
		return err
	}
	_, err = Verify(stream)
	return err
}

// Is reports whether the file at path can be read, and begins like a backup or like an encrypted file.
func Is(path string) bool {
	f, err := os.Open(path)
	if err != nil {
		return false
	}
	defer func() { _ = f.Close() }()
	start := make([]byte, len(armor.Header))
	_, err = io.ReadFull(f, start)
	encrypted := string(start) == armor.Header || bytes.HasPrefix(start, []byte(ageIntro))
	return err == nil && (encrypted || binary.LittleEndian.Uint64(start) == magic)
}

// Remove deletes the backup at path, and its checksum file. Either may be gone already.
func Remove(path string) error {
	for _, name := range []string{path, checksumPath(path)} {
		if err := os.Remove(name); err != nil && !errors.Is(err, os.ErrNotExist) {
			return err
		}
	}
	return nil
}
