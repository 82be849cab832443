//go:build unix && !linux

package nowait

import "syscall"

func write(fd uintptr, b []byte) (int, error) { return syscall.Write(int(fd), b) }
