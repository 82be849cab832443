package bench

import (
	"syscall"
	"time"
)

// doze lets the thread sleep, to some tens of µs. It may end early.
func doze(d time.Duration) {
	ts := syscall.NsecToTimespec(d.Nanoseconds())
	_ = syscall.Nanosleep(&ts, nil)
}
