package server

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/tls"
	"errors"
	"io"
	"log/slog"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state"
	"github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/protocol/amqp"
	"github.com/oncemq/oncemq/internal/protocol/amqp/engine"
	"github.com/oncemq/oncemq/internal/security/auth"
	"github.com/oncemq/oncemq/internal/security/certs"
	"github.com/oncemq/oncemq/internal/testing/certstest"
	"github.com/oncemq/oncemq/internal/testing/testkit"
	"github.com/oncemq/oncemq/internal/transport/sniff"
)

// noOutcome stands for a socket that is closed in place of an outcome, which means "try later".
const noOutcome amqp.SASLCode = 255

// fakeUsers implements Users with a few fixed users.
type fakeUsers struct {
	users map[string]auth.User
	down  atomic.Bool  // the read barrier fails
	asked atomic.Int64 // the number of lookups
}

func newFakeUsers(t testing.TB) *fakeUsers {
	b := &fakeUsers{users: map[string]auth.User{}}
	for name, p := range map[string]auth.Password{"alice": "secret", "bob": "hunter2"} {
		k, err := auth.NewKeys(p, [16]byte{1}, 4096)
		if err != nil {
			t.Fatal(err)
		}
		b.users[name] = auth.User{Name: name, Keys: k, Exists: true}
	}
	u := auth.Unknown([32]byte{1}, "app.example.org")
	u.Exists = true
	b.users[u.Name] = u // this user has only a certificate
	return b
}

func (b *fakeUsers) FindUser(_ context.Context, name string) (auth.User, error) {
	b.asked.Add(1)
	if b.down.Load() {
		return auth.User{}, errors.New("no majority")
	}
	if u, ok := b.users[name]; ok {
		return u, nil
	}
	return auth.Unknown([32]byte{1}, name), nil
}

func (b *fakeUsers) AnyUser(context.Context) (bool, error) { return len(b.users) > 0, nil }

// lastingLockout returns one whose waits never end, however slow a test is.
func lastingLockout() *auth.Lockout { return auth.NewLockout(sync.OnceValue(time.Now)) }

// guarded starts a node with users and without --dev.
func guarded(t testing.TB, b *fakeUsers, change ...func(*Config)) *node {
	t.Helper()
	n := start(t, append([]func(*Config){func(c *Config) {
		c.Dev, c.Users = false, b
		c.Lockout = lastingLockout()
	}}, change...)...)
	for name := range b.users { // their permissions must be in the replicated state
		for _, c := range []command.Command{
			&command.UserPut{Rule: command.UserNew, Name: name},
			&command.AccessPut{Subject: command.Subject{Name: name}, Access: command.Access{Roles: []string{command.RoleClient}}},
		} {
			if e, err := n.rep.Request(t.Context(), c); err != nil || e.Refusal != nil {
				t.Fatal(err, e.Refusal)
			}
		}
	}
	return n
}

// login runs the SASL handshake on a socket and returns its result.
func login(t testing.TB, nc net.Conn, ms ...engine.SASLMechanism) error {
	t.Helper()
	layer := engine.NewSASLClient(engine.SASLClientConfig{Mechanisms: ms})
	var buf []byte
	for !layer.Done() {
		if b := layer.TakeOutput(nil); len(b) > 0 {
			if _, err := nc.Write(b); err != nil {
				t.Fatal(err)
			}
		}
		b := make([]byte, 4096)
		k, err := nc.Read(b)
		if errors.Is(err, io.EOF) && layer.AwaitsAnswer() {
			return &engine.SASLError{Code: noOutcome}
		}
		if err != nil {
			t.Fatalf("%T: %v", ms, err)
		}
		buf = append(buf, b[:k]...)
		used, err := layer.Input(buf)
		if err != nil {
			return err
		}
		buf = buf[used:]
	}
	return nil
}

func scramOf(t testing.TB, mechanism, user string, p auth.Password) engine.SASLMechanism {
	t.Helper()
	s, err := auth.NewScram(mechanism, user, p)
	if err != nil {
		t.Fatal(err)
	}
	return s.Begin(nil)
}

// code returns the SASL code that err represents.
func code(t testing.TB, err error) amqp.SASLCode {
	t.Helper()
	var no *engine.SASLError
	switch {
	case err == nil:
		return amqp.SASLCodeOK
	case errors.As(err, &no):
		return no.Code
	}
	t.Fatalf("no outcome: %v", err)
	return 0
}

