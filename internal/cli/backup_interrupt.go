package cli

import (
	"bytes"
	"context"
	"io"
	"os/signal"
	"syscall"

	"github.com/spf13/cobra"

	"github.com/oncemq/oncemq/internal/input"
)

// The temporary files of a backup hold messages in clear, even if the backup is encrypted. So an interrupted command
// must get as far as removing them.

// endOnHangUp makes a backup command treat the loss of its terminal like Ctrl-C, except under nohup.
func endOnHangUp(ctx context.Context, root *cobra.Command, args []string) (context.Context, context.CancelFunc) {
	c, _, err := root.Find(args)
	if err != nil || !c.HasParent() || c.Parent().Name() != "backup" || signal.Ignored(syscall.SIGHUP) {
		return ctx, func() {}
	}
	return signal.NotifyContext(ctx, syscall.SIGHUP)
}

// interruptibleWriter returns a writer to w whose writes end when ctx does, even if w is a full pipe.
func interruptibleWriter(ctx context.Context, w io.Writer) io.Writer {
	return writeFunc(func(p []byte) (int, error) {
		own := bytes.Clone(p) // an abandoned write must not read the caller's buffer
		return input.Await(ctx, func() (int, error) { return w.Write(own) })
	})
}

type writeFunc func([]byte) (int, error)

// Write implements io.Writer.
func (f writeFunc) Write(p []byte) (int, error) { return f(p) }
