package server

import (
	"net"
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/testing/bubble"
	"github.com/oncemq/oncemq/internal/testing/testkit"
)

// crowded returns a server whose only slot for unopened connections is taken by first.
func crowded(first *conn) *Server {
	s := &Server{cfg: Config{MaxPending: 1, MaxPendingPeer: 10, MaxConnections: 10}, pending: map[string]int{}}
	first.pending = s.waiting.PushBack(first)
	return s
}

func TestNewClientWaitsForASlot(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		first := &conn{acceptedAt: time.Now(), spoken: true}
		s := crowded(first)
		s.mu.Lock()
		defer s.mu.Unlock()
		if s.awaitSlot(&conn{acceptedAt: time.Now()}) {
			t.Error("a client was admitted above the limit")
		}
		time.AfterFunc(silentGrace/2, func() {
			s.mu.Lock()
			defer s.mu.Unlock()
			s.removePending(first)
		})
		if !s.awaitSlot(&conn{acceptedAt: time.Now()}) {
			t.Error("a client was refused, although a slot became free")
		}
	})
}

func TestClientInItsTLSHandshakeIsNotSilent(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	testkit.Must(t, err)
	defer func() { _ = l.Close() }()
	client, err := net.Dial("tcp", l.Addr().String())
	testkit.Must(t, err)
	defer func() { _ = client.Close() }()
	socket, err := l.Accept()
	testkit.Must(t, err)
	defer func() { _ = socket.Close() }()

	c := &conn{socket: socket}
	if c.hasSpoken() {
		t.Error("a client that has sent nothing has spoken")
	}
	_, err = client.Write([]byte{0x16, 3, 1})
	testkit.Must(t, err)
	_, err = socket.Read(make([]byte, 1))
	testkit.Must(t, err)
	if !c.hasSpoken() {
		t.Error("the client counts as silent")
	}
}