// principals returns the users of the open connections, according to the replicated state.
func (n *node) principals() (names []string) {
	n.t.Helper()
	if err := n.rep.Read(n.t.Context(), func(v *state.View) {
		for _, c := range v.Connections() {
			names = append(names, c.Principal)
		}
	}); err != nil {
		n.t.Fatal(err)
	}
	return names
}

// A user can log in with each mechanism, and the connection then has that user's name.
// Rows 3, 5.
func TestUsersLogIn(t *testing.T) {
	n := guarded(t, newFakeUsers(t), func(c *Config) { c.Plain = true })
	for _, m := range []engine.SASLMechanism{
		scramOf(t, auth.ScramSHA256, "alice", "secret"), scramOf(t, auth.ScramSHA512, "alice", "secret"), engine.Plain("alice", "secret"),
	} {
		nc := n.dial()
		if err := login(t, nc, m); err != nil {
			t.Fatalf("%s: %v", m.Name(), err)
		}
		c := &client{t: t, nc: nc, eng: engine.New(engine.Config{})}
		if err := c.eng.Open(*amqp.NewOpen("app-" + m.Name())); err != nil {
			t.Fatal(err)
		}
		c.await(engine.Opened)
		c.send(c.sender(c.begin(), "s", "q"), text("m"))
	}
	if got := strings.Join(n.principals(), " "); got != "alice alice alice" {
		t.Errorf("principals %q", got)
	}
}

// A wrong login is refused with code 1 after a read barrier. Without a barrier, the code is 4, "try another"
// (C16).
// Rows 3, 7, 112.
func TestUsersAreRefused(t *testing.T) {
	b := newFakeUsers(t)
	n := guarded(t, b, func(c *Config) { c.Plain = true })
	mechanisms := func(user string, p auth.Password) []engine.SASLMechanism {
		return []engine.SASLMechanism{scramOf(t, auth.ScramSHA256, user, p), scramOf(t, auth.ScramSHA512, user, p), engine.Plain(user, string(p))}
	}
	for _, who := range []struct {
		user string
		p    auth.Password
	}{{"alice", "Secret"}, {"eve", "secret"}, {"app.example.org", "secret"}} {
		for _, m := range mechanisms(who.user, who.p) {
			before := b.asked.Load()
			if got := code(t, login(t, n.dial(), m)); got != amqp.SASLCodeAuth || b.asked.Load() == before {
				t.Errorf("%s as %s: code %d, asked %d times", m.Name(), who.user, got, b.asked.Load()-before)
			}
		}
	}
	b.down.Store(true)
	for _, m := range mechanisms("bob", "hunter2") {
		if got := code(t, login(t, n.dial(), m)); got != noOutcome {
			t.Errorf("%s without a barrier: code %d", m.Name(), got)
		}
	}
	b.down.Store(false)
	if err := login(t, n.dial(), mechanisms("bob", "hunter2")...); err != nil {
		t.Errorf("bob with a barrier again: %v", err)
	}
}

// lockOut expects three wrong guesses to be free, the fourth to begin a lock-out, and two more to get no outcome.
func (n *node) lockOut(guess func() amqp.SASLCode) {
	n.t.Helper()
	for i := 1; i <= 4; i++ {
		if got := guess(); got != amqp.SASLCodeAuth {
			n.t.Fatalf("guess %d: code %d", i, got)
		}
	}
	for range 2 {
		if got := guess(); got != noOutcome {
			n.t.Errorf("a guess while locked out: code %d", got)
		}
	}
}

// After repeated failures, a user's passwords are no longer checked, and even the right one gets "try later".
// Other users are not affected.
func TestLockedOut(t *testing.T) {
	n := guarded(t, newFakeUsers(t), func(c *Config) { c.Plain = true })
	if err := login(t, n.dial(), engine.Plain("alice", "secret")); err != nil {
		t.Fatal(err)
	}
	n.lockOut(func() amqp.SASLCode { return code(t, login(t, n.dial(), engine.Plain("alice", rand.Text()))) })
	if got := code(t, login(t, n.dial(), scramOf(t, auth.ScramSHA256, "alice", "secret"))); got != noOutcome {
		t.Errorf("the right password while locked out: code %d", got)
	}
	if err := login(t, n.dial(), engine.Plain("bob", "hunter2")); err != nil {
		t.Errorf("another user: %v", err)
	}
}

