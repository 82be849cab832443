package deployment

import (
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/Azure/go-amqp"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/localcluster"
	"github.com/oncemq/oncemq/internal/security/auth"
	"github.com/oncemq/oncemq/internal/testing/certstest"
	"github.com/oncemq/oncemq/internal/testing/testkit"
)

// Each port of a node tells a client of another protocol what the port serves, and logs that once.
func TestWrongPortIsExplained(t *testing.T) {
	t.Parallel()
	dep := newDeployment(t)
	free := must(localcluster.FreeAddrs(2))(t)
	amqps, https := free[0], free[1]
	cert, key := certstest.New(t).Issue("server", "127.0.0.1")
	dep.wrap = []string{
		"env", "ONCEMQ_LISTEN_TLS=" + amqps, "ONCEMQ_ADMIN_TLS=" + https,
		"ONCEMQ_TLS_CERT=" + cert, "ONCEMQ_TLS_KEY=" + key,
	}
	m := dep.bootstrap()
	trusting := &tls.Config{InsecureSkipVerify: true}

	const get = "GET / HTTP/1.1\r\nHost: localhost\r\n\r\n"
	for range 2 {
		for _, c := range []struct{ address, hello, want string }{
			{m.amqp, get, "serves AMQP 1.0, not HTTP"},
			{m.amqp, "CONNECT\n\n\x00", "ERROR\nmessage:"},
			{m.amqp, "\x10\x0c\x00\x04MQTT\x04\x02\x00\x3c\x00\x00", "\x20\x02\x00\x01"},
			{m.amqp, "AMQP\x00\x00\x09\x01", "AMQP\x03\x01\x00\x00"},
			{m.peer, get, "for the other nodes"},
			{https, get, "connect with https://"},
		} {
			if got := exchange(t, must(net.Dial("tcp", c.address))(t), c.hello); !strings.Contains(got, c.want) {
				t.Errorf("%q at %s: %q, want %q", c.hello, c.address, got, c.want)
			}
		}
	}
	if got := exchange(t, must(tls.Dial("tcp", amqps, trusting))(t), get); !strings.Contains(got, "not HTTP") {
		t.Errorf("HTTPS at the AMQP port: %q", got)
	}
	if _, err := tls.Dial("tcp", m.amqp, trusting); err == nil || !strings.Contains(err.Error(), "remote error") {
		t.Errorf("TLS at the plain port: %v, want an alert", err)
	}
	for url, want := range map[string]string{
		"amqp://" + amqps: "connect with amqps://", "amqp://" + m.web: "over WebSocket", "amqp://" + m.peer: "other nodes",
		"amqp://" + m.adminAddr: "admin API", "amqp://" + https: "admin API", "amqps://" + https: "admin API",
	} {
		for _, sasl := range []amqp.SASLType{nil, amqp.SASLTypeAnonymous()} {
			if err := amqpRefusal(t, url, sasl, trusting); err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("%s: %v, want %q", url, err, want)
			}
		}
		err := amqpRefusal(t, url, amqp.SASLTypePlain("admin", dep.password), trusting)
		// PLAIN is offered only inside TLS, and then answered with sys-temp.
		want = "WRONG-PORT-"
		if strings.HasPrefix(url, "amqps:") {
			want = "code 0x4"
		}
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s with a password: %v, want %q", url, err, want)
		}
	}
	for address, want := range map[string]string{m.amqp: "not HTTP", "https://" + m.adminAddr: "may not use TLS"} {
		if _, err := dep.run("", "queue", "ls", "--admin", address); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("--admin %s: %v, want %q", address, err, want)
		}
	}
	// The Go client goes on to its next address.
	ctx, cancel := context.WithTimeout(t.Context(), testkit.Patience)
	defer cancel()
	login := oncemq.Config{Credentials: oncemq.Credentials{User: "admin", Password: dep.password}}
	client := must(oncemq.Dial(ctx, "amqp://"+m.adminAddr+",amqp://"+amqps+",amqp://"+m.amqp, &login))(t)
	if err := client.Close(ctx); err != nil {
		t.Error(err)
	}
	log := string(must(os.ReadFile(m.log))(t))
	if n := strings.Count(log, `"protocol":"MQTT"`); n != 1 {
		t.Errorf("two MQTT clients were logged %d times", n)
	}
}

