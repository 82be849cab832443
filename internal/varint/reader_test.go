package varint

import (
	"bytes"
	"encoding/binary"
	"errors"
	"math"
	"testing"
)

var errMalformed = errors.New("malformed")

func TestEachFieldIsReadAndEveryTruncationFails(t *testing.T) {
	eight := []byte{1, 0, 0, 0, 0, 0, 0, 2}
	for name, c := range map[string]struct {
		in   []byte
		read func(*Reader) any
		want any
	}{
		"Uint":        {binary.AppendUvarint(nil, math.MaxUint64), func(r *Reader) any { return r.Uint() }, ^uint64(0)},
		"padded Uint": {[]byte{0x85, 0x80, 0}, func(r *Reader) any { return r.Uint() }, uint64(5)},
		"UintUpTo":    {[]byte{7}, func(r *Reader) any { return r.UintUpTo(7) }, uint64(7)},
		"MinimalUint": {[]byte{0x80, 1}, func(r *Reader) any { return r.MinimalUint() }, uint64(128)},
		"minimal 0":   {[]byte{0}, func(r *Reader) any { return r.MinimalUint() }, uint64(0)},
		"Int":         {binary.AppendVarint(nil, math.MinInt64), func(r *Reader) any { return r.Int() }, int64(-1 << 63)},
		"Byte":        {[]byte{0xff}, func(r *Reader) any { return r.Byte() }, byte(0xff)},
		"Text":        {[]byte("\x02ab"), func(r *Reader) any { return r.Text() }, "ab"},
		"BigEndian32": {eight[:4], func(r *Reader) any { return r.BigEndian32() }, uint32(1 << 24)},
		"BigEndian64": {eight, func(r *Reader) any { return r.BigEndian64() }, uint64(1<<56 + 2)},
		"Little32":    {eight[:4], func(r *Reader) any { return r.LittleEndian32() }, uint32(1)},
		"Little64":    {eight, func(r *Reader) any { return r.LittleEndian64() }, uint64(2<<56 + 1)},
	} {
		r := NewReader(c.in, errMalformed)
		if got := c.read(&r); got != c.want || r.End() != nil {
			t.Errorf("%s: got %v, %v; want %v", name, got, r.Err(), c.want)
		}
		for n := range c.in {
			r := NewReader(c.in[:n], errMalformed)
			c.read(&r)
			if !errors.Is(r.Err(), errMalformed) {
				t.Errorf("%s truncated to %d bytes: error %v", name, n, r.Err())
			}
		}
	}
}

func TestInvalidFieldsFail(t *testing.T) {
	for name, c := range map[string]struct {
		in   []byte
		read func(*Reader)
	}{
		"overflow":        {append(bytes.Repeat([]byte{0xff}, 9), 2), func(r *Reader) { r.Uint() }},
		"padding":         {[]byte{0x85, 0}, func(r *Reader) { r.MinimalUint() }},
		"above the limit": {[]byte{8}, func(r *Reader) { r.UintUpTo(7) }},
		"count too large": {[]byte{2, 0, 0, 0}, func(r *Reader) { r.Count(2) }},
		"huge length":     {binary.AppendUvarint(nil, math.MaxUint64), func(r *Reader) { r.Bytes() }},
		"negative length": {[]byte{0}, func(r *Reader) { r.Take(-1) }},
		"trailing bytes":  {[]byte{0}, func(r *Reader) { _ = r.End() }},
	} {
		r := NewReader(c.in, errMalformed)
		c.read(&r)
		if !errors.Is(r.Err(), errMalformed) || r.Len() != 0 {
			t.Errorf("%s: error %v with %d bytes left", name, r.Err(), r.Len())
		}
	}
}

func TestFirstFailureSticks(t *testing.T) {
	first := errors.New("first")
	r := NewReader([]byte{1, 2, 3}, errMalformed)
	r.Fail(nil)
	if r.Byte() != 1 {
		t.Fatal("Fail(nil) discarded the input")
	}
	r.Fail(first)
	r.Failf("second")
	if r.Uint() != 0 || r.Bytes() != nil || r.BigEndian64() != 0 || !errors.Is(r.End(), first) {
		t.Errorf("a read after a failure returned data or replaced the error: %v", r.Err())
	}
}

func TestReadingDoesNotAllocate(t *testing.T) {
	in := []byte("\x01\x02\x03\x02abcd12345678")
	if n := testing.AllocsPerRun(10, func() {
		var two [2]byte
		r := NewReader(in, errMalformed)
		_, _, _, _ = r.UintUpTo(1), r.Int(), r.MinimalUint(), r.Bytes()
		r.Fill(two[:])
		r.BigEndian64()
		if r.End() != nil || two != [2]byte{'c', 'd'} {
			t.Fatal(r.Err(), two)
		}
	}); n != 0 {
		t.Errorf("%v allocations, want 0", n)
	}
}
