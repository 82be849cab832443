package wire

import "math"

// Reader reads big-endian fields. After a failure it has no input left, so every read returns a zero value, and the
// caller needs to check Failure only at the end. The slices that it returns alias its input.
type Reader struct {
	// Rest is the unread input.
	Rest []byte
	// Failure describes the first failure. It is empty if there was none.
	Failure string
}

// Fail drops the unread input. It records why, which must not be empty, unless the reader has already failed.
func (r *Reader) Fail(why string) {
	if r.Failure == "" {
		r.Failure = why
	}
	r.Rest = nil
}

// Failed reports whether a read or the caller has failed.
func (r *Reader) Failed() bool { return r.Failure != "" }

// Take consumes n bytes. It fails and returns nil if they are missing, or if n is negative.
func (r *Reader) Take(n int) []byte {
	if uint(n) > uint(len(r.Rest)) {
		r.Fail("a field runs past the end")
		return nil
	}
	b := r.Rest[:n:n]
	r.Rest = r.Rest[n:]
	return b
}

// Number consumes an unsigned number of width bytes.
func (r *Reader) Number(width int) (n uint64) {
	for _, b := range r.Take(width) {
		n = n<<8 | uint64(b)
	}
	return n
}

// Sized consumes a length of width bytes, and then that many bytes.
func (r *Reader) Sized(width int) []byte { return r.Take(int(min(r.Number(width), math.MaxInt))) }

// Skip consumes prefix if the input starts with it, and reports whether it did.
func (r *Reader) Skip(prefix string) bool {
	if len(r.Rest) < len(prefix) || string(r.Rest[:len(prefix)]) != prefix {
		return false
	}
	r.Rest = r.Rest[len(prefix):]
	return true
}