// SCRAM exchanges that began before the failures cannot bypass the lock-out.
func TestLockOutAppliesToExchangesInFlight(t *testing.T) {
	n := guarded(t, newFakeUsers(t))
	var guesses []net.Conn
	for range 6 {
		nc := n.dial()
		b := amqp.AppendProtoHeader(nil, amqp.ProtoSASL)
		b = amqp.AppendFrame(b, 0, &amqp.SASLInit{Mechanism: auth.ScramSHA256, InitialResponse: []byte("n,,n=alice,r=x")}, nil)
		if _, err := nc.Write(b); err != nil {
			t.Fatal(err)
		}
		readUntil(t, nc, func(names []string) bool { return len(names) > 0 && names[len(names)-1] == "sasl-challenge" })
		guesses = append(guesses, nc)
	}
	n.lockOut(func() amqp.SASLCode {
		nc := guesses[0]
		guesses = guesses[1:]
		_, err := nc.Write(amqp.AppendFrame(nil, 0, &amqp.SASLResponse{Response: []byte("c=biws,r=x,p=AAAA")}, nil))
		testkit.Must(t, err)
		return outcome(t, nc)
	})
}

// outcome reads frames until the SASL outcome, and returns its code, or noOutcome.
func outcome(t testing.TB, nc net.Conn) amqp.SASLCode {
	t.Helper()
	var buf []byte
	for {
		b := make([]byte, 4096)
		k, err := nc.Read(b)
		buf = append(buf, b[:k]...)
		if errors.Is(err, io.EOF) {
			return noOutcome
		}
		if err != nil {
			t.Fatalf("no outcome: %v; read %q", err, buf)
		}
		for rest := bytes.TrimPrefix(buf, amqp.AppendProtoHeader(nil, amqp.ProtoSASL)); ; {
			f, n, err := amqp.DecodeFrame(rest, amqp.FrameLimits{})
			if err != nil {
				break
			}
			if o, ok := f.Body.(*amqp.SASLOutcome); ok {
				return o.Code
			}
			rest = rest[n:]
		}
	}
}

// The offered mechanisms depend on the configuration, and any other mechanism is refused.
func TestOffers(t *testing.T) {
	b := newFakeUsers(t)
	for _, tc := range []struct {
		name   string
		change func(*Config)
		want   string
	}{
		{"users", func(*Config) {}, "SCRAM-SHA-512 SCRAM-SHA-256"},
		{"users and PLAIN", func(c *Config) { c.Plain = true }, "SCRAM-SHA-512 SCRAM-SHA-256 PLAIN"},
		{"users and dev", func(c *Config) { c.Dev = true }, "SCRAM-SHA-512 SCRAM-SHA-256 ANONYMOUS"},
		{"dev", func(c *Config) { c.Dev, c.Users, c.Plain = true, nil, true }, "ANONYMOUS"},
	} {
		n := guarded(t, b, tc.change)
		nc := n.dial()
		if _, err := nc.Write(amqp.AppendProtoHeader(nil, amqp.ProtoSASL)); err != nil {
			t.Fatal(err)
		}
		var got []string
		buf := make([]byte, 4096)
		for k := 0; got == nil; {
			i, err := nc.Read(buf[k:])
			if err != nil {
				t.Fatal(err)
			}
			if k += i; k <= 8 {
				continue
			}
			if f, _, err := amqp.DecodeFrame(buf[8:k], amqp.FrameLimits{}); err == nil {
				for _, m := range f.Body.(*amqp.SASLMechanisms).Mechanisms {
					got = append(got, string(m))
				}
			}
		}
		if strings.Join(got, " ") != tc.want {
			t.Errorf("%s: offered %v, want %s", tc.name, got, tc.want)
		}
		for _, m := range []message.Symbol{"EXTERNAL", "PLAIN", "ANONYMOUS", "SCRAM-SHA-1", "SCRAM-SHA-256-PLUS", "x"} {
			if strings.Contains(tc.want, string(m)) {
				continue
			}
			nc := n.dial()
			hello := amqp.AppendProtoHeader(nil, amqp.ProtoSASL)
			hello = amqp.AppendFrame(hello, 0, &amqp.SASLInit{Mechanism: m, InitialResponse: []byte("\x00alice\x00secret")}, nil)
			if _, err := nc.Write(hello); err != nil {
				t.Fatal(err)
			}
			if got := outcome(t, nc); got != amqp.SASLCodeAuth {
				t.Errorf("%s: %s gets code %d", tc.name, m, got)
			}
		}
	}
}

