package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"strings"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/oncemq/oncemq/test/bench/interleave"
)

const (
	// roundTrip is the time that the part "distance" adds to a round trip between two nodes.
	roundTrip = 2 * time.Millisecond

	probePort  = 6400
	probeEvery = 50 * time.Millisecond
)

// replicated is a broker whose nodes talk to each other on ports that no client uses.
type replicated interface {
	peerPorts() []int
}

// network delays the packets between nodes, and keeps measuring the round trip on a port that it delays too.
type network struct {
	pid    int // of the process that holds the packets
	cancel func()
	done   sync.WaitGroup
	trips  []float64 // in µs; keepProbing owns them until done
}

// delayPeers delays all packets from and to the brokers' peer ports, until stop is called.
func delayPeers(brokers []broker) *network {
	for _, device := range must(net.Interfaces()) {
		if device.Flags&net.FlagUp != 0 && device.Flags&net.FlagLoopback == 0 {
			check(errors.New("the part distance changes the firewall, so it needs a network namespace of its own"))
		}
	}
	dir := must(os.MkdirTemp(scratch, "delay"))
	// With a real-time priority, the delay does not grow when the brokers keep the cores busy.
	n := &network{pid: spawn(dir, "chrt", "--fifo", "1", must(os.Executable()), "-hold", (roundTrip / 2).String())}
	until(func() error {
		if out := read(dir + "/out"); out != "ready\n" {
			return fmt.Errorf("delaying packets: %s", out)
		}
		return nil
	})
	ports := map[int]bool{probePort: true}
	for _, b := range brokers {
		for _, port := range b.(replicated).peerPorts() {
			ports[port] = true
		}
	}
	for port := range ports {
		output(strings.Fields(fmt.Sprint("iptables -A INPUT -p tcp -m multiport --ports ", port, " -j NFQUEUE"))...)
	}
	running, cancel := context.WithCancel(ctx)
	n.cancel = cancel
	listener := must(net.Listen("tcp", fmt.Sprint("127.0.0.1:", probePort)))
	n.done.Go(func() { n.keepProbing(running, listener) })
	return n
}

// stop ends the delay, and returns the median round trip.
func (n *network) stop() time.Duration {
	n.cancel()
	n.done.Wait()
	output("iptables", "-F", "INPUT")
	check(syscall.Kill(n.pid, syscall.SIGKILL))
	return time.Duration(rounded(interleave.Median(n.trips))) * time.Microsecond
}

func (n *network) keepProbing(running context.Context, listener net.Listener) {
	for tick := time.Tick(probeEvery); running.Err() == nil; <-tick {
		n.trips = append(n.trips, handshake(listener))
	}
	check(listener.Close())
}

// handshake returns the µs of a TCP handshake. The kernel measures them, so they exclude this process's wait for a
// core.
func handshake(listener net.Listener) (micros float64) {
	c := must(net.Dial("tcp", listener.Addr().String())).(*net.TCPConn)
	check(must(c.SyscallConn()).Control(func(socket uintptr) {
		micros = float64(must(unix.GetsockoptTCPInfo(int(socket), unix.IPPROTO_TCP, unix.TCP_INFO)).Rtt)
	}))
	check(errors.Join(must(listener.Accept()).Close(), c.Close()))
	return micros
}
