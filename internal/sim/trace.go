package sim

import (
	"fmt"
	"io"
	"time"

	"github.com/cespare/xxhash/v2"
)

// trace is the transcript: a line for everything worth reading, and a hash over all lines, which is kept always.
type trace struct {
	out  io.Writer // nil: only the hash
	sum  uint64
	line []byte
}

// say writes a line of the transcript.
func (w *kernel) say(format string, args ...any) {
	t := &w.trace
	t.line = appendMoment(t.line[:0], w.now)
	t.line = fmt.Appendf(t.line, format, args...)
	t.line = append(t.line, '\n')
	w.mix(t.line)
	if t.out != nil {
		_, _ = t.out.Write(t.line)
	}
}

// mix puts bytes into the hash alone: what a wire carried.
func (w *kernel) mix(b []byte) { w.trace.sum = (w.trace.sum ^ xxhash.Sum64(b)) * 1099511628211 }

func appendMoment(dst []byte, d time.Duration) []byte {
	return fmt.Appendf(dst, "%4d.%06d  ", d/time.Second, d%time.Second/time.Microsecond)
}