// A peer on another machine is offered PLAIN only over TLS. The peer's address decides, never the listener's
// (SECURITY.md).
func TestRemotePeerGetsPlainOnlyOverTLS(t *testing.T) {
	b := newFakeUsers(t)
	s := &Server{cfg: Config{Users: b, Plain: true}}
	for _, tc := range []struct {
		peer   net.Addr
		secure bool
		want   bool
	}{
		{&net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)}, false, true},
		{&net.TCPAddr{IP: net.IPv6loopback}, false, true},
		{&net.TCPAddr{IP: net.IPv4(192, 0, 2, 7)}, false, false},
		{&net.TCPAddr{IP: net.IPv4(192, 0, 2, 7)}, true, true},
		{&net.UnixAddr{}, false, false},
	} {
		var secure *tls.Config
		if tc.secure {
			secure = certs.Strict(&tls.Config{})
		}
		c := newConn(s, remoteConn{addr: tc.peer}, &listener{tls: secure, port: &sniff.Port{}})
		got := c.newLogin(t.Context()).Methods().Password
		if got != tc.want {
			t.Errorf("%v, TLS %v: PLAIN offered %v", tc.peer, tc.secure, got)
		}
	}
}

// Exposed is true only if a listener is reachable from other machines.
func TestExposed(t *testing.T) {
	for _, tc := range []struct {
		cfg  Config
		want bool
	}{
		{Config{Listen: "127.0.0.1:0", Users: &fakeUsers{}}, false},
		{Config{ListenTLS: "127.0.0.1:0", TLS: certs.Strict(&tls.Config{}), Users: &fakeUsers{}}, false},
		{Config{Listen: "127.0.0.1:0", ListenTLS: "0.0.0.0:0", TLS: certs.Strict(&tls.Config{}), Users: &fakeUsers{}}, true},
		{Config{Listen: "0.0.0.0:0", Insecure: true, Users: &fakeUsers{}}, true},
	} {
		s, err := New(tc.cfg)
		if err != nil {
			t.Errorf("%+v: %v", tc.cfg, err)
			continue
		}
		if s.Exposed() != tc.want || (s.AddrTLS() != nil) != (tc.cfg.ListenTLS != "") {
			t.Errorf("%s %s: exposed %v, TLS at %v", tc.cfg.Listen, tc.cfg.ListenTLS, s.Exposed(), s.AddrTLS())
		}
		if err := s.Close(); err != nil {
			t.Error(err)
		}
	}
}

// logBuffer collects log output.
type logBuffer struct {
	mu   sync.Mutex
	text string
}

func (l *logBuffer) Write(b []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.text += string(b)
	return len(b), nil
}

func (l *logBuffer) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text
}

// A refused login is logged with its user, mechanism, address and reason, but never with the password.
func TestRefusalsAreLogged(t *testing.T) {
	log := &logBuffer{}
	b := newFakeUsers(t)
	n := guarded(t, b, func(c *Config) {
		c.Plain, c.Logger = true, slog.New(slog.NewTextHandler(log, &slog.HandlerOptions{Level: slog.LevelDebug}))
	})
	for _, tc := range []struct {
		m    engine.SASLMechanism
		down bool
		want []string
	}{
		{engine.Plain("alice", "gu3ss"), false, []string{"level=WARN", "user=alice", "mechanism=PLAIN", "peer=127.0.0.1:", "wrong password"}},
		{scramOf(t, auth.ScramSHA256, "eve", "gu3ss"), false, []string{"level=WARN", "user=eve", "mechanism=SCRAM-SHA-256"}},
		{scramOf(t, auth.ScramSHA256, "guest", "gu3ss"), false, []string{"user=guest", "there is no such user"}},
		{engine.Plain("alcie", "gu3ss"), false, []string{"user=alcie", "there is no such user"}},
		{engine.Plain("al\nice", "gu3ss"), false, []string{"level=WARN", "SASLprep"}},
		{engine.Plain("alice", "gu3ss"), true, []string{"level=WARN", "no majority"}},
		{engine.Plain("alice", "secret"), false, []string{"level=DEBUG", "authenticated", "user=alice"}},
	} {
		before := len(log.String())
		b.down.Store(tc.down)
		_ = login(t, n.dial(), tc.m)
		// The refusal is logged after the outcome is sent.
		testkit.Await(t, "a line in the log", func() bool { return len(log.String()) > before })
		got := log.String()[before:]
		for _, want := range tc.want {
			if !strings.Contains(got, want) {
				t.Errorf("%s: %q doesn't say %s", tc.m.Name(), got, want)
			}
		}
		if strings.Count(got, "\n") != 1 || strings.Contains(got, "gu3ss") || strings.Contains(got, "secret") {
			t.Errorf("%s: logged %q", tc.m.Name(), got)
		}
	}
}

