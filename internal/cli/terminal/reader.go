package terminal

import (
	"context"
	"io"

	"github.com/oncemq/oncemq/internal/input"
)

// Reader makes reads end with a context, like input.Interruptible, but [Is] still sees the underlying terminal. It is
// not safe for concurrent use.
type Reader struct {
	// OnFirstRead, if not nil, is called before the first read. The function that it returns is called after that read.
	OnFirstRead func() (done func())

	ctx  context.Context
	from io.Reader
	// interruptible reads from until ctx ends.
	interruptible io.Reader
}

// NewReader returns a Reader whose reads fail with the error of ctx once that has ended. A read of r that is blocked at
// that moment is abandoned, and its data is lost.
func NewReader(ctx context.Context, r io.Reader) *Reader {
	return &Reader{ctx: ctx, from: r, interruptible: input.Interruptible(ctx, r)}
}

// Read implements io.Reader.
func (r *Reader) Read(p []byte) (int, error) {
	if err := r.ctx.Err(); err != nil {
		return 0, err
	}
	if first := r.OnFirstRead; first != nil {
		r.OnFirstRead = nil
		defer first()()
	}
	return r.interruptible.Read(p)
}

// Quiet returns r without its OnFirstRead, if it is a [Reader]. Use it when a prompt already explains the wait.
func Quiet(r io.Reader) io.Reader {
	if x, ok := r.(*Reader); ok {
		return NewReader(x.ctx, x.from)
	}
	return r
}
