package server

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"runtime"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/gateway"
	"github.com/oncemq/oncemq/internal/protocol"
	"github.com/oncemq/oncemq/internal/security/auth"
	"github.com/oncemq/oncemq/internal/testing/testkit"
	"github.com/oncemq/oncemq/internal/transport/sniff"
)

const (
	openMQMagic = "\x1b\xff\xe3\xc2"
	portQuery   = "101\n"
	amqpHeader  = "AMQP\x03\x01\x00\x00"
)

// greeter is a fake protocol. It answers with its name and the dialed port, and then reports a fault.
type greeter struct {
	speaks sniff.Protocol
	login  protocol.Login
}

func (g greeter) Speaks() sniff.Protocol          { return g.speaks }
func (greeter) MaxRequest() (handshake, open int) { return 512, 512 }
func (greeter) Codec(*gateway.Conn) gateway.Codec { return nil }

func (g greeter) Handshake(_ context.Context, login protocol.Login) protocol.Handshake {
	return greeter{g.speaks, login}
}

func (g greeter) Step(context.Context, []byte) protocol.Step {
	return protocol.Step{
		Output: fmt.Appendf(nil, "%s at %d", g.speaks, g.login.Socket().Dialed.Port),
		Status: protocol.Failed, Fault: errors.New("a packet of type 999"),
	}
}

// mapper is a greeter with a port mapper.
type mapper struct{ greeter }

func (mapper) Asks() sniff.Protocol { return sniff.OpenMQPortMapper }

func (mapper) Answer(plain, secure uint16) []byte { return fmt.Appendf(nil, "%d %d", plain, secure) }

func withAllProtocols(log io.Writer) func(*Config) {
	return func(c *Config) {
		c.Protocols = append(c.Protocols, mapper{greeter{speaks: sniff.OpenMQ}}, greeter{speaks: sniff.Core})
		c.ListenOpenMQ, c.ListenCore = "127.0.0.1:0", "127.0.0.1:0"
		c.Logger = slog.New(slog.NewTextHandler(log, nil))
	}
}

// ask sends a client's first bytes, and returns all that the node answers before it closes the connection.
func ask(t *testing.T, nc net.Conn, first string) string {
	t.Helper()
	defer func() { _ = nc.Close() }()
	_ = nc.SetDeadline(time.Now().Add(testkit.Patience))
	if _, err := io.WriteString(nc, first); err != nil {
		t.Fatal(err)
	}
	answer, err := io.ReadAll(nc)
	if err != nil {
		t.Fatal(err)
	}
	return string(answer)
}

