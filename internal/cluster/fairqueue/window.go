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
const delayFactor = 4

const (
	// shareFor is the number of observations for which a window stays narrow after Share.
	shareFor = 256
	// busyFor is the number of observations for which a flow counts as part of a flood after Busy.
	busyFor = 32
)

// A flood would hide that the path has become faster. So the window closes for the last probeLength of every
// probeEvery observations that are made under load.
const (
	probeEvery  = 1024
	probeLength = 8
)

// Window limits the bytes that busy flows have in the log, by the delay that they cause. The zero value is wide open.
type Window struct {
	size     int           // 0 means MaxWindow
	unloaded time.Duration // a moving average
	loaded   int           // counts observations for probeEvery
	sharers  recentFlows   // those for which the window is narrow
	floods   recentFlows   // those that were busy
}

// Load describes the work in the log at the moment when a record entered it.
type Load struct {
	// Bytes belong to busy flows.
	Bytes int
	// Waiting is set if the window held more back.
	Waiting bool
	// Alone is set if the record was a quiet flow's, and no other one of its node was in the log until it left.
	Alone bool
	// Rival is the most bytes that any other node got through the log until the record left.
	Rival int
}

// Share notes that a client outside the window has waited for the log. Without such a client the window is wide open,
// because a narrow one would cost throughput and help nobody. flow identifies the client, or is 0.
func (w *Window) Share(flow uint64) {
	if w.floods.has(flow) {
		return
	}
	if !w.sharers.add(flow, shareFor) {
		w.sharers.add(anyFlow, shareFor)
	}
}

// Busy notes that a flow needs a turn. A flood looks like a quiet client when it begins, and between its bursts. So
// this undoes the flow's calls of Share, and the next ones are ignored for a while.
func (w *Window) Busy(flow uint64) {
	if flow != anyFlow {
		w.sharers.remove(flow)
		w.floods.add(flow, busyFor)
	}
}

// IsShared reports whether a client outside the window has recently waited for the log.
func (w *Window) IsShared() bool { return !w.sharers.empty() }

// Size returns the number of bytes from which busy flows must wait.
func (w *Window) Size() int {
	if w.sharers.empty() {
		return MaxWindow
	}
	if w.probing() {
		return MinWindow
	}
	return cmp.Or(w.size, MaxWindow)
}

func (w *Window) probing() bool { return w.loaded%probeEvery >= probeEvery-probeLength }

// Observe takes the time that one record needed to pass through the log. Call it about once in each such time.
//
// If the path becomes slower, the window first shrinks until the log is unloaded. That shows the new delay, and the
// window grows again.
//
// A node that has much less in the log than another leaves the delay to that one. Otherwise each would take the others'
// floods for a slower path, and all windows would keep growing.
func (w *Window) Observe(delay time.Duration, load Load) {
	size := cmp.Or(w.size, MaxWindow)
	w.sharers.age()
	w.floods.age()
	limiting := load.Bytes > 0 && !w.sharers.empty()
	outweighed := load.Rival > 2*max(size, load.Bytes)
	switch {
	case w.unloaded == 0:
		w.unloaded = delay
	case load.Alone && load.Rival < MinWindow, delay < w.unloaded, limiting && size <= 2*MinWindow && !outweighed:
		w.unloaded += (min(delay, 3*w.unloaded) - w.unloaded) / 8
	}
	if !limiting {
		return
	}
	switch {
	case w.probing():
	case delay > delayFactor*w.unloaded && !outweighed:
		size -= size / 8
	case load.Waiting:
		size += size / 8
	}
	w.size = min(max(size, MinWindow), MaxWindow)
	w.loaded++
}
