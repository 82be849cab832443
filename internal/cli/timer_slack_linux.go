package cli

import (
	"syscall"
	"time"
)

// timerSlack is how much later than asked the kernel may wake a sleeping thread. Linux's default is 50 µs.
const timerSlack = 300 * time.Microsecond

// relaxTimers sets the timer slack of all threads. While a node syncs its log, the Go runtime's monitor thread polls
// every 20 µs, which takes a tenth of a busy node's CPU time. No timer of the node is that precise, and waits for
// sockets and disks are not affected.
//
// It does nothing in a binary that uses cgo, or in a sandbox that forbids the call.
func relaxTimers() {
	_, _, _ = syscall.AllThreadsSyscall(syscall.SYS_PRCTL, syscall.PR_SET_TIMERSLACK, uintptr(timerSlack), 0)
}
