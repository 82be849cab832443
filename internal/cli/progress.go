package cli

import (
	"bytes"
	"context"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/spf13/cobra"

	"github.com/oncemq/oncemq/internal/cli/terminal"
)

// progress shows a progress bar on a terminal until end is called. done is called from another goroutine. A
// total of 0 means unknown.
func progress(c *cobra.Command, unit string, total uint64, done func() uint64) (end func()) {
	return redraw(c, func(since time.Duration) string {
		n := done()
		if total == 0 {
			return fmt.Sprintf("%d %s, %v", n, unit, since.Round(time.Second))
		}
		return fmt.Sprintf("%s %d of %d %s", bar(n, total), min(n, total), total, unit)
	})
}

func bar(n, total uint64) string {
	const width = 30
	full := int(min(n, total) * width / total)
	return strings.Repeat("█", full) + strings.Repeat("░", width-full)
}

// redraw keeps a line of a terminal up to date, from another goroutine, until end is called.
func redraw(c *cobra.Command, line func(since time.Duration) string) (end func()) {
	ctx, cancel := context.WithCancel(c.Context())
	var drawing sync.WaitGroup
	if out := terminal.Raw(c.ErrOrStderr()); isTerminal(out) {
		drawing.Go(func() {
			for began := time.Now(); sleep(ctx, 200*time.Millisecond); {
				fmt.Fprint(out, terminal.Escape(line(time.Since(began)))+"\x1b[K\r")
			}
			fmt.Fprint(out, "\x1b[K")
		})
	}
	return func() { cancel(); drawing.Wait() }
}

// meter counts what is written to it.
type meter struct{ bytes, lines atomic.Uint64 }

func (m *meter) Write(b []byte) (int, error) {
	m.bytes.Add(uint64(len(b)))
	m.lines.Add(uint64(bytes.Count(b, []byte{'\n'})))
	return len(b), nil
}
