package terminal

import (
	"context"
	"io"
)

// Reader makes reads from a terminal, pipe or file end with a context. It is not safe for concurrent use.
type Reader struct {
	// OnFirstRead, if not nil, is called before the first read. The function that it returns is called after that read.
	OnFirstRead func() (done func())

	ctx  context.Context
	from io.Reader
	buf  []byte
}

// NewReader returns a Reader whose reads fail with the error of ctx once that has ended. A read of r that is blocked at
// that moment is abandoned, and its data is lost.
func NewReader(ctx context.Context, r io.Reader) *Reader { return &Reader{ctx: ctx, from: r} }

// Read implements io.Reader.
func (r *Reader) Read(p []byte) (int, error) {
	if err := r.ctx.Err(); err != nil {
		return 0, err
	}
	if first := r.OnFirstRead; first != nil {
		r.OnFirstRead = nil
		defer first()()
	}
	// An abandoned read must not write to p, which the caller owns again by then.
	size := min(len(p), 1<<20)
	if len(r.buf) < size {
		r.buf = make([]byte, size)
	}
	var n int
	done := make(chan error, 1)
	go func() {
		var err error
		n, err = r.from.Read(r.buf[:size])
		done <- err
	}()
	select {
	case err := <-done:
		return copy(p, r.buf[:n]), err
	case <-r.ctx.Done():
		return 0, r.ctx.Err()
	}
}

// Quiet returns r without its OnFirstRead, if it is a [Reader]. Use it when a prompt already explains the wait.
func Quiet(r io.Reader) io.Reader {
	if x, ok := r.(*Reader); ok {
		return NewReader(x.ctx, x.from)
	}
	return r
}
