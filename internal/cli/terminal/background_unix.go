//go:build unix

package terminal

import "golang.org/x/sys/unix"

// inBackground reports whether another process group owns the terminal.
func inBackground(fd int) bool {
	owner, err := unix.IoctlGetInt(fd, unix.TIOCGPGRP)
	if err != nil {
		return false // not our controlling terminal, so job control does not apply
	}
	own, err := unix.Getpgid(0)
	return err == nil && owner != own
}
