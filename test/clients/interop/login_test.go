package interop

import (
	"bufio"
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"github.com/Azure/go-amqp"

	"github.com/oncemq/oncemq/internal/security/certs"
	"github.com/oncemq/oncemq/internal/testing/certstest"
	"github.com/oncemq/oncemq/internal/testing/testkit"
	"github.com/oncemq/oncemq/test/harness/cluster"
)

// securedNode is a single node without --dev, with users and TLS.
type securedNode struct {
	t                            *testing.T
	ca                           *certstest.CA
	plain, secure, ws, wss, http string // addresses
	data                         string
}

// password is ASCII, because Qpid JMS accepts nothing else with SCRAM.
const password = "pass word, = %&"

// startSecuredNode starts a node and creates the user alice.
func startSecuredNode(t *testing.T) *securedNode {
	t.Helper()
	secured := &securedNode{t: t, ca: certstest.New(t)}
	cert, key := secured.ca.Issue("server", "127.0.0.1")
	secured.data = t.TempDir()
	cluster.WatchHost(t, secured.data)
	cmd := exec.Command(cluster.Binary(t), "serve", "--data", secured.data, "--listen", "127.0.0.1:0", "--peer-listen",
		"127.0.0.1:0",
		"--admin", "127.0.0.1:0", "--listen-tls", "127.0.0.1:0", "--tls-cert", cert, "--tls-key", key, "--tls-client-ca",
		secured.ca.File, "--sasl-plain",
		"--listen-ws", "127.0.0.1:0", "--listen-wss", "127.0.0.1:0", "--log-level", "debug")
	cmd.Args = append(cmd.Args, cluster.DiskFlags(t)...)
	var log bytes.Buffer
	cmd.Stderr = &log
	out, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = cmd.Process.Signal(syscall.SIGTERM)
		if err := cmd.Wait(); err != nil {
			t.Errorf("the node ended with %v", err)
		}
		if t.Failed() { // a client cannot tell why the node closed its connection
			t.Logf("the node's log:\n%s", &log)
		}
		if strings.Contains(log.String(), password) {
			t.Error("the node's log has the password")
		}
	})
	line, err := bufio.NewReader(out).ReadString('\n')
	if err != nil {
		t.Fatalf("no ready line: %v\n%s", err, &log)
	}
	m := regexp.MustCompile(`amqp://(\S+), amqps://(\S+), ws://(\S+), wss://(\S+), admin http://(\S+),`).
		FindStringSubmatch(line)
	if m == nil {
		t.Fatalf("ready line %q", line)
	}
	secured.plain, secured.secure, secured.ws, secured.wss, secured.http = m[1], m[2], m[3], m[4], m[5]
	secured.user(password+"\nnot read\n", "add", "alice", "--role", "client", "--password-file", "-")
	return secured
}

// user runs "oncemq user" and returns its output.
func (secured *securedNode) user(stdin string, args ...string) string {
	secured.t.Helper()
	cmd := exec.Command(cluster.Binary(secured.t),
		append([]string{"user", "--admin", secured.http, "--admin-token-file", secured.data + "/admin.token"}, args...)...)
	cmd.Stdin = strings.NewReader(stdin)
	out, err := cmd.CombinedOutput()
	if err != nil {
		return fmt.Sprintf("%v: %s", err, out)
	}
	return string(out)
}

// Each user command reports what it did, and reports something else when it is repeated.
func TestUserCommands(t *testing.T) {
	t.Parallel()
	secured := startSecuredNode(t)
	for _, step := range []struct{ stdin, args, want string }{
		{"p\n", "add alice --password-file -", "already"},
		{"", "add app.example.org --no-password", "user app.example.org was created"},
		{"new\n", "passwd alice --password-file -", "new password"},
		{"new\n", "passwd bob --password-file -", "no user"},
		{"\n", "passwd alice --password-file -", "empty"},
		{"", "list", "alice            yes"},
		{"", "list --json", `"name":"app.example.org","password":false`},
		{"", "delete app.example.org", "was deleted"},
		{"", "delete app.example.org", "no user"},
	} {
		if got := secured.user(step.stdin, strings.Fields(step.args)...); !strings.Contains(got, step.want) {
			t.Errorf("user %s: %s; want %q", step.args, got, step.want)
		}
	}
}

