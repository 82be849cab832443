package frontend

import (
	"context"
	"crypto/md5"
	"encoding/hex"
	"fmt"
	"strings"
	"testing"

	"github.com/oncemq/oncemq/internal/protocol"
	"github.com/oncemq/oncemq/internal/protocol/openmq"
	"github.com/oncemq/oncemq/internal/security/auth"
)

// guestLogin knows one user, whose name and password are guest.
type guestLogin struct {
	protocol.Login
	methods protocol.Methods
	err     error // the result of every check, if it is set
}

func (l guestLogin) Methods() protocol.Methods { return l.methods }
func (guestLogin) Socket() protocol.Socket     { return protocol.Socket{} }
func (guestLogin) Started()                    {}
func (guestLogin) Audit(string, error)         {}

func (l guestLogin) result(ok bool) error {
	if l.err == nil && !ok {
		return auth.ErrDenied
	}
	return l.err
}

func (l guestLogin) Password(_ context.Context, c protocol.Credentials) error {
	return l.result(c.Name == "guest" && c.Password == "guest")
}

func (l guestLogin) Digest(_ context.Context, name string, matches func([16]byte) bool) error {
	return l.result(name == "guest" && matches(md5.Sum([]byte("guest:guest"))))
}

// stepWith gives the handshake a packet, and returns the last packet of its answer.
func stepWith(t *testing.T, h protocol.Handshake, p *openmq.Packet) (protocol.Step, *openmq.Packet) {
	t.Helper()
	p.Flags = openmq.FlagReplyWanted
	s, last := h.Step(t.Context(), p.Append(nil)), new(openmq.Packet)
	for rest := s.Output; len(rest) > 0; {
		size, _ := openmq.PacketSize(rest, len(rest))
		if err := last.Parse(rest[:size]); err != nil {
			t.Fatal(err)
		}
		rest = rest[size:]
	}
	return s, last
}

func TestLogin(t *testing.T) {
	t.Parallel()
	// Client 6.5.0 has answered this nonce with this proof.
	const nonce, proof = "425fecd25849e2ab56b961d43fa1e20c", "-3c6a57f43036f2f99c895f51ea2d0247"
	random, _ := hex.DecodeString(nonce)
	plain := guestLogin{methods: protocol.Methods{Password: true, Digest: true}}
	noPlain := guestLogin{methods: protocol.Methods{Digest: true}}
	for _, c := range []struct {
		setting, version string
		login            guestLogin
		method, proof    string
		refusal          string
	}{
		{"", "5.1.4", plain, LoginBasic, "Z3Vl\r\nc3Q=", ""},
		{"", "5.1.4", plain, LoginBasic, "d3Jvbmc=", "403 wrong user name"},
		{"", "5.1.4", plain, LoginBasic, "?", "403 wrong user name"},
		{"", "5.1.4", plain, LoginBasic, strings.Repeat("eHh4", clientPasswordLimit/3), "only the first 57 bytes"},
		{"", "5.1.4", plain, LoginBasic, strings.Repeat("eHh4", auth.MaxToken/3+1), "403 wrong user name"},
		{"", "5.1.4", noPlain, LoginDigest, proof, ""},
		{"", "6.5.0", plain, LoginDigest, proof, ""},
		{"", "6.5.0", plain, LoginDigest, proof[1:], "403 wrong user name"},
		{LoginBasic, "6.5.0", plain, LoginBasic, "Z3Vlc3Q=", ""},
		{LoginDigest, "4.5.2", plain, LoginDigest, proof, ""},
		{"", "6.5.0", guestLogin{err: auth.ErrLater}, LoginDigest, proof, "503"},
	} {
		h := New(Config{Login: c.setting, Random: func(b []byte) { copy(b, random) }}).Handshake(t.Context(), c.login)
		_, challenge := stepWith(t, h, newPacket(openmq.Hello, "ProtocolLevel", 500, "Version", c.version))
		method, _ := challenge.Properties.String("JMQAuthType")
		s, reply := stepWith(t, h, &openmq.Packet{
			Type: openmq.Authenticate, Body: openmq.AppendCredentials(nil, "guest", c.proof),
		})
		status, _ := reply.Properties.Int("JMQStatus")
		reason, _ := reply.Properties.String("JMQReason")
		got := fmt.Sprint(status, " ", reason)
		admitted := s.Status == protocol.LoggedIn
		if method != c.method || admitted != (c.refusal == "") || !strings.Contains(got, c.refusal) {
			t.Errorf("%+v: method %s, status %v, reply %q", c, method, s.Status, got)
		}
		if admitted {
			continue
		}
		again := &openmq.Packet{Type: openmq.Authenticate, Body: openmq.AppendCredentials(nil, "guest", proof)}
		if s, _ = stepWith(t, h, again); s.Status != protocol.Failed {
			t.Errorf("%+v: a second attempt has status %v", c, s.Status)
		}
	}
}

func TestNothingButTheLoginIsAcceptedBeforeIt(t *testing.T) {
	t.Parallel()
	for _, p := range []*openmq.Packet{
		newPacket(openmq.CreateSession), newPacket(openmq.Authenticate),
		{Type: openmq.Hello, Body: make([]byte, maxLoginPacket)},
	} {
		s, _ := stepWith(t, patient.Handshake(t.Context(), guestLogin{}), p)
		if s.Status != protocol.Failed || s.Fault == nil {
			t.Errorf("%v: status %v, fault %v", p.Type, s.Status, s.Fault)
		}
	}
}

func TestBrokerListBeginsWithHealthyNodesAndEndsWithThisOne(t *testing.T) {
	t.Parallel()
	member := func(host string, self, up bool) protocol.Member {
		return protocol.Member{Address: protocol.Address{Host: host, Port: 5672}, Self: self, Up: up}
	}
	topology := protocol.Topology{Complete: true, Members: []protocol.Member{
		member("::1", false, true), member("self", true, true), member("down", false, false), member("d", false, true),
	}}
	describe := func(socket protocol.Socket) string {
		var reply openmq.Packet
		(&hello{}).describeBroker(&reply, topology, socket)
		list, _ := reply.Properties.String("JMQBrokerList")
		return list
	}
	const want = "mqtcp://d:5672/jms,mqtcp://[::1]:5672/jms,mqtcp://down:5672/jms,mqtcp://self:5672/jms"
	if got := describe(protocol.Socket{}); got != want {
		t.Errorf("got %s", got)
	}
	if got := describe(protocol.Socket{Secure: true}); !strings.HasPrefix(got, "mqssl://d:5672/ssljms,") {
		t.Errorf("with TLS: %s", got)
	}
	topology.Complete = false
	if describe(protocol.Socket{}) != "" {
		t.Error("an incomplete list would replace the client's")
	}
}