// remoteConn is a connection that appears to come from addr.
type remoteConn struct {
	net.Conn
	addr net.Addr
}

func (f remoteConn) RemoteAddr() net.Addr { return f.addr }

// Without --dev, no client gets in by skipping SASL or by sending frames out of order.
func TestSASLCannotBeBypassed(t *testing.T) {
	n := guarded(t, newFakeUsers(t), func(c *Config) { c.Insecure = true })
	frame := func(p amqp.Performative) []byte { return amqp.AppendFrame(nil, 0, p, nil) }
	header := amqp.AppendProtoHeader(nil, amqp.ProtoSASL)
	init := frame(&amqp.SASLInit{Mechanism: auth.ScramSHA256, InitialResponse: []byte("n,,n=alice,r=x")})
	big := make([]byte, 1<<20)
	sized := func(size int) []byte {
		for k := size - 64; ; k++ {
			if b := frame(&amqp.SASLInit{Mechanism: auth.ScramSHA256, InitialResponse: big[:k]}); len(b) == size {
				return b
			}
		}
	}
	for _, tc := range []struct {
		name  string
		bytes []byte
		want  string
	}{
		{"no SASL", append(amqp.AppendProtoHeader(nil, amqp.ProtoAMQP), frame(amqp.NewOpen("x"))...), "header3 end"},
		{"open before the outcome", bytes.Join([][]byte{header, frame(amqp.NewOpen("x"))}, nil), "header3 sasl-mechanisms end"},
		{"init twice", bytes.Join([][]byte{header, init, init}, nil), "header3 sasl-mechanisms sasl-challenge end"},
		{"response without a challenge", bytes.Join([][]byte{header, frame(&amqp.SASLResponse{Response: []byte("x")})}, nil), "header3 sasl-mechanisms end"},
		{"an initial response of 1 MiB", bytes.Join([][]byte{header, frame(&amqp.SASLInit{Mechanism: auth.ScramSHA256, InitialResponse: big})}, nil), "header3 sasl-mechanisms end"},
		{"a frame of 512 bytes", append(bytes.Clone(header), sized(512)...), "header3 sasl-mechanisms sasl-outcome end"},
		{"a frame of 513 bytes", append(bytes.Clone(header), sized(513)...), "header3 sasl-mechanisms end"},
		{"AMQP before the outcome", bytes.Join([][]byte{header, init, amqp.AppendProtoHeader(nil, amqp.ProtoAMQP)}, nil), "header3 sasl-mechanisms sasl-challenge end"},
	} {
		nc := n.dial()
		go func() { _, _ = nc.Write(tc.bytes) }()
		got := strings.Join(readUntil(t, nc, func([]string) bool { return false }), " ")
		if got != tc.want {
			t.Errorf("%s: %s, want %s", tc.name, got, tc.want)
		}
	}
	if got := n.principals(); len(got) != 0 {
		t.Errorf("these clients got in: %v", got)
	}
}

