package backup

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"time"

	"github.com/oncemq/oncemq/internal/storage/datadir"
)

// The errors of this package. They are returned wrapped, with details.
var (
	// ErrCorrupt means that the stream is truncated, has been modified, or is not a backup.
	ErrCorrupt = errors.New("oncemq: the backup is corrupt or truncated")
	// ErrVersion means that the stream was written by a newer version.
	ErrVersion = errors.New("oncemq: the backup was written by a newer version")
)

const (
	magic         = 0x0A31504B42514D4F // "OMQBKP1\n"
	formatVersion = 1
	headerBytes   = 64

	blockHead = 16
	// dataBytes is the maximum amount of file data in one block.
	dataBytes = 256 << 10
)

// The kinds of blocks.
const (
	blockManifest = 1 + iota // the manifest; always the first block
	blockData                // the next bytes of the current file
	blockFileEnd             // the current file's xxHash64
	blockEnd                 // the number of preceding blocks, and the xxHash64 of all preceding bytes
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

func crc(b []byte) uint32 { return crc32.Checksum(b, castagnoli) }

// Info describes a backup.
type Info struct {
	// ID is random, and unique to this backup.
	ID [16]byte
	// Made is when the backup was created, by the clock of the node that created it.
	Made time.Time
	// Manifest describes the state in the backup. Its file checksums are zero, because each checksum follows
	// its file in the stream.
	Manifest datadir.Manifest
	// Bytes is the length of the stream. It is final only once the whole stream has been read.
	Bytes int64
	// Unchecked is nil, or the reason why Save or Copy could verify only the stream and not the contents of its
	// files.
	Unchecked error

	fileSum []byte // the SHA-256 of the file that Save has written
}

func (i *Info) header() []byte {
	b := make([]byte, headerBytes)
	le := binary.LittleEndian
	le.PutUint64(b, magic)
	le.PutUint32(b[12:], formatVersion)
	copy(b[16:], i.ID[:])
	le.PutUint64(b[32:], uint64(i.Made.UnixMilli()))
	le.PutUint32(b[8:], crc(b[12:]))
	return b
}

// decodeHeader is the inverse of Info.header.
func decodeHeader(b []byte) (i Info, err error) {
	le := binary.LittleEndian
	if le.Uint64(b) != magic {
		return i, fmt.Errorf("%w: it doesn't start with a backup header", ErrCorrupt)
	}
	if le.Uint32(b[8:]) != crc(b[12:headerBytes]) {
		return i, fmt.Errorf("%w: the checksum of its header is wrong", ErrCorrupt)
	}
	if v := le.Uint32(b[12:]); v != formatVersion {
		return i, fmt.Errorf("%w: its format is %d, and this version supports %d; run a newer version",
			ErrVersion, v, formatVersion)
	}
	i.ID, i.Made = [16]byte(b[16:]), time.UnixMilli(int64(le.Uint64(b[32:])))
	return i, nil
}

// salt returns the initial CRC of a block. It makes a block from another backup or another position fail its
// checksum.
func salt(id [16]byte, number uint64) uint32 {
	var b [24]byte
	copy(b[:], id[:])
	binary.LittleEndian.PutUint64(b[16:], number)
	return crc(b[:])
}

// seal fills in the header at the start of b, which already holds the block's data.
func seal(b []byte, kind byte, id [16]byte, number uint64) {
	le := binary.LittleEndian
	le.PutUint32(b[4:], uint32(len(b)-blockHead))
	clear(b[8:blockHead])
	b[8] = kind
	le.PutUint32(b, crc32.Update(salt(id, number), castagnoli, b[4:]))
}

// limit returns the maximum data size for a kind of block, or 0 for an unknown kind.
func limit(kind byte) int {
	switch kind {
	case blockManifest:
		return datadir.MaxManifestBytes
	case blockData:
		return dataBytes
	case blockFileEnd:
		return 8
	case blockEnd:
		return 16
	}
	return 0
}
