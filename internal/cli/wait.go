package cli

import (
	"context"
	"fmt"
	"io"
	"sync"
	"time"

	"github.com/oncemq/oncemq/internal/cli/terminal"
)

const (
	// noticeDelay is how long a command waits before it prints what it is waiting for.
	noticeDelay = 2 * time.Second
	// remindEvery is how often it repeats that notice.
	remindEvery = 30 * time.Second
)

// waiting writes "waiting for WHAT" to out if end is not called within noticeDelay, and repeats it every
// remindEvery. what is called from another goroutine.
func waiting(out io.Writer, what func() string) (end func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var notifier sync.WaitGroup
	notifier.Go(func() {
		for delay := noticeDelay; sleep(ctx, delay); delay = remindEvery {
			notice(out, "waiting for %s", what())
		}
	})
	return func() { cancel(); notifier.Wait() }
}

// notice writes a line that is neither a command's result nor its error.
func notice(out io.Writer, format string, args ...any) {
	if terminal.CanDraw(out) {
		_, _ = io.WriteString(terminal.Raw(out), "\x1b[K") // a progress bar may be on this line
	}
	_, _ = fmt.Fprintln(out, "oncemq: "+withoutPrefixes(fmt.Sprintf(format, args...)))
}

// standardInput makes reads from in end with ctx, and prints a notice on stderr if a command is waiting for
// input.
func standardInput(ctx context.Context, in io.Reader, stderr io.Writer) io.Reader {
	r := terminal.NewReader(ctx, in)
	r.OnFirstRead = func() func() {
		if terminal.Is(in) {
			notice(stderr, "reading from the terminal; end the input with Ctrl-D")
			return func() {}
		}
		return waiting(stderr, func() string { return "standard input" })
	}
	return r
}
