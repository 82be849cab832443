package server

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/gateway"
	"github.com/oncemq/oncemq/internal/protocol"
	"github.com/oncemq/oncemq/internal/transport/sniff"
)

// toy is a second protocol. Its client sends "STOMP\nname password\n" and then a client ID, and is told its
// user. It is deliberately careless, and reports a successful login whatever the Login has answered.
type toy struct{ login protocol.Login }

func (toy) Speaks() sniff.Protocol            { return sniff.STOMP }
func (toy) MaxRequest() (handshake, open int) { return 256, 256 }

func (toy) Handshake(_ context.Context, login protocol.Login) protocol.Handshake { return toy{login} }

func (l toy) Step(ctx context.Context, input []byte) protocol.Step {
	parts := bytes.SplitN(input, []byte("\n"), 3)
	if len(parts) < 3 {
		return protocol.Step{Status: protocol.NeedInput}
	}
	if name, password, ok := strings.Cut(string(parts[1]), " "); ok {
		l.login.Audit("line", l.login.Password(ctx, protocol.Credentials{Name: name, Password: password}))
	} else {
		l.login.Audit("line", l.login.Anonymous())
	}
	return protocol.Step{Consumed: len(input) - len(parts[2]), Status: protocol.LoggedIn}
}

func (toy) Codec(c *gateway.Conn) gateway.Codec { return &toyCodec{c: c} }

type toyCodec struct {
	gateway.Codec // for the methods that a connection without links never needs
	c             *gateway.Conn
	out           []byte
}

func (l *toyCodec) Input(b []byte, _ time.Time) int {
	l.c.Open(gateway.Hello{ClientID: string(b)})
	return len(b)
}

func (l *toyCodec) TakeOutput([]byte, time.Time) (out []byte) {
	out, l.out = l.out, nil
	return out
}

func (l *toyCodec) Opened() {
	l.out = fmt.Appendln(l.out, l.c.Peer().Principal, "from", l.c.Peer().Host)
}

func (l *toyCodec) Closed(*gateway.Refusal, bool) {}
func (*toyCodec) Memory() gateway.CodecMemory     { return gateway.CodecMemory{} }
func (*toyCodec) Shed()                           {}
func (l *toyCodec) Held() bool                    { return false }
func (l *toyCodec) OutputFull() bool              { return false }
func (l *toyCodec) Tick(time.Time) time.Time      { return time.Time{} }

// greet logs in with the toy protocol and returns the answer, which is empty if the server closes the
// connection.
func (n *node) greet(credentials string) string {
	n.t.Helper()
	nc := n.dial()
	defer func() { _ = nc.Close() }()
	if _, err := io.WriteString(nc, "STOMP\n"+credentials+"\nid"); err != nil {
		n.t.Fatal(err)
	}
	line, err := bufio.NewReader(nc).ReadString('\n')
	if isTimeout(err) {
		n.t.Fatal(err)
	}
	return strings.TrimSpace(line)
}

func withToy(c *Config) { c.Protocols = append(c.Protocols, toy{}) }

func TestOneListenerServesSeveralProtocols(t *testing.T) {
	n := start(t, withToy)
	n.connect("amqp")
	if got := n.greet(""); got != gateway.Anonymous+" from 127.0.0.1" {
		t.Errorf("the second protocol answered %q", got)
	}
	if got := start(t).greet(""); got != "ERROR" {
		t.Errorf("a node without the second protocol answered %q", got)
	}
}

func TestProtocolCannotAdmitWhomTheLoginRefuses(t *testing.T) {
	plain := guarded(t, newFakeUsers(t), withToy, func(c *Config) { c.Plain = true })
	scramOnly := guarded(t, newFakeUsers(t), withToy)
	for _, c := range []struct {
		n           *node
		credentials string
	}{{plain, "alice wrong"}, {plain, ""}, {scramOnly, "alice secret"}} {
		if got := c.n.greet(c.credentials); got != "" {
			t.Errorf("%q was admitted as %q", c.credentials, got)
		}
	}
	if got := plain.greet("alice secret"); got != "alice from 127.0.0.1" {
		t.Errorf("with the right password, the answer is %q", got)
	}
	if logins := plain.s.Stats().Logins; logins[Login{"line", "denied"}] != 2 || logins[Login{"line", "ok"}] != 1 {
		t.Errorf("logins: %v", logins)
	}
}