// Unmodified Qpid JMS logs in with SCRAM, with and without TLS and WebSocket.
func TestQpidJMSWithUsers(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	secured := startSecuredNode(t)
	store := filepath.Join(t.TempDir(), "ca.p12")
	run(t, "keytool", "-importcert", "-noprompt", "-alias", "ca", "-file", secured.ca.File, "-keystore",
		store, "-storetype", "PKCS12", "-storepass", "changeit")
	trust := "transport.trustStoreLocation=" + store + "&transport.trustStorePassword=changeit&transport.storeType=PKCS12"
	ways := []struct{ name, uri string }{
		{"WebSocket over TLS", "amqpwss://" + secured.wss + "?" + trust},
		{"SCRAM-SHA-256 over TLS", fmt.Sprintf("amqps://%s?amqp.saslMechanisms=SCRAM-SHA-256&%s", secured.secure, trust)},
		{"WebSocket", "amqpws://" + secured.ws},
		{"SCRAM-SHA-512", fmt.Sprintf("amqp://%s?amqp.saslMechanisms=SCRAM-SHA-512", secured.plain)},
	}
	for _, tc := range ways {
		t.Run(tc.name, func(t *testing.T) {
			java(t, "Check", "--urls",
				"failover:("+tc.uri+")?jms.username=alice&jms.password=pass%20word%2C%20%3D%20%25%26")
		})
	}
}

// go-amqp logs in over TLS with PLAIN or a certificate. Wrong credentials and TLS 1.2 are refused.
func TestGoAMQPWithUsers(t *testing.T) {
	t.Parallel()
	secured := startSecuredNode(t)
	secured.user("", "add", "app.example.org", "--role", "client", "--no-password")
	ctx, cancel := context.WithTimeout(t.Context(), testkit.Patience)
	defer cancel()
	noCertificate, err := certs.Client(secured.ca.File, "", "")
	if err != nil {
		t.Fatal(err)
	}
	cert, key := secured.ca.Issue("client", "app.example.org")
	app, err := certs.Client(secured.ca.File, cert, key)
	if err != nil {
		t.Fatal(err)
	}
	old := noCertificate.Clone()
	old.MinVersion, old.MaxVersion = tls.VersionTLS12, tls.VersionTLS12
	for _, tc := range []struct {
		name string
		tls  *tls.Config
		sasl amqp.SASLType
		ok   bool
	}{
		{"plain", noCertificate, amqp.SASLTypePlain("alice", password), true},
		{"certificate", app, amqp.SASLTypeExternal(""), true},
		{"wrong", noCertificate, amqp.SASLTypePlain("alice", "guess"), false},
		{"unknown", noCertificate, amqp.SASLTypePlain("bob", password), false},
		{"anonymous", noCertificate, amqp.SASLTypeAnonymous(), false},
		{"no certificate", noCertificate, amqp.SASLTypeExternal(""), false},
		{"no SASL", noCertificate, nil, false},
		{"TLS 1.2", old, amqp.SASLTypePlain("alice", password), false},
	} {
		t.Run(tc.name, func(t *testing.T) {
			conn, err := amqp.Dial(ctx, "amqps://"+secured.secure, &amqp.ConnOptions{TLSConfig: tc.tls, SASLType: tc.sasl})
			if (err == nil) != tc.ok || errors.Is(err, context.DeadlineExceeded) {
				t.Fatalf("dial: %v", err)
			}
			if err != nil {
				return
			}
			defer func() { _ = conn.Close() }()
			session, err := conn.NewSession(ctx, nil)
			if err != nil {
				t.Fatal(err)
			}
			queue := "users." + strings.ReplaceAll(tc.name, " ", "-")
			sender, err := session.NewSender(ctx, queue, nil)
			if err != nil {
				t.Fatal(err)
			}
			if err := sender.Send(ctx, amqp.NewMessage([]byte("m")), nil); err != nil {
				t.Fatal(err)
			}
			receiver, err := session.NewReceiver(ctx, queue, nil)
			if err != nil {
				t.Fatal(err)
			}
			m, err := receiver.Receive(ctx, nil)
			if err != nil || string(m.GetData()) != "m" {
				t.Fatalf("%v %v", m, err)
			}
			if err := receiver.AcceptMessage(ctx, m); err != nil {
				t.Fatal(err)
			}
		})
	}
}
