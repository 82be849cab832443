package state

import (
	"encoding/binary"

	"github.com/oncemq/oncemq/internal/varint"
)

func putUint(dst []byte, v uint64) []byte { return binary.AppendUvarint(dst, v) }
func putInt(dst []byte, v int64) []byte   { return binary.AppendVarint(dst, v) }

func putString[T string | []byte](dst []byte, v T) []byte {
	return append(binary.AppendUvarint(dst, uint64(len(v))), v...)
}

func putBools(dst []byte, flags ...bool) []byte {
	var b byte
	for i, f := range flags {
		if f {
			b |= 1 << i
		}
	}
	return append(dst, b)
}

// newReader returns a reader of a stored key or value. Its errors wrap ErrState.
func newReader(b []byte) varint.Reader { return varint.NewReader(b, ErrState) }

// readID reads a 16-byte ID, nonce or hash.
func readID(r *varint.Reader) (id [16]byte) {
	r.Fill(id[:])
	return id
}
