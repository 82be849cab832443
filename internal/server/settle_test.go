package server

import (
	"bufio"
	"context"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/gateway"
	"github.com/oncemq/oncemq/internal/protocol"
	"github.com/oncemq/oncemq/internal/transport/sniff"
)

// coreToy is the toy protocol, posing as the core protocol.
type coreToy struct{ toy }

func (coreToy) Speaks() sniff.Protocol { return sniff.Core }
func (coreToy) Dismiss() []byte        { return []byte("try another\n") }

func (coreToy) Handshake(_ context.Context, login protocol.Login) protocol.Handshake {
	return coreToy{toy{login}}
}

func TestCoreClientThatHasJustConnectedGetsAnAnswer(t *testing.T) {
	t.Parallel()
	for want, end := range map[string]func(*Server){
		"try another": func(s *Server) { s.EpochEnded("test") },
		gateway.Anonymous: func(s *Server) {
			s.mu.Lock()
			defer s.mu.Unlock()
			s.stopped = true
			s.tellToEnd(s.waiting.Front().Value.(*conn), "test", false)
		},
	} {
		n := start(t, func(c *Config) { c.Protocols = append(c.Protocols, coreToy{}) })
		nc := n.dial()
		n.waiting(1)
		n.s.mu.Lock()
		n.s.waiting.Front().Value.(*conn).acceptedAt = time.Now().Add(never) // it stays new, however slow the test is
		n.s.mu.Unlock()
		end(n.s)
		if _, err := io.WriteString(nc, "ARTEMIS\n\nid"); err != nil {
			t.Fatal(err)
		}
		if got, err := bufio.NewReader(nc).ReadString('\n'); !strings.HasPrefix(got, want) {
			t.Errorf("got %q, %v; want %q", got, err, want)
		}
		_ = nc.Close()
	}
}
