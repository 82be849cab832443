package admin

import (
	"bytes"
	"context"
	"io"
	"net"
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/testing/testkit"
)

// At the connection limit, the busiest host's oldest unauthenticated connection is closed. If all others are
// authenticated, the new connection is closed.
func TestConnectionLimitDisplacesUnauthenticatedClients(t *testing.T) {
	s, err := Listen(Config{Addr: "127.0.0.1:0", Node: &fakeNode{}, MaxConnections: 3, Token: "own"})
	testkit.Must(t, err)
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() { done <- s.Run(ctx) }()
	defer func() {
		cancel()
		if err := <-done; err != nil {
			t.Error(err)
		}
	}()
	dial := func(host byte) net.Conn {
		c, err := (&net.Dialer{LocalAddr: &net.TCPAddr{IP: net.IPv4(127, 0, 0, host)}}).Dial("tcp", s.Addr().String())
		testkit.Must(t, err)
		t.Cleanup(func() { _ = c.Close() })
		testkit.Must(t, c.SetDeadline(time.Now().Add(testkit.Patience)))
		return c
	}
	served := func(c net.Conn) bool {
		_, _ = io.WriteString(c, "HEAD /api/v1/status HTTP/1.1\r\nHost: localhost\r\nAuthorization: Bearer own\r\n\r\n")
		answer := make([]byte, 4096)
		n, _ := c.Read(answer)
		return bytes.Contains(answer[:n], []byte("200 OK"))
	}
	known := dial(2)
	served(known)
	slow, crowd := dial(1), []net.Conn{dial(2), dial(2), dial(2)}
	if !served(crowd[2]) || served(crowd[0]) || served(crowd[1]) {
		t.Error("the newest of a crowd hasn't taken the place of the older ones")
	}
	if !served(known) || !served(slow) {
		t.Error("a crowd has pushed out a caller who is known, or one from elsewhere")
	}
	if served(dial(3)) {
		t.Error("a fourth is served beside three that are known")
	}
}
