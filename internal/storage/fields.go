package storage

import "encoding/binary"

// FieldReader reads the fields of an untrusted binary record. After the first failure every read returns zero.
type FieldReader struct {
	b   []byte
	bad bool
}

// NewFieldReader returns a reader of the fields in b. The slices that it returns share memory with b.
func NewFieldReader(b []byte) *FieldReader { return &FieldReader{b: b} }

// Failed reports that a field was cut off or out of range.
func (d *FieldReader) Failed() bool { return d.bad }

// Done reports that all bytes were read without a failure.
func (d *FieldReader) Done() bool { return !d.bad && len(d.b) == 0 }

// Take reads n bytes.
func (d *FieldReader) Take(n int) []byte {
	if d.bad || n > len(d.b) {
		d.bad, d.b = true, nil
		return make([]byte, 0)
	}
	b := d.b[:n]
	d.b = d.b[n:]
	return b
}

// Uint reads a number of at most limit, 0: any.
func (d *FieldReader) Uint(limit uint64) uint64 {
	v, n := binary.Uvarint(d.b)
	if n <= 0 || limit > 0 && v > limit {
		d.bad, d.b = true, nil
		return 0
	}
	d.b = d.b[n:]
	return v
}

// Fixed reads a little-endian number of 8 bytes.
func (d *FieldReader) Fixed() uint64 {
	if b := d.Take(8); len(b) == 8 {
		return binary.LittleEndian.Uint64(b)
	}
	return 0
}
