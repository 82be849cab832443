package server

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"syscall"
	"testing"
)

// descriptorsOf lists this process's descriptors of the socket with an inode number.
func descriptorsOf(t *testing.T, inode uint64) (fds []int) {
	t.Helper()
	paths, err := filepath.Glob("/proc/self/fd/*")
	if err != nil {
		t.Fatal(err)
	}
	for _, path := range paths {
		target, _ := os.Readlink(path) // other tests may close descriptors meanwhile
		if fd, err := strconv.Atoi(filepath.Base(path)); err == nil && target == fmt.Sprintf("socket:[%d]", inode) {
			fds = append(fds, fd)
		}
	}
	return fds
}

func TestListenerHasADescriptorAboveThoseOfConnectionsUntilItIsClosed(t *testing.T) {
	var l listener
	if err := l.bind("127.0.0.1:0", &Config{}); err != nil {
		t.Fatal(err)
	}
	raw, err := l.Listener.(*net.TCPListener).SyscallConn()
	if err != nil {
		t.Fatal(err)
	}
	var socket syscall.Stat_t
	if failed := raw.Control(func(fd uintptr) { err = syscall.Fstat(int(fd), &socket) }); failed != nil || err != nil {
		t.Fatal(failed, err)
	}
	if fds := descriptorsOf(t, socket.Ino); len(fds) != 2 || slices.Max(fds) < 1000 {
		t.Errorf("the listener has the descriptors %v, want its own and a high one", fds)
	}
	if err := l.Close(); err != nil {
		t.Error(err)
	}
	if fds := descriptorsOf(t, socket.Ino); len(fds) > 0 {
		t.Errorf("the descriptors %v are still open", fds)
	}
}
