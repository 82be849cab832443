//go:build unix

package node

import "syscall"

// descriptors returns how many files and sockets the process may have open. The Go runtime has already raised
// the soft limit to the hard limit.
func descriptors() int {
	var l syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &l); err != nil {
		return unlimited
	}
	return int(min(l.Cur, unlimited))
}

// unlimited replaces a limit that is unknown or larger.
const unlimited = 1 << 20
