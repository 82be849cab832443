package bench

import (
	"syscall"
	"time"
)

// preciseSleep blocks the thread for d, accurate to some tens of µs. A signal can end it early.
func preciseSleep(d time.Duration) {
	ts := syscall.NsecToTimespec(d.Nanoseconds())
	_ = syscall.Nanosleep(&ts, nil)
}
