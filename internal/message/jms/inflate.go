package jms

import (
	"bytes"
	"compress/zlib"
	"errors"
	"fmt"
	"io"
)

// ErrTooLarge means that a message or a part of it exceeds a limit.
var ErrTooLarge = errors.New("the message is too large")

// InflatedSize returns the bytes of a zlib stream's content, up to limit, without keeping them. Of a corrupt stream, it
// counts those before the fault.
func InflatedSize(stream io.Reader, limit int) int {
	r, err := zlib.NewReader(stream)
	if err != nil {
		return 0
	}
	size, _ := io.CopyN(io.Discard, r, int64(limit)) // Inflate reports a fault
	return int(size)
}

// Inflate appends the content of a zlib stream. It returns ErrTooLarge if that exceeds limit bytes, and never inflates
// much more than that. After an error it returns dst unchanged.
func Inflate(dst, stream []byte, limit int) ([]byte, error) {
	r, err := zlib.NewReader(bytes.NewReader(stream))
	if err != nil {
		return dst, fmt.Errorf("inflate the message body: %w", err)
	}
	out := bytes.NewBuffer(dst)
	n, err := out.ReadFrom(io.LimitReader(r, int64(limit)+1))
	if n > int64(limit) {
		return dst, fmt.Errorf("%w: its body inflates to more than %d bytes", ErrTooLarge, limit)
	} else if err != nil {
		return dst, fmt.Errorf("inflate the message body: %w", err)
	}
	return out.Bytes(), nil
}
