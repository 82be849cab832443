package faultproxy

import (
	"bytes"
	"errors"
	"io"
	"net"
	"os"
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/testing/testkit"
)

// connectThroughProxy returns a new proxy and both ends of a connection through it.
func connectThroughProxy(t *testing.T) (p *Proxy, near, far net.Conn) {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = l.Close() })
	p = &Proxy{Addr: "127.0.0.1:0", Target: l.Addr().String()}
	if err := p.Listen(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(p.Close)
	if near, err = net.Dial("tcp", p.Addr); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = near.Close() })
	if far, err = l.Accept(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = far.Close() })
	for _, c := range []net.Conn{near, far} {
		_ = c.SetDeadline(time.Now().Add(testkit.Patience))
	}
	put(t, near, []byte{0}) // the far end sees the connection before the proxy has registered it
	get(t, far, 1)
	waitQueued(t, p, 0)
	return p, near, far
}

func waitQueued(t *testing.T, p *Proxy, want int) {
	t.Helper()
	if !testkit.Eventually(func() bool { return p.Queued(ToServer) == want }) {
		t.Fatalf("%d bytes are queued, want %d", p.Queued(ToServer), want)
	}
}

func put(t *testing.T, c net.Conn, b []byte) {
	t.Helper()
	if _, err := c.Write(b); err != nil {
		t.Fatal(err)
	}
}

func get(t *testing.T, c net.Conn, n int) []byte {
	t.Helper()
	b := make([]byte, n)
	if _, err := io.ReadFull(c, b); err != nil {
		t.Fatal(err)
	}
	return b
}

func TestStalledBytesArriveAfterTheirSenderHasClosed(t *testing.T) {
	t.Parallel()
	p, near, far := connectThroughProxy(t)
	p.Set(ToServer, Conditions{Stall: true})
	put(t, near, []byte("late"))
	put(t, far, []byte("back"))
	if got := get(t, near, 4); string(got) != "back" {
		t.Fatalf("the other direction delivered %q", got)
	}
	_ = far.SetReadDeadline(time.Now().Add(50 * time.Millisecond))
	if n, err := far.Read(make([]byte, 1)); err == nil {
		t.Fatalf("%d bytes came through a stall", n)
	}
	_ = near.(*net.TCPConn).CloseWrite()
	_ = far.SetReadDeadline(time.Now().Add(testkit.Patience))
	p.Set(ToServer, Conditions{})
	if got := get(t, far, 4); string(got) != "late" {
		t.Fatalf("after the stall: %q", got)
	}
}

func TestStallCloseHoldsBackTheEndOfTheStream(t *testing.T) {
	t.Parallel()
	p, near, far := connectThroughProxy(t)
	p.SetBoth(Conditions{Stall: true, StallClose: true})
	_ = near.Close()
	_ = far.SetReadDeadline(time.Now().Add(50 * time.Millisecond))
	if _, err := far.Read(make([]byte, 1)); !errors.Is(err, os.ErrDeadlineExceeded) {
		t.Fatalf("during the stall: %v, want a timeout", err)
	}
	_ = far.SetReadDeadline(time.Now().Add(testkit.Patience))
	p.SetBoth(Conditions{})
	if _, err := far.Read(make([]byte, 1)); !errors.Is(err, io.EOF) {
		t.Fatalf("after the stall: %v, want EOF", err)
	}
}

func TestDelayPostponesBytes(t *testing.T) {
	t.Parallel()
	p, near, far := connectThroughProxy(t)
	const delay = 80 * time.Millisecond
	p.Set(ToServer, Conditions{Delay: delay})
	begun := time.Now()
	put(t, near, []byte("x"))
	get(t, far, 1)
	if took := time.Since(begun); took < delay {
		t.Errorf("came after %v, want %v at least", took, delay)
	}
}

func TestRateLimitsThroughputUntilLifted(t *testing.T) {
	t.Parallel()
	p, near, far := connectThroughProxy(t)
	const rate, size = 10_000, 2000
	p.Set(ToServer, Conditions{Rate: rate})
	begun := time.Now()
	put(t, near, make([]byte, size))
	get(t, far, size)
	if took, want := time.Since(begun), size*time.Second/rate; took < want {
		t.Errorf("%d bytes came after %v, want %v at least", size, took, want)
	}
	p.Set(ToServer, Conditions{})
	const large = 2 * rate * int(testkit.Patience/time.Second) // at the old rate, the sockets' deadline would end it
	sent := make(chan error, 1)
	go func() {
		_, err := near.Write(make([]byte, large))
		sent <- err
	}()
	get(t, far, large)
	testkit.Must(t, <-sent)
}

func TestFlipChangesOneLongChunk(t *testing.T) {
	t.Parallel()
	p, near, far := connectThroughProxy(t)
	p.Set(ToServer, Conditions{Flip: true})
	long := bytes.Repeat([]byte{0}, minFlipSize)
	put(t, near, []byte("short"))
	if got := get(t, far, 5); string(got) != "short" || p.Flipped(ToServer) {
		t.Fatalf("a short chunk: %q", got)
	}
	put(t, near, long)
	got, changed := get(t, far, len(long)), 0
	for _, b := range got {
		if b != 0 {
			changed++
		}
	}
	if changed != 1 || !p.Flipped(ToServer) {
		t.Errorf("%d bytes changed, flipped %v", changed, p.Flipped(ToServer))
	}
	put(t, near, long)
	if got := get(t, far, len(long)); !bytes.Equal(got, long) {
		t.Error("a second chunk was changed")
	}
}

func TestRefuseClosesOldAndNewConnections(t *testing.T) {
	t.Parallel()
	p, near, far := connectThroughProxy(t)
	p.Refuse(true)
	for _, c := range []net.Conn{near, far} {
		if _, err := c.Read(make([]byte, 1)); err == nil {
			t.Error("an open connection was not closed")
		}
	}
	again, err := net.Dial("tcp", p.Addr)
	if err == nil {
		_ = again.SetDeadline(time.Now().Add(testkit.Patience))
		if _, err := again.Read(make([]byte, 1)); err == nil {
			t.Error("a new connection was accepted")
		}
		_ = again.Close()
	}
}

func TestQueuedCountsBytesUntilTheyPassOrAreCut(t *testing.T) {
	t.Parallel()
	p, near, far := connectThroughProxy(t)
	if p.Accepted() != 1 {
		t.Errorf("%d connections accepted, want 1", p.Accepted())
	}
	for _, end := range []func(){
		func() { p.Set(ToServer, Conditions{}); get(t, far, 3*chunkSize) },
		func() { p.Cut() },
	} {
		p.Set(ToServer, Conditions{Stall: true})
		put(t, near, make([]byte, 3*chunkSize))
		waitQueued(t, p, 3*chunkSize)
		if p.Queued(ToClient) != 0 {
			t.Errorf("%d bytes wait on the way back", p.Queued(ToClient))
		}
		end()
		waitQueued(t, p, 0)
	}
}