// A client that sends no initial response gets one empty challenge.
func TestNoInitialResponse(t *testing.T) {
	n := guarded(t, newFakeUsers(t), func(c *Config) { c.Plain = true })
	nc := n.dial()
	b := amqp.AppendProtoHeader(nil, amqp.ProtoSASL)
	b = amqp.AppendFrame(b, 0, &amqp.SASLInit{Mechanism: auth.Plain}, nil)
	if _, err := nc.Write(b); err != nil {
		t.Fatal(err)
	}
	readUntil(t, nc, func(names []string) bool { return len(names) > 0 && names[len(names)-1] == "sasl-challenge" })
	if _, err := nc.Write(amqp.AppendFrame(nil, 0, &amqp.SASLResponse{Response: []byte("\x00alice\x00secret")}, nil)); err != nil {
		t.Fatal(err)
	}
	if got := outcome(t, nc); got != amqp.SASLCodeOK {
		t.Errorf("code %d", got)
	}
}

// PLAIN rejects extra NULs, empty fields, and a request to act as another user.
func TestPlainIsStrict(t *testing.T) {
	n := guarded(t, newFakeUsers(t), func(c *Config) { c.Plain = true })
	for _, response := range []string{"", "\x00alice\x00", "\x00\x00secret", "alice\x00secret", "\x00alice\x00secret\x00", "\x00alice\x00sec\x00ret", "bob\x00alice\x00secret", "\x00ANONYMOUS\x00secret"} {
		nc := n.dial()
		b := amqp.AppendProtoHeader(nil, amqp.ProtoSASL)
		b = amqp.AppendFrame(b, 0, &amqp.SASLInit{Mechanism: auth.Plain, InitialResponse: []byte(response)}, nil)
		if _, err := nc.Write(b); err != nil {
			t.Fatal(err)
		}
		if got := outcome(t, nc); got != amqp.SASLCodeAuth {
			t.Errorf("%q: code %d", response, got)
		}
	}
}

// A changed certificate is served without a restart, and existing connections stay open.
func TestNewCertificate(t *testing.T) {
	n, ca := secured(t, newFakeUsers(t))
	shown := func() string {
		nc := n.dialTLS(ca, "", "")
		defer nc.Close()
		return nc.ConnectionState().PeerCertificates[0].SerialNumber.String()
	}
	before := n.dialTLS(ca, "", "")
	first := shown()
	ca.Issue("server", "127.0.0.1")
	testkit.Await(t, "the new certificate", func() bool { return shown() != first })
	if err := login(t, before, scramOf(t, auth.ScramSHA256, "alice", "secret")); err != nil {
		t.Errorf("a connection from before: %v", err)
	}
}