// exchange sends hello and returns everything that comes back.
func exchange(t *testing.T, conn net.Conn, hello string) string {
	t.Helper()
	defer func() { _ = conn.Close() }()
	_ = conn.SetDeadline(time.Now().Add(testkit.Patience))
	must(io.WriteString(conn, hello))(t)
	return string(must(io.ReadAll(conn))(t))
}

// amqpRefusal connects go-amqp to url, and returns the error that ends the connection.
func amqpRefusal(t *testing.T, url string, sasl amqp.SASLType, secure *tls.Config) error {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), testkit.Patience)
	defer cancel()
	options := &amqp.ConnOptions{SASLType: sasl}
	if strings.HasPrefix(url, "amqps:") {
		options.TLSConfig = secure
	}
	conn, err := amqp.Dial(ctx, url, options)
	if err != nil {
		return err
	}
	defer func() { _ = conn.Close() }()
	select {
	case <-conn.Done():
		return conn.Err()
	case <-ctx.Done():
		return ctx.Err()
	}
}

func TestOnlyMessagingClientsAtAWrongPortCountAsRefused(t *testing.T) {
	t.Parallel()
	dep := newDeployment(t)
	amqps := must(localcluster.FreeAddrs(1))(t)[0]
	cert, key := certstest.New(t).Issue("server", "127.0.0.1")
	dep.wrap = []string{"env", "ONCEMQ_LISTEN_TLS=" + amqps, "ONCEMQ_TLS_CERT=" + cert, "ONCEMQ_TLS_KEY=" + key}
	m := dep.bootstrap()
	token := must(os.ReadFile(m.data() + "/admin.token"))(t)
	api := adminapi.Client{Addr: m.adminAddr, Token: auth.Password(strings.TrimSpace(string(token)))}
	wantRefusals := func(want int) {
		t.Helper()
		resp := must(api.Open(t.Context(), "GET", "/metrics", nil))(t)
		defer func() { _ = resp.Body.Close() }()
		metrics := string(must(io.ReadAll(resp.Body))(t))
		if line := fmt.Sprintf("refusals_total{reason=\"wrong-port\"} %d\n", want); !strings.Contains(metrics, line) {
			t.Errorf("the metrics lack %s", line)
		}
	}
	const get, stomp = "GET / HTTP/1.1\r\nHost: localhost\r\n", "CONNECT\n\n\x00"
	for _, address := range []string{m.amqp, amqps, m.peer} {
		exchange(t, must(net.Dial("tcp", address))(t), get+"\r\n")
		testkit.Must(t, must(net.Dial("tcp", address))(t).Close())
	}
	testkit.Must(t, must(tls.Dial("tcp", amqps, &tls.Config{InsecureSkipVerify: true}))(t).Close())
	if _, err := tls.Dial("tcp", m.amqp, &tls.Config{NextProtos: []string{"http/1.1"}}); err == nil {
		t.Fatal("the plain port speaks TLS")
	}
	wantRefusals(0)

	for _, address := range []string{amqps, m.web, m.peer, m.adminAddr} {
		exchange(t, must(net.Dial("tcp", address))(t), stomp)
	}
	for _, address := range []string{m.amqp, m.adminAddr} {
		exchange(t, must(net.Dial("tcp", address))(t), get+"Connection: close\r\nSec-WebSocket-Protocol: amqp\r\n\r\n")
	}
	if _, err := tls.Dial("tcp", m.amqp, nil); err == nil {
		t.Fatal("the plain port speaks TLS")
	}
	wantRefusals(7)
}
