package localcluster

import "syscall"

const (
	// CanFreeze reports whether this system can stop a process without ending it.
	CanFreeze = false
	// Freeze and Thaw cannot be sent. Windows has no signal but SIGKILL.
	Freeze, Thaw syscall.Signal = -1, -2
)

// childAttr keeps the terminal's Ctrl-C from a child.
func childAttr() *syscall.SysProcAttr {
	return &syscall.SysProcAttr{CreationFlags: syscall.CREATE_NEW_PROCESS_GROUP}
}

// runAs is never called, because only root runs children as another user.
func runAs(*syscall.SysProcAttr, uint32) {}
