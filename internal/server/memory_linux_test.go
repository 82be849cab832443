package server

import (
	"io"
	"strings"
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/budget"
	"github.com/oncemq/oncemq/internal/testing/testkit"
)

// withShares gives a node little memory for input and output, and returns its budget.
func withShares(bytes int64) (*budget.Budget, func(*Config)) {
	b := budget.New(budget.Limits{Input: bytes, Output: bytes, Message: 64 << 20})
	return b, func(c *Config) { c.Gateway.Budget, c.HostTimeout = b, never }
}

func TestLastOutputKeepsItsMemoryUntilItIsReadOrStalls(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	memory, shares := withShares(1 << 20)
	n := startLogged(t, shares, func(c *Config) { c.StallTimeout = time.Millisecond })
	// leave returns a closed connection with more unread output than the kernel takes.
	leave := func(queue string) *stompClient {
		c := n.stomp("tcp")
		c.send("SEND", strings.Repeat("x", 12<<20), "destination:"+queue)
		c.send("SUBSCRIBE", "", "id:1", "destination:"+queue)
		n.full(c)
		c.send("DISCONNECT", "", "receipt:1")
		n.until("the end", func() bool { return n.s.sockets == 0 })
		if got := memory.Usage()[budget.Output].Bytes; got < 12<<20 {
			t.Fatalf("the last output counts as %d bytes", got)
		}
		return c
	}
	reader := leave("read")
	reader.expect("MESSAGE")
	reader.expect("RECEIPT")
	n.until("free memory", func() bool { return memory.Usage()[budget.Output].Bytes == 0 })

	stalled, waiting := leave("stalled"), n.stomp("tcp")
	waiting.send("SEND", strings.Repeat("x", 2<<20), "destination:next")
	waiting.send("SUBSCRIBE", "", "id:1", "destination:next")
	waiting.expect("MESSAGE")
	n.logs(stalled, "connection.unsent", errLingerStall.Error())
}

func TestFrozenClientThatIsNotReadIsDroppedUnlessItsSocketIsFull(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	memory, shares := withShares(budget.Grain)
	n := startLogged(t, shares)
	overdraft := memory.Hold(budget.Input, func() {})
	overdraft.Await(1 << 20)
	defer overdraft.Close()

	large := []byte("SEND\ndestination:q\nreceipt:1\n\n" + strings.Repeat("x", 12<<20) + "\x00")
	full := n.stomp("tcp", "heart-beat:1000,0")
	if readTCPState(full.Conn).window == 0 {
		t.Skip("this kernel does not tell the size of a socket's window")
	}
	written := make(chan error)
	go func() {
		_, err := full.Write(large)
		written <- err
		beatUntilEnd(t, full)
	}()
	frozen := n.stomp("tcp", "heart-beat:2000,0")
	frozen.write("SEND\ndestination:q\n\n" + strings.Repeat("x", 40<<10))
	n.logs(frozen, "connection.ended", "heart-beats have stopped")
	overdraft.Close()
	must(t, <-written)
	full.expect("RECEIPT")
}

// beatUntilEnd sends STOMP's heart-beats until the test or the connection ends.
func beatUntilEnd(t *testing.T, conn io.Writer) {
	beats := time.NewTicker(100 * time.Millisecond)
	defer beats.Stop()
	for range beats.C {
		if _, err := io.WriteString(conn, "\n"); err != nil || t.Context().Err() != nil {
			return
		}
	}
}
