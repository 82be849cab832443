package peer

import "syscall"

// deadMillis is how long the kernel waits for an acknowledgement before it drops a connection. Without it,
// TCP's back-off would keep a link down long after a partition has ended.
const deadMillis = 3000

const tcpUserTimeout = 0x12 // TCP_USER_TIMEOUT

// tune sets the socket options of a dialled connection.
func tune(_, _ string, c syscall.RawConn) (err error) {
	controlErr := c.Control(func(fd uintptr) {
		err = syscall.SetsockoptInt(int(fd), syscall.IPPROTO_TCP, tcpUserTimeout, deadMillis)
	})
	if controlErr != nil {
		return controlErr
	}
	return err
}
