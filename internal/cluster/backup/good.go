package backup

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"

	"filippo.io/age/armor"

	"github.com/oncemq/oncemq/internal/storage/fsys"
)

// ErrUnchecked is wrapped by the error of [Check] for a backup that is not known to be either intact or corrupt.
var ErrUnchecked = errors.New("it cannot be checked")

// These match the two lines of a checksum file, also after a transfer has changed their endings.
var (
	sumPattern    = regexp.MustCompile(`\b[0-9a-f]{64}\b`)
	originPattern = regexp.MustCompile(`cluster [0-9a-f]{32}, timeline \d+`)
)

const (
	maxChecksumFile = 4 << 10   // the bytes that are read of a checksum file
	checkKeepFree   = 256 << 20 // the bytes that Check leaves free under os.TempDir, which may be on a node's disk
)

// checksumPath names the hidden file that describes the backup at path. It lets [Check] and [Origin] judge an encrypted
// backup without its key.
func checksumPath(path string) string {
	return filepath.Join(filepath.Dir(path), "."+filepath.Base(path)+".sha256")
}

func (i *Info) origin() string {
	return fmt.Sprintf("cluster %x, timeline %d", i.Manifest.Cluster, i.Manifest.Timeline)
}

// WriteChecksumFile writes and syncs the checksum file for a backup that [Save] has written. It leaves out the checksum
// if Save could not verify the backup.
func WriteChecksumFile(path string, info *Info) error {
	text := "# " + info.origin() + "\n"
	if info.Unchecked == nil {
		text += fmt.Sprintf("%x  %s\n", info.fileSum, filepath.Base(path))
	}
	f, err := os.OpenFile(checksumPath(path), os.O_CREATE|os.O_TRUNC|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	_, err = f.WriteString(text)
	return errors.Join(err, f.Sync(), f.Close(), fsys.SyncName(f.Name()))
}

// readChecksumFile returns the start of the checksum file of the backup at path, or "" if there is none.
func readChecksumFile(path string) (string, error) {
	f, err := os.Open(checksumPath(path))
	if errors.Is(err, os.ErrNotExist) {
		return "", nil
	} else if err != nil {
		return "", err
	}
	defer func() { _ = f.Close() }()
	text, err := io.ReadAll(io.LimitReader(f, maxChecksumFile))
	if err == nil && !originPattern.Match(text) {
		err = fmt.Errorf("%s names no cluster", f.Name())
	}
	return string(text), err
}

// Origin names the cluster and the timeline of the backup at path, from its manifest, its encryption's header or its
// checksum file. It returns "" if none of them tells. It returns an error if the file is no backup, or if it needs a
// checksum file that is unreadable.
func Origin(path string) (string, error) {
	f, err := os.Open(path)
	if err != nil {
		return "", err
	}
	defer func() { _ = f.Close() }()
	if !beginsLikeBackup(f) {
		return "", errors.New("it is not a backup")
	}
	if s := newReader(f); s.begin() == nil {
		return s.info.origin(), nil
	}
	if origin, _ := readLabel(f); origin != "" {
		return origin, nil
	}
	text, err := readChecksumFile(path)
	return originPattern.FindString(text), err
}

// Check returns nil if the backup at path matches its checksum file, or else passes the verification of [Copy]. It
// reads the whole file. It returns ErrCorrupt, ErrVersion, an I/O error, or ErrUnchecked for lack of a key or of
// temporary space.
func Check(ctx context.Context, path string) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer func() { _ = f.Close() }()
	defer context.AfterFunc(ctx, func() { _ = f.Close() })()
	text, _ := readChecksumFile(path) // without it, the backup itself is verified
	want := sumPattern.FindString(text)
	if want != "" {
		sum := sha256.New()
		if _, err := io.Copy(sum, f); err != nil || want == hex.EncodeToString(sum.Sum(nil)) {
			return err
		}
		if _, err := f.Seek(0, io.SeekStart); err != nil {
			return err
		}
	}
	if _, isTruncated := readLabel(f); isTruncated {
		return fmt.Errorf("%w: it is truncated", ErrCorrupt)
	}
	stream, encrypted, err := Decrypt(f, nil)
	switch {
	case encrypted && want != "":
		return fmt.Errorf("%w: it does not match %s", ErrCorrupt, checksumPath(path))
	case encrypted && lacksContent(f):
		return fmt.Errorf("%w: it is empty, or its header is damaged", ErrCorrupt)
	case encrypted:
		return fmt.Errorf("%w, because it is encrypted and has no checksum", ErrUnchecked)
	case err != nil:
		return err
	}
	info, err := Copy(io.Discard, stream, checkKeepFree)
	if err == nil && info.Unchecked != nil {
		return fmt.Errorf("%w: %w", ErrUnchecked, info.Unchecked)
	}
	return err
}

// beginsLikeBackup reports whether f begins like a backup or like an encrypted file.
func beginsLikeBackup(f io.ReaderAt) bool {
	start := make([]byte, len(armor.Header))
	_, err := f.ReadAt(start, 0)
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
