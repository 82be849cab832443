//go:build unix

package cli

import (
	"os"
	"runtime/debug"
	"syscall"
)

// abortOnCrash makes a panic, a fatal error of the runtime and SIGABRT end the process by SIGABRT. Go's default is
// exit status 2, which here means invalid settings, so systemd would not restart the node.
func abortOnCrash() {
	debug.SetTraceback("crash")
	if os.Getenv("GOTRACEBACK") == "crash" {
		return // the operator wants a core dump
	}
	// A core dump would delay the restart, could fill the disk, and would hold keys and messages.
	var limit syscall.Rlimit
	if syscall.Getrlimit(syscall.RLIMIT_CORE, &limit) == nil {
		limit.Cur = 0
		_ = syscall.Setrlimit(syscall.RLIMIT_CORE, &limit) // lowering a limit is always allowed
	}
}
