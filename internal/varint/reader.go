// Package varint decodes binary records that consist of varints, fixed-size fields and
// length-prefixed byte strings. Log entries, stored state, peer frames and parsed selectors all have
// this form. Encoding needs no package of its own, because encoding/binary's Append functions do it.
package varint

import (
	"encoding/binary"
	"fmt"
)

// Reader reads the fields of an untrusted record in order. Its error is sticky: the first failure
// discards the remaining input and all later reads return zero values, so a decoder checks Err once,
// at the end. Returned slices share memory with the input. Only Text and a failure allocate.
type Reader struct {
	buf      []byte
	sentinel error
	err      error
}

// NewReader returns a reader of b whose errors wrap sentinel.
func NewReader(b []byte, sentinel error) Reader { return Reader{buf: b, sentinel: sentinel} }

// Err returns the first failure, or nil.
func (r *Reader) Err() error { return r.err }

// Len returns the number of unread bytes, which is 0 after a failure.
func (r *Reader) Len() int { return len(r.buf) }

// Rest returns the unread bytes without consuming them.
func (r *Reader) Rest() []byte { return r.buf }

// End fails if any bytes are unread, and returns Err.
func (r *Reader) End() error {
	if len(r.buf) > 0 {
		r.Failf("%d bytes after its end", len(r.buf))
	}
	return r.err
}

// Failf records an error that wraps the sentinel, unless the reader has already failed.
func (r *Reader) Failf(format string, args ...any) {
	if r.err == nil {
		r.Fail(fmt.Errorf("%w: %s", r.sentinel, fmt.Sprintf(format, args...)))
	}
}

// Fail records err as it is, unless err is nil or the reader has already failed.
func (r *Reader) Fail(err error) {
	if r.err == nil && err != nil {
		r.buf, r.err = nil, err
	}
}

// Uint reads an unsigned varint. It accepts one that is padded with zero groups.
func (r *Reader) Uint() uint64 {
	if len(r.buf) > 0 && r.buf[0] < 0x80 { // most numbers have one byte
		v := r.buf[0]
		r.buf = r.buf[1:]
		return uint64(v)
	}
	v, n := binary.Uvarint(r.buf)
	if n <= 0 {
		r.Failf("a truncated or oversized number")
		return 0
	}
	r.buf = r.buf[n:]
	return v
}

// UintUpTo reads an unsigned varint, and fails if it is greater than limit.
func (r *Reader) UintUpTo(limit uint64) uint64 {
	v := r.Uint()
	if v > limit {
		r.Failf("the number %d exceeds the limit of %d", v, limit)
		return 0
	}
	return v
}

// MinimalUint reads an unsigned varint, and fails if it is padded. It is for formats in which every
// value has exactly one encoding.
func (r *Reader) MinimalUint() uint64 {
	before := r.buf
	v := r.Uint()
	if n := len(before) - len(r.buf); r.err == nil && n > 1 && before[n-1] == 0 {
		r.Failf("a padded number")
		return 0
	}
	return v
}

// Int reads a signed (zigzag) varint.
func (r *Reader) Int() int64 {
	v := r.Uint()
	return int64(v>>1 ^ -(v & 1))
}

// Count reads the length of a list whose elements take at least size bytes each. It fails if the
// unread bytes cannot hold that many, so the caller may safely allocate for the result.
func (r *Reader) Count(size int) int {
	n := r.Uint()
	if n > uint64(len(r.buf)) || n*uint64(size) > uint64(len(r.buf)) { // a division would take longer
		r.Failf("a count of %d with %d bytes left", n, len(r.buf))
		return 0
	}
	return int(n)
}

// Take reads n bytes. It returns nil on failure.
func (r *Reader) Take(n int) []byte {
	if n < 0 || n > len(r.buf) {
		r.Failf("it ends too early")
		return nil
	}
	b := r.buf[:n:n]
	r.buf = r.buf[n:]
	return b
}

// Fill reads len(dst) bytes into dst. It leaves dst unchanged on failure.
func (r *Reader) Fill(dst []byte) { copy(dst, r.Take(len(dst))) }

// Byte reads one byte.
func (r *Reader) Byte() byte {
	if b := r.Take(1); len(b) == 1 {
		return b[0]
	}
	return 0
}

// Bytes reads a varint length and then that many bytes. It returns nil on failure.
func (r *Reader) Bytes() []byte { return r.Take(r.Count(1)) }

// Text reads the same encoding as Bytes, and copies it into a string.
func (r *Reader) Text() string { return string(r.Bytes()) }

var zeros [8]byte

// fixed reads n bytes, at most 8. It returns n zeros on failure.
func (r *Reader) fixed(n int) []byte {
	if b := r.Take(n); len(b) == n {
		return b
	}
	return zeros[:n]
}

// BigEndian32 reads a big-endian number of 4 bytes.
func (r *Reader) BigEndian32() uint32 { return binary.BigEndian.Uint32(r.fixed(4)) }

// BigEndian64 reads a big-endian number of 8 bytes.
func (r *Reader) BigEndian64() uint64 { return binary.BigEndian.Uint64(r.fixed(8)) }

// LittleEndian32 reads a little-endian number of 4 bytes.
func (r *Reader) LittleEndian32() uint32 { return binary.LittleEndian.Uint32(r.fixed(4)) }

// LittleEndian64 reads a little-endian number of 8 bytes.
func (r *Reader) LittleEndian64() uint64 { return binary.LittleEndian.Uint64(r.fixed(8)) }
