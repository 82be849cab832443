package localcluster

import "syscall"

// childAttr makes a child die with the thread that started it. Its own process group keeps the terminal's
// Ctrl-C from it, so that the parent decides when it stops.
func childAttr() *syscall.SysProcAttr {
	return &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL, Setpgid: true}
}