// secured starts a node that also listens with TLS, and returns it with its CA.
func secured(t testing.TB, b *fakeUsers, change ...func(*Config)) (*node, *certstest.CA) {
	t.Helper()
	ca := certstest.New(t)
	cert, key := ca.Issue("server", "127.0.0.1")
	l, err := certs.NewListener(certs.Files{Cert: cert, Key: key, ClientCA: ca.File}, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	return guarded(t, b, append([]func(*Config){func(c *Config) {
		c.ListenTLS, c.TLS = "127.0.0.1:0", l.Config(certs.ClientPort)
	}}, change...)...), ca
}

// dialTLS connects with TLS; cert and key may be empty.
func (n *node) dialTLS(ca *certstest.CA, cert, key string) *tls.Conn {
	n.t.Helper()
	cfg, err := certs.Client(ca.File, cert, key)
	if err != nil {
		n.t.Fatal(err)
	}
	nc, err := tls.Dial("tcp", n.s.AddrTLS().String(), cfg)
	if err != nil {
		n.t.Fatal(err)
	}
	n.t.Cleanup(func() { _ = nc.Close() })
	_ = nc.SetDeadline(time.Now().Add(testkit.Patience))
	return nc
}

// SCRAM, PLAIN and EXTERNAL all work over TLS. EXTERNAL uses a name in the client's certificate.
func TestTLS(t *testing.T) {
	n, ca := secured(t, newFakeUsers(t), func(c *Config) { c.Plain = true })
	cert, key := ca.Issue("client", "app.example.org", "other.example.org")
	for _, m := range []engine.SASLMechanism{
		scramOf(t, auth.ScramSHA512, "alice", "secret"), engine.Plain("bob", "hunter2"), engine.External(""),
	} {
		nc := n.dialTLS(ca, cert, key)
		if err := login(t, nc, m); err != nil {
			t.Fatalf("%s: %v", m.Name(), err)
		}
		c := &client{t: t, nc: nc, eng: engine.New(engine.Config{})}
		if err := c.eng.Open(*amqp.NewOpen("app")); err != nil {
			t.Fatal(err)
		}
		c.await(engine.Opened)
		c.send(c.sender(c.begin(), "s", "q"), text(strings.Repeat("m", 300_000)))
	}
	if got := strings.Join(n.principals(), " "); got != "alice bob app.example.org" {
		t.Errorf("principals %q", got)
	}
	n.stop()
}

// A channel-bound SCRAM proof is valid only on its own TLS connection, and is not offered without TLS.
func TestBoundToTLS(t *testing.T) {
	n, ca := secured(t, newFakeUsers(t))
	keys, err := auth.NewScram(auth.ScramSHA256, "alice", "secret")
	if err != nil {
		t.Fatal(err)
	}
	nc, other := n.dialTLS(ca, "", ""), n.dialTLS(ca, "", "")
	if err := login(t, nc, keys.BeginBound(certs.Binding(nc.ConnectionState()))); err != nil {
		t.Errorf("bound: %v", err)
	}
	if got := code(t, login(t, other, keys.BeginBound(certs.Binding(nc.ConnectionState())))); got != amqp.SASLCodeAuth {
		t.Errorf("bound to another connection: code %d", got)
	}
	if got := code(t, login(t, n.dialTLS(ca, "", ""), keys.Begin(certs.Binding(nc.ConnectionState())))); got != amqp.SASLCodeAuth {
		t.Errorf("after a downgrade of the offer: code %d", got)
	}
	if err := login(t, n.dial(), keys.BeginBound([]byte("x"))); !errors.Is(err, engine.ErrMechanism) {
		t.Errorf("without TLS: %v", err)
	}
}

// EXTERNAL accepts a certificate only if it identifies exactly one user, or the user that the client asks for.
// Rows 6, 7.
func TestCertificates(t *testing.T) {
	n, ca := secured(t, newFakeUsers(t))
	for _, tc := range []struct {
		names []string
		asked string
		want  amqp.SASLCode
	}{
		{[]string{"app.example.org"}, "app.example.org", amqp.SASLCodeOK},
		{[]string{"alice", "bob"}, "bob", amqp.SASLCodeOK},
		{[]string{"alice", "bob"}, "", amqp.SASLCodeAuth},
		{[]string{"app.example.org"}, "alice", amqp.SASLCodeAuth},
		{[]string{"*.example.org"}, "", amqp.SASLCodeAuth},
		{[]string{"APP.example.org"}, "", amqp.SASLCodeAuth},
	} {
		cert, key := ca.Issue("client", tc.names...)
		if got := code(t, login(t, n.dialTLS(ca, cert, key), engine.External(tc.asked))); got != tc.want {
			t.Errorf("%q as %q: code %d, want %d", tc.names, tc.asked, got, tc.want)
		}
	}
	if err := login(t, n.dialTLS(ca, "", ""), engine.External("alice")); !errors.Is(err, engine.ErrMechanism) {
		t.Errorf("EXTERNAL is offered without a certificate: %v", err)
	}
	if err := login(t, n.dial(), engine.External("alice")); !errors.Is(err, engine.ErrMechanism) {
		t.Errorf("EXTERNAL is offered without TLS: %v", err)
	}
	b := n.s.cfg.Users.(*fakeUsers)
	b.down.Store(true)
	cert, key := ca.Issue("client", "alice")
	if got := code(t, login(t, n.dialTLS(ca, cert, key), engine.External(""))); got != noOutcome {
		t.Errorf("without a barrier: code %d", got)
	}
}

// Peers that stall in the TLS handshake are disconnected.
func TestSilentTLSPeers(t *testing.T) {
	n, _ := secured(t, newFakeUsers(t), func(c *Config) { c.TLSTimeout = 50 * time.Millisecond })
	for _, hello := range [][]byte{nil, {0x16, 3, 1}, []byte("AMQP")} {
		nc, err := net.Dial("tcp", n.s.AddrTLS().String())
		if err != nil {
			t.Fatal(err)
		}
		_ = nc.SetDeadline(time.Now().Add(testkit.Patience))
		_, _ = nc.Write(hello)
		got := readUntil(t, nc, func([]string) bool { return false })
		if s := strings.Join(got, " "); s != "end" {
			t.Fatalf("%q: %s", hello, s)
		}
		_ = nc.Close()
	}
}
