//go:build unix

package nowait

import (
	"errors"
	"net"
	"syscall"
)

// Writer writes to a TCP socket without blocking. One goroutine at a time may use it. The zero value takes no bytes.
type Writer struct {
	raw  syscall.RawConn
	call func(fd uintptr) bool // created once, so that a write allocates nothing
	job  *job
}

type job struct {
	b []byte
	n int
}

// NewWriter returns a Writer for nc. It takes no bytes unless nc is a *net.TCPConn.
func NewWriter(nc net.Conn) Writer {
	tcp, ok := nc.(*net.TCPConn)
	if !ok {
		return Writer{}
	}
	raw, err := tcp.SyscallConn()
	if err != nil {
		return Writer{}
	}
	j := &job{}
	return Writer{raw: raw, job: j, call: func(fd uintptr) bool {
		for {
			n, err := write(fd, j.b)
			if errors.Is(err, syscall.EINTR) {
				continue
			}
			j.n = max(n, 0)
			return true
		}
	}}
}

// Write returns how many bytes the socket took at once. It leaves errors to the next blocking write, which meets them
// too.
func (w *Writer) Write(b []byte) int {
	if w.raw == nil {
		return 0
	}
	w.job.b, w.job.n = b, 0
	_ = w.raw.Write(w.call)
	w.job.b = nil
	return w.job.n
}