func dialed(t *testing.T, l *listener) net.Conn {
	t.Helper()
	nc, err := net.Dial("tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	return nc
}

func portOf(l *listener) int { return l.Addr().(*net.TCPAddr).Port }

func TestEachPortServesItsProtocols(t *testing.T) {
	t.Parallel()
	var log logBuffer
	n, ca := secured(t, newFakeUsers(t), withAllProtocols(&log))
	plain, secure, openMQ, core := &n.s.listeners[0], &n.s.listeners[1], &n.s.listeners[2], &n.s.listeners[3]
	for _, tc := range []struct {
		port        *listener
		first, want string
	}{
		{plain, openMQMagic, fmt.Sprint("Open MQ at ", portOf(plain))},
		{plain, "ARTEMIS", fmt.Sprint("Artemis core at ", portOf(plain))},
		{plain, portQuery, fmt.Sprint(portOf(plain), portOf(secure))},
		{secure, portQuery, fmt.Sprint(0, portOf(secure))},
		{secure, "HORNETQ", ""},
		{openMQ, portQuery, fmt.Sprint(portOf(openMQ), portOf(secure))},
		{openMQ, openMQMagic, fmt.Sprint("Open MQ at ", portOf(openMQ))},
		{openMQ, "ARTEMIS", ""},
		{core, "HORNETQ", fmt.Sprint("Artemis core at ", portOf(core))},
		{core, portQuery, ""},
	} {
		if got := ask(t, dialed(t, tc.port), tc.first); got != tc.want {
			t.Errorf("%q to %s: got %q, want %q", tc.first, tc.port.Addr(), got, tc.want)
		}
	}
	if got, want := ask(t, n.dialTLS(ca, "", ""), "ARTEMIS"), fmt.Sprint("Artemis core at ", portOf(secure)); got != want {
		t.Errorf("inside TLS: got %q, want %q", got, want)
	}
	for _, want := range []string{
		"sslEnabled=true", "serves only Open MQ clients", `event=connection.fault protocol=core`, "a packet of type 999",
	} {
		if !strings.Contains(log.String(), want) {
			t.Errorf("the log lacks %q:\n%s", want, &log)
		}
	}
	if faults := n.s.Stats().Faults; faults["core"] != 3 || faults["openmq"] != 2 || faults["amqp"] != 0 {
		t.Errorf("faults: %v", faults)
	}
}

func TestPortMapperNamesTheAdvertisedPorts(t *testing.T) {
	t.Parallel()
	n, _ := secured(t, newFakeUsers(t), withAllProtocols(io.Discard), func(c *Config) {
		c.Advertise, c.AdvertiseTLS = "mq.example.org:15672", "mq.example.org:15671"
	})
	if got := ask(t, n.dial(), portQuery); got != "15672 15671" {
		t.Errorf("got %q", got)
	}
}

func TestOtherMachinesGetOnlyThePortMapperWithoutTLS(t *testing.T) {
	t.Parallel()
	var log logBuffer
	n, _ := secured(t, newFakeUsers(t), withAllProtocols(&log))
	remote := func() net.Conn {
		ours, theirs := net.Pipe()
		n.s.admit(remoteConn{theirs, &net.TCPAddr{IP: net.IPv4(192, 0, 2, 7)}}, &n.s.listeners[2])
		return ours
	}
	if got, want := ask(t, remote(), portQuery), fmt.Sprint(0, portOf(&n.s.listeners[1])); got != want {
		t.Errorf("the port mapper said %q, want %q", got, want)
	}
	if got := ask(t, remote(), openMQMagic); got != "" || !strings.Contains(log.String(), "only its port mapper") {
		t.Errorf("a packet got %q; the log:\n%s", got, &log)
	}
}

func TestClientOfASwitchedOffProtocolIsRefusedByName(t *testing.T) {
	t.Parallel()
	var log logBuffer
	n := start(t, withAllProtocols(&log), func(c *Config) { c.Protocols = c.Protocols[2:] })
	for first, want := range map[string]string{
		portQuery: "protocols lacks openmq", openMQMagic: "protocols lacks openmq",
	} {
		if got := ask(t, n.dial(), first); got != "" || !strings.Contains(log.String(), want) {
			t.Errorf("%q got %q; the log:\n%s", first, got, &log)
		}
	}
	if got := ask(t, n.dial(), "AMQP\x00\x01\x00\x00"); !strings.Contains(got, "protocols lacks amqp") {
		t.Errorf("an AMQP client got %q", got)
	}
}

func TestNodeThatCannotServeRefusesTCPConnections(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("other systems accept and close")
	}
	t.Parallel()
	n := start(t)
	epoch := n.rep.Status().Epoch
	for name, steps := range map[string][2]func(){
		"no majority": {func() { n.s.EpochEnded("test") }, func() { n.s.EpochBegun(max(epoch, 1)) }},
		"drained":     {n.s.StopAccepting, n.s.Undrain},
		"cut off":     {func() { n.s.SetCutOff(true) }, func() { n.s.SetCutOff(false) }},
	} {
		steps[0]()
		if _, err := net.Dial("tcp", n.s.Addr().String()); !errors.Is(err, syscall.ECONNREFUSED) {
			t.Errorf("%s: dial: %v", name, err)
		}
		if _, err := net.Listen("tcp", n.s.Addr().String()); !errors.Is(err, syscall.EADDRINUSE) {
			t.Errorf("%s: another listener on the port: %v", name, err)
		}
		steps[1]()
		nc, header := n.dial(), make([]byte, len(amqpHeader))
		_, _ = io.WriteString(nc, amqpHeader)
		if _, err := io.ReadFull(nc, header); err != nil || !bytes.Equal(header, []byte(amqpHeader)) {
			t.Errorf("%s: afterwards the node answered %q, %v", name, header, err)
		}
	}
	n.s.StopAccepting() // the cleanup checks that a node can stop in this state too
}

func TestDigestLoginNeedsTheUsersDigestKey(t *testing.T) {
	t.Parallel()
	b := newFakeUsers(t)
	alice := b.users["alice"]
	alice.Keys.Digest = auth.DigestKey("alice", "secret")
	b.users["alice"] = alice
	s := &Server{cfg: Config{Users: b, Lockout: lastingLockout()}}
	login := func(name string, key [16]byte) (string, error) {
		x := newConn(s, remoteConn{addr: &net.TCPAddr{IP: net.IPv4(192, 0, 2, 7)}}, &listener{}).newLogin(t.Context())
		err := x.Digest(t.Context(), name, func(stored [16]byte) bool { return stored == key })
		return x.principal, err
	}
	if who, err := login("alice", alice.Keys.Digest); who != "alice" || err != nil {
		t.Errorf("the right password: %q, %v", who, err)
	}
	for name, key := range map[string][16]byte{
		"alice": auth.DigestKey("alice", "wrong"), "bob": {}, "nobody": {}, "app.example.org": {},
	} {
		if who, err := login(name, key); who != "" || !errors.Is(err, auth.ErrDenied) {
			t.Errorf("%s: %q, %v", name, who, err)
		}
	}
	for range 3 {
		_, _ = login("alice", [16]byte{1})
	}
	if _, err := login("alice", alice.Keys.Digest); !errors.Is(err, auth.ErrLater) {
		t.Error("four wrong passwords have not locked the user out")
	}
}
