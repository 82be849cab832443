package main

import (
	"encoding/binary"
	"fmt"
	"slices"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// The messages and attributes of linux/netfilter/nfnetlink_queue.h.
const (
	queueConfig       = unix.NFNL_SUBSYS_QUEUE<<8 | 2
	queueVerdictBatch = unix.NFNL_SUBSYS_QUEUE<<8 | 3

	configCommand, configParams, configLength, configMask, configFlags = 1, 2, 3, 4, 5
	packetHeader, verdictHeader, packetTime                            = 1, 2, 4

	commandBind, copyMetadata, flagGSO, verdictAccept = 1, 1, 4, 1

	// headersSize covers the netlink and netfilter headers, which come before a message's attributes.
	headersSize = unix.SizeofNlMsghdr + 4
)

// early is how much too soon a packet may leave, so that close packets share a wake-up. Waking takes about as long.
const early = 50 * time.Microsecond

// heldPacket is a packet that waits in the kernel.
type heldPacket struct {
	id  uint32
	due time.Time
}

// holdPackets delays each packet of netfilter's queue 0, and never returns. It prints a line once it is ready. The
// packets stay in the kernel, so the cost does not depend on their size, and the kernel needs no netem.
//
// It needs a process of its own, because it blocks in raw system calls. Go's timers and its poller would round the
// delay up to whole milliseconds.
func holdPackets(delay time.Duration) {
	socket := bindQueue()
	fmt.Println("ready")
	var held []heldPacket
	in, verdict := make([]byte, 4096), netlinkMessage(queueVerdictBatch, attribute(verdictHeader, verdictAccept, 0))
	for {
		awaitPacket(socket, held)
		for rawTransfer(unix.SYS_READ, socket, in) {
			id, arrival := parsePacket(in)
			held = append(held, heldPacket{id, arrival.Add(delay)})
		}
		due := 0
		for now := time.Now().Add(early); due < len(held) && !held[due].due.After(now); {
			due++
		}
		if due > 0 { // one verdict releases all packets up to its ID
			binary.BigEndian.PutUint32(verdict[len(verdict)-4:], held[due-1].id)
			rawTransfer(unix.SYS_WRITE, socket, verdict)
			held = slices.Delete(held, 0, due)
		}
	}
}

// bindQueue returns a non-blocking socket that gets a message for each packet of queue 0.
func bindQueue() int {
	socket := must(unix.Socket(unix.AF_NETLINK, unix.SOCK_RAW|unix.SOCK_NONBLOCK, unix.NETLINK_NETFILTER))
	check(unix.SetsockoptInt(socket, unix.SOL_SOCKET, unix.SO_RCVBUFFORCE, 64<<20))
	check(unix.SetsockoptInt(socket, unix.SOL_SOCKET, unix.SO_TIMESTAMP, 1)) // makes the kernel stamp all packets
	must(unix.Write(socket, netlinkMessage(queueConfig,
		attribute(configCommand, commandBind<<24), attribute(configParams, 0, copyMetadata<<24),
		attribute(configLength, 1<<16), attribute(configMask, flagGSO), attribute(configFlags, flagGSO))))
	if answer := make([]byte, 4096); rawTransfer(unix.SYS_READ, socket, answer) { // only a failure is answered
		code := int32(binary.NativeEndian.Uint32(answer[unix.SizeofNlMsghdr:]))
		check(fmt.Errorf("binding netfilter's queue: %w", unix.Errno(-code)))
	}
	return socket
}

// parsePacket returns the ID and the arrival time in a packet's message. A packet without a time has just arrived.
func parsePacket(message []byte) (id uint32, arrival time.Time) {
	arrival = time.Now()
	for rest := message[headersSize:binary.NativeEndian.Uint32(message)]; len(rest) > 0; {
		switch value := rest[unix.SizeofNlAttr:]; binary.NativeEndian.Uint16(rest[2:]) {
		case packetHeader:
			id = binary.BigEndian.Uint32(value)
		case packetTime:
			arrival = time.Unix(int64(binary.BigEndian.Uint64(value)), 1000*int64(binary.BigEndian.Uint64(value[8:])))
		}
		rest = rest[min(len(rest), int(binary.NativeEndian.Uint16(rest)+3)&^3):]
	}
	return id, arrival
}

// attribute encodes a netlink attribute whose value is big-endian words.
func attribute(kind uint16, words ...uint32) []byte {
	b := binary.NativeEndian.AppendUint16(nil, uint16(unix.SizeofNlAttr+4*len(words)))
	b = binary.NativeEndian.AppendUint16(b, kind)
	return must(binary.Append(b, binary.BigEndian, words))
}

// netlinkMessage encodes a request about queue 0.
func netlinkMessage(kind uint16, attributes ...[]byte) []byte {
	body := append(make([]byte, 4), slices.Concat(attributes...)...)
	header := unix.NlMsghdr{Len: uint32(unix.SizeofNlMsghdr + len(body)), Type: kind, Flags: unix.NLM_F_REQUEST}
	return append(must(binary.Append(nil, binary.NativeEndian, header)), body...)
}

// awaitPacket returns when the oldest packet is due, or when one arrives if none is held. Later arrivals need no
// wake-up, because they carry their time and are due later. A signal can end the wait early.
func awaitPacket(socket int, held []heldPacket) {
	poll, limit := unix.PollFd{Fd: int32(socket), Events: unix.POLLIN}, unix.Timespec{Sec: 1}
	if len(held) > 0 {
		poll.Events, limit = 0, unix.NsecToTimespec(max(0, time.Until(held[0].due).Nanoseconds()))
	}
	_, _, errno := unix.RawSyscall6(unix.SYS_PPOLL,
		uintptr(unsafe.Pointer(&poll)), 1, uintptr(unsafe.Pointer(&limit)), 0, 0, 0)
	if errno != 0 && errno != unix.EINTR {
		check(errno)
	}
}

// rawTransfer reads or writes one message, and returns false if there is none to read. If the kernel has dropped a
// packet for lack of buffer space, it panics.
func rawTransfer(call uintptr, socket int, b []byte) bool {
	_, _, errno := unix.RawSyscall(call, uintptr(socket), uintptr(unsafe.Pointer(&b[0])), uintptr(len(b)))
	if errno != 0 && errno != unix.EAGAIN {
		check(errno)
	}
	return errno == 0
}
