package server

import (
	"cmp"
	"context"
	"math"
	"net"
	"syscall"
	"time"
	"unsafe"
)

const (
	optUserTimeout = 18     // TCP_USER_TIMEOUT
	ioctlOutq      = 0x5411 // SIOCOUTQ
)

// listen binds a listener. The kernel gives a connection up whose peer has taken none of its bytes for stalled.
func listen(address string, stalled time.Duration) (net.Listener, error) {
	cfg := net.ListenConfig{Control: func(_, _ string, raw syscall.RawConn) error {
		// Accepted sockets inherit it.
		return raw.Control(func(fd uintptr) {
			_ = syscall.SetsockoptInt(int(fd), syscall.IPPROTO_TCP, optUserTimeout, int(stalled.Milliseconds()))
		})
	}}
	cfg.SetMultipathTCP(false) // setListening needs a plain TCP socket
	return cfg.Listen(context.Background(), "tcp", address)
}

// setListening stops or resumes listening on a socket that stays bound, so that no other process can take its port.
func setListening(ln *net.TCPListener, on bool) error {
	raw, err := ln.SyscallConn()
	if err != nil {
		return err
	}
	change := stopListening
	if on {
		change = resumeListening
	}
	var failed error
	return cmp.Or(raw.Control(func(fd uintptr) { failed = change(int(fd)) }), failed)
}

func stopListening(fd int) error {
	address, err := syscall.Getsockname(fd)
	if err == nil {
		err = syscall.Shutdown(fd, syscall.SHUT_RD)
	}
	if err != nil {
		return err
	}
	// A port that the kernel chose has just been released. For any other, this fails and changes nothing.
	_ = syscall.Bind(fd, address)
	return syscall.SetsockoptInt(fd, syscall.SOL_SOCKET, syscall.SO_REUSEADDR, 0)
}

func resumeListening(fd int) error {
	if err := syscall.SetsockoptInt(fd, syscall.SOL_SOCKET, syscall.SO_REUSEADDR, 1); err != nil {
		return err
	}
	return syscall.Listen(fd, math.MaxUint16) // the kernel lowers it to net.core.somaxconn
}

// unacknowledged is how many bytes the peer's TCP has not acknowledged.
func unacknowledged(nc net.Conn) int {
	tcp, ok := nc.(*net.TCPConn)
	if !ok {
		return 0
	}
	raw, err := tcp.SyscallConn()
	if err != nil {
		return 1
	}
	var n int32
	if raw.Control(func(fd uintptr) {
		if _, _, errno := syscall.Syscall(syscall.SYS_IOCTL, fd, ioctlOutq, uintptr(unsafe.Pointer(&n))); errno != 0 {
			n = 0
		}
	}) != nil {
		return 1
	}
	return int(n)
}
