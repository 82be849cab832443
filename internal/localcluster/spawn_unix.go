//go:build unix

package localcluster

import "syscall"

const (
	// CanFreeze reports whether this system can stop a process without ending it.
	CanFreeze = true
	// Freeze and Thaw are the signals that stop and continue a process.
	Freeze, Thaw = syscall.SIGSTOP, syscall.SIGCONT
)

// runAs makes a child run with id as its user and group.
func runAs(attr *syscall.SysProcAttr, id uint32) {
	attr.Credential = &syscall.Credential{Uid: id, Gid: id}
}
