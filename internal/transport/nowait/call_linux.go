package nowait

import (
	"errors"
	"io"
	"net"
	"os"
	"syscall"
	"unsafe"
)

// Go treats each system call as one that may block, and wakes a thread that watches it in steps of microseconds. In a
// quiet process, that costs more than the call. These descriptors never block, so they can use syscall.RawSyscall.

func transfer(trap, fd uintptr, b []byte) (int, error) {
	n, _, errno := syscall.RawSyscall(trap, fd, uintptr(unsafe.Pointer(unsafe.SliceData(b))), uintptr(len(b)))
	if errno != 0 {
		return 0, errno
	}
	return int(n), nil
}

func write(fd uintptr, b []byte) (int, error) { return transfer(syscall.SYS_WRITE, fd, b) }

// reader returns a function like io.Reader's Read, for one goroutine at a time. It allocates nothing for a read.
func reader(raw syscall.RawConn) func([]byte) (int, error) {
	var j job
	var failure error
	try := func(fd uintptr) (done bool) {
		for {
			j.n, failure = transfer(syscall.SYS_READ, fd, j.b)
			if !errors.Is(failure, syscall.EINTR) {
				return !errors.Is(failure, syscall.EAGAIN)
			}
		}
	}
	return func(b []byte) (int, error) {
		j.b = b
		err := raw.Read(try)
		j.b = nil
		switch {
		case err != nil:
			return 0, err
		case failure != nil:
			return 0, os.NewSyscallError("read", failure)
		case j.n == 0 && len(b) > 0:
			return 0, io.EOF
		}
		return j.n, nil
	}
}

type quietConn struct {
	*net.TCPConn
	read func([]byte) (int, error)
}

func (c quietConn) Read(b []byte) (int, error) { return c.read(b) }

// QuietReads returns a connection like nc, whose reads wake no other thread. One goroutine at a time may read it. That
// goroutine must do only short work between reads, because no other thread may be watching the network meanwhile.
func QuietReads(nc net.Conn) net.Conn {
	tcp, ok := nc.(*net.TCPConn)
	if !ok {
		return nc
	}
	raw, err := tcp.SyscallConn()
	if err != nil {
		return nc
	}
	return quietConn{tcp, reader(raw)}
}
