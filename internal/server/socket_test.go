//go:build linux

package server

import (
	"bytes"
	"io"
	"net"
	"testing"

	"github.com/oncemq/oncemq/internal/testing/testkit"
	"github.com/oncemq/oncemq/internal/transport/nowait"
)

// socketPair returns the two ends of a TCP connection.
func socketPair(t *testing.T) (a, b net.Conn) {
	t.Helper()
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = ln.Close() }()
	if a, err = net.Dial("tcp", ln.Addr().String()); err != nil {
		t.Fatal(err)
	}
	if b, err = ln.Accept(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = a.Close(); _ = b.Close() })
	return a, b
}

// A probe depends on what the peer's TCP stack has acknowledged, whether or not its program reads [1.5].
func TestUnacknowledged(t *testing.T) {
	a, b := socketPair(t)
	if _, err := b.Write(make([]byte, 8)); err != nil {
		t.Fatal(err)
	}
	testkit.Await(t, "the peer's acknowledgement", func() bool { return unacknowledged(b) == 0 })
	// Fill the peer's receive window, so that further bytes stay unacknowledged.
	d := nowait.NewWriter(b)
	chunk := make([]byte, 1<<20)
	for i := 0; ; i++ {
		if d.Write(chunk) == 0 {
			break
		}
		if i > 100 {
			t.Fatal("the socket takes everything")
		}
	}
	if unacknowledged(b) == 0 {
		t.Fatal("a full socket has nothing unacknowledged")
	}
	_ = a
}

// A direct write never blocks, and the bytes that it takes arrive.
func TestDirectWrite(t *testing.T) {
	a, b := socketPair(t)
	d := nowait.NewWriter(b)
	want := []byte("hello")
	if n := d.Write(want); n != len(want) {
		t.Fatalf("%d of %d bytes", n, len(want))
	}
	got := make([]byte, len(want))
	if _, err := a.Read(got); err != nil || !bytes.Equal(got, want) {
		t.Fatalf("%q %v", got, err)
	}
	_ = b.Close()
	if n := d.Write(want); n != 0 {
		t.Fatalf("%d bytes into a closed socket", n)
	}
}

func TestKernelShowsSignsOfLife(t *testing.T) {
	peer, socket := socketPair(t)
	move := func(from, to net.Conn) {
		_, err := from.Write([]byte{0})
		must(t, err)
		_, err = to.Read([]byte{0})
		must(t, err)
	}
	before := readTCPState(socket)
	move(socket, peer)
	move(peer, socket)
	for _, paused := range []bool{false, true} {
		if _, ok := readTCPState(socket).hasSent(before, paused); !ok {
			t.Errorf("with paused=%v, a heartbeat is not seen", paused)
		}
	}
	if readTCPState(socket).hasRead(before) {
		t.Error("output that only the peer's kernel may have taken is a sign of life")
	}
	_, err := peer.Write([]byte{0})
	must(t, err)
	testkit.Await(t, "unread input", func() bool { return readTCPState(socket).unread })
	before = readTCPState(socket)
	for _, paused := range []bool{false, true} {
		if _, ok := readTCPState(socket).hasSent(before, paused); ok == paused {
			t.Errorf("with paused=%v, old unread input counts: %v", paused, ok)
		}
	}
	writer := nowait.NewWriter(socket)
	written := writer.Write(make([]byte, 16<<20))
	before = readTCPState(socket)
	_, err = io.CopyN(io.Discard, peer, int64(written))
	must(t, err)
	if !readTCPState(socket).hasRead(before) {
		t.Error("reading from a full socket is no sign of life")
	}
}
