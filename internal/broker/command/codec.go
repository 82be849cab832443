package command

import (
	"encoding/binary"
	"errors"

	"github.com/oncemq/oncemq/internal/varint"
)

// ErrEncoding is wrapped by every error about a malformed entry, record or command. In a committed entry, it
// means corruption or a newer version.
var ErrEncoding = errors.New("oncemq: bad command encoding")

func appendUint(dst []byte, v uint64) []byte { return binary.AppendUvarint(dst, v) }

func appendInt(dst []byte, v int64) []byte { return binary.AppendVarint(dst, v) }

func appendBool(dst []byte, v bool) []byte {
	if v {
		return append(dst, 1)
	}
	return append(dst, 0)
}

func appendBytes(dst, v []byte) []byte {
	return append(binary.AppendUvarint(dst, uint64(len(v))), v...)
}

func appendString(dst []byte, v string) []byte {
	return append(binary.AppendUvarint(dst, uint64(len(v))), v...)
}

// reader adds the field types of commands to varint.Reader.
type reader struct{ varint.Reader }

func newReader(src []byte) reader { return reader{varint.NewReader(src, ErrEncoding)} }

func (r *reader) uint32() uint32 { return uint32(r.UintUpTo(1<<32 - 1)) }

func (r *reader) bool() bool {
	b := r.Byte()
	if b > 1 {
		r.Failf("invalid boolean")
	}
	return b == 1
}

// more reports whether optional fields follow at the end of an encoding.
func (r *reader) more() bool { return r.Len() > 0 }

// needed rejects optional fields that are present but all zero. An older binary could not read them, although
// [LevelOf] would report that it can.
func (r *reader) needed(used bool) {
	if !used {
		r.Failf("optional fields without a value")
	}
}

// appendUser appends the optional last field that names the user of an admin API request.
func appendUser(dst []byte, user string) []byte {
	if user == "" {
		return dst
	}
	return appendString(dst, user)
}

func (r *reader) user() (name string) {
	if r.more() {
		name = r.Text()
		r.needed(name != "")
	}
	return name
}

// appendRefs encodes each message number as the difference from the previous one, because a batch usually names
// consecutive messages.
func appendRefs(dst []byte, refs []DeliveryRef) []byte {
	dst = appendUint(dst, uint64(len(refs)))
	var last uint64
	for _, d := range refs {
		dst = appendInt(dst, int64(d.Message-last))
		dst = appendUint(dst, uint64(d.Attempt))
		last = d.Message
	}
	return dst
}

func (r *reader) refs(into []DeliveryRef) []DeliveryRef {
	n := r.Count(2)
	into = into[:0]
	var last uint64
	for range n {
		last += uint64(r.Int())
		into = append(into, DeliveryRef{Message: last, Attempt: r.uint32()})
	}
	return into
}
