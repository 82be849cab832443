package main

import (
	"bytes"
	"context"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/spf13/cobra"
)

// progress shows on a terminal how far something is, until end is called. done is asked from another goroutine; a total of 0 isn't known.
func progress(c *cobra.Command, unit string, total uint64, done func() uint64) (end func()) {
	const width = 30
	ctx, cancel := context.WithCancel(c.Context())
	var drawing sync.WaitGroup
	if out := c.ErrOrStderr(); isTerminal(out) {
		drawing.Go(func() {
			for began := time.Now(); rest(ctx, 200*time.Millisecond); {
				n := done()
				line := fmt.Sprintf("%d %s, %v", n, unit, time.Since(began).Round(time.Second))
				if total > 0 {
					full := int(min(n, total) * width / total)
					line = fmt.Sprintf("%s%s %d of %d %s", strings.Repeat("█", full), strings.Repeat("░", width-full), min(n, total), total, unit)
				}
				fmt.Fprint(out, line+"\x1b[K\r")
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
