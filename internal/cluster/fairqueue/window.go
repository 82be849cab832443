package fairqueue

import (
	"cmp"
	"time"
)

// The limits of a window's size, in bytes.
const (
	MinWindow = 32 << 10
	MaxWindow = 1500 << 10
)

// delayFactor is the delay that a window aims at, as a multiple of the delay of an unloaded log. A lower one shortens
// the waits of quiet flows, but costs busy ones throughput, because fewer records share each sync.
const delayFactor = 8

// forgetAfter is roughly the number of observations after which the unloaded delay must be measured again. It sinks
// meanwhile, because a flood would otherwise hide that the path has become faster.
const forgetAfter = 1024

// Window limits the bytes that busy flows have in the log, by the delay that they cause. The zero value is wide open.
type Window struct {
	size     int           // 0 means MaxWindow
	unloaded time.Duration // a moving average
}

// Load describes the work of busy flows at the moment when a record entered the log.
type Load struct {
	// Records and Bytes were in the log.
	Records, Bytes int
	// Waiting is set if the window held more back.
	Waiting bool
}

// Size returns the number of bytes from which busy flows must wait.
func (w *Window) Size() int { return cmp.Or(w.size, MaxWindow) }

// Observe takes the time that one record needed to pass through the log. Call it about once in each such time.
//
// If the path becomes slower, the window first shrinks until the log is unloaded. That shows the new delay, and the
// window grows again.
func (w *Window) Observe(delay time.Duration, load Load) {
	switch {
	case w.unloaded == 0:
		w.unloaded = delay
	case load.Records <= 1 || load.Bytes <= 2*MinWindow || delay < w.unloaded:
		w.unloaded += (min(delay, 3*w.unloaded) - w.unloaded) / 8
	default:
		w.unloaded -= w.unloaded / forgetAfter
	}
	size := w.Size()
	switch late := delay > delayFactor*w.unloaded; {
	case late && load.Records > 0:
		size -= size / 8
	case !late && load.Waiting:
		size += size / 8
	}
	w.size = min(max(size, MinWindow), MaxWindow)
}
