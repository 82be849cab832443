package kv

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"

	pebblerecord "github.com/cockroachdb/pebble/v2/record"
	"github.com/cockroachdb/pebble/v2/vfs/atomicfs"

	"github.com/oncemq/oncemq/internal/storage/fsys"
)

// Pebble's manifest lists its tables. Pebble takes an unreadable record for the end of that file. It would open an
// older state, and delete the tables that the later records name. So this package verifies the manifest first.
//
// A record consists of chunks. A chunk has a masked checksum (4 bytes), a length (2), a type (1) and the data, and lies
// within one block.
const (
	chunkHeaderBytes   = 7
	manifestBlockBytes = 32 << 10
	// These are the types of the chunks that begin a record.
	onlyChunk, firstChunk = 1, 2
)

// errHidden means that a manifest's unreadable record is not its last one.
var errHidden = errors.New("a record can't be read, and others follow it")

// verifyCurrentManifest verifies the manifest that Pebble would read in the directory dir, if it has one. Any other is
// outdated or unfinished.
func verifyCurrentManifest(files fsys.FS, dir string) error {
	name, err := atomicfs.ReadMarker(files, dir, "manifest")
	if err != nil || name == "" {
		return err
	}
	if at, err := verifyManifest(files, files.PathJoin(dir, name)); err != nil {
		return fmt.Errorf("%s at offset %d: %w", name, at, err)
	}
	return nil
}

// verifyManifest reads a whole manifest, and returns the offset of any error. An unreadable last record is not an
// error, because a crash can leave any parts of it. Pebble syncs each record before it writes the next, so only the
// beginning of a later record proves corruption.
func verifyManifest(files fsys.FS, path string) (at int64, err error) {
	b, err := fsys.ReadFile(files, path, 1<<30)
	if err != nil {
		return 0, err
	}
	r := pebblerecord.NewReader(bytes.NewBuffer(b), 0)
	for {
		at = r.Offset()
		if left := manifestBlockBytes - at%manifestBlockBytes; left < chunkHeaderBytes {
			at += left // the block ends with padding
		}
		part, err := r.Next()
		if err == nil {
			_, err = io.Copy(io.Discard, part)
		}
		switch {
		case err == nil:
		case !pebblerecord.IsInvalidRecord(err) && !fsys.IsEOF(err):
			return at, err
		case hasRecordFrom(b, at+1):
			return at, errHidden
		default:
			return 0, nil
		}
	}
}

// hasRecordFrom reports whether b holds an intact chunk that begins a record, at or after the offset from.
func hasRecordFrom(b []byte, from int64) bool {
	for p := from; p+chunkHeaderBytes <= int64(len(b)); p++ {
		end := p + chunkHeaderBytes + int64(binary.LittleEndian.Uint16(b[p+4:]))
		blockEnd := (p/manifestBlockBytes + 1) * manifestBlockBytes
		if end > min(blockEnd, int64(len(b))) || (b[p+6] != onlyChunk && b[p+6] != firstChunk) {
			continue
		}
		sum := crc32.Checksum(b[p+6:end], castagnoli)
		if (sum>>15|sum<<17)+0xA282EAD8 == binary.LittleEndian.Uint32(b[p:]) {
			return true
		}
	}
	return false
}
