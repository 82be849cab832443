package localcluster

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"runtime"
	"sync"
	"syscall"
)

// firstEphemeral returns the lowest port that the kernel uses for outgoing connections.
func firstEphemeral() int {
	low, high := 32768, 0
	if b, err := os.ReadFile("/proc/sys/net/ipv4/ip_local_port_range"); err == nil {
		_, _ = fmt.Sscan(string(b), &low, &high) // keeps the default on an error
	}
	return low
}

// claims holds a UDP socket for each port that FreeAddrs has returned. It keeps FreeAddrs in other processes
// from choosing that port while no TCP socket listens on it. The sockets are never closed.
var (
	claimMu sync.Mutex
	claims  []net.PacketConn
)

// claim reserves addr for this process, and reports whether it was free.
func claim(addr string) bool {
	c, err := net.ListenPacket("udp", addr)
	if err != nil {
		return false
	}
	claimMu.Lock()
	defer claimMu.Unlock()
	claims = append(claims, c)
	return true
}

// probe listens on addr for a moment. No child process may start meanwhile: it would keep a copy of the socket, and so
// the port, until it has loaded its program.
func probe(addr string) error {
	if runtime.GOOS == "linux" { // on macOS, net.Listen takes this lock itself, which could then deadlock
		syscall.ForkLock.RLock()
		defer syscall.ForkLock.RUnlock()
	}
	l, err := net.Listen("tcp", addr)
	if err != nil {
		return err
	}
	return l.Close()
}

// FreeAddrs returns n unused loopback addresses as host:port. No other call, in any process, returns them again
// while this process runs. It is safe for concurrent use.
func FreeAddrs(n int) ([]string, error) {
	const lowest = 10000
	span := firstEphemeral() - lowest
	if span < 1000 {
		span = 20000 // too few ports below the ephemeral range, so overlap it
	}
	var addrs []string
	var last error
	for range 100 * n {
		if len(addrs) == n {
			break
		}
		// Claim before probing: a probe of someone else's port can make their node fail to start.
		addr := fmt.Sprintf("127.0.0.1:%d", lowest+rand.IntN(span))
		if !claim(addr) {
			continue
		}
		if err := probe(addr); err != nil {
			last = err
			continue
		}
		addrs = append(addrs, addr)
	}
	if len(addrs) == n {
		return addrs, nil
	}
	return nil, errors.Join(fmt.Errorf("finding %d free ports on 127.0.0.1", n), last)
}
