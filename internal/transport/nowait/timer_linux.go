package nowait

import (
	"os"
	"syscall"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// SystemTimer returns a Timer of the kernel, which is not set yet. It wakes one thread once, where a RuntimeTimer
// wakes three, some of them twice. fire must be short, as with QuietReads. If the kernel has no timer to give, the
// result is a RuntimeTimer.
func SystemTimer(fire func()) Timer {
	fd, err := unix.TimerfdCreate(unix.CLOCK_MONOTONIC, unix.TFD_NONBLOCK|unix.TFD_CLOEXEC)
	if err != nil {
		return RuntimeTimer(fire)
	}
	file := os.NewFile(uintptr(fd), "timer")
	raw, err := file.SyscallConn()
	if err != nil || file.SetReadDeadline(time.Time{}) != nil { // a deadline fails if Go cannot poll the file
		_ = file.Close()
		return RuntimeTimer(fire)
	}
	go func() {
		read, expirations := reader(raw), make([]byte, 8)
		for {
			if _, err := read(expirations); err != nil {
				return // the timer is closed
			}
			fire()
		}
	}()
	return systemTimer{file, raw}
}

type systemTimer struct {
	file *os.File
	raw  syscall.RawConn
}

// Set implements Timer. Its calls fail only after Close.
func (t systemTimer) Set(after time.Duration) {
	_ = t.raw.Control(func(fd uintptr) {
		when := unix.ItimerSpec{Value: unix.NsecToTimespec(max(1, after.Nanoseconds()))} // 0 would stop the timer
		_, _, _ = syscall.RawSyscall6(unix.SYS_TIMERFD_SETTIME, fd, 0, uintptr(unsafe.Pointer(&when)), 0, 0, 0)
	})
}

func (t systemTimer) Close() { _ = t.file.Close() }
