package sim

import (
	"fmt"
	"io"
	"time"

	"github.com/cespare/xxhash/v2"
)

// trace is the run's transcript. It always keeps a hash of all lines, and optionally writes them.
type trace struct {
	out  io.Writer // nil if only the hash is kept
	sum  uint64
	line []byte
}

// logf adds a line to the transcript.
func (w *kernel) logf(format string, args ...any) {
	t := &w.trace
	t.line = appendMoment(t.line[:0], w.now)
	t.line = fmt.Appendf(t.line, format, args...)
	t.line = append(t.line, '\n')
	w.hash(t.line)
	if t.out != nil {
		_, _ = t.out.Write(t.line)
	}
}

// hash adds bytes to the run's hash, but not to its transcript. It is used for network traffic.
func (w *kernel) hash(b []byte) { w.trace.sum = (w.trace.sum ^ xxhash.Sum64(b)) * 1099511628211 }

func appendMoment(dst []byte, d time.Duration) []byte {
	return fmt.Appendf(dst, "%4d.%06d  ", d/time.Second, d%time.Second/time.Microsecond)
}
