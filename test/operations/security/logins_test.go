package security

import (
	"errors"
	"io"
	"log/slog"
	"net"
	"net/http"
	"os"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/testing/testkit"
	"github.com/oncemq/oncemq/test/harness/stompconn"
)

// dial connects the Go client, which tries only once.
func dial(t *testing.T, url string, cfg oncemq.Config) (*oncemq.Client, error) {
	cfg.Logger = slog.New(slog.DiscardHandler)
	cfg.Failover.MaxElapsed = time.Nanosecond
	cfg.Failover.Silence = testkit.Patience
	cfg.Failover.ConnectTimeout = testkit.Patience
	client, err := oncemq.Dial(t.Context(), url, &cfg)
	if err == nil {
		t.Cleanup(func() { _ = client.Close(t.Context()) }) // the context has ended, so this does not wait
	}
	return client, err
}

func wantOpen(c *stompconn.Conn) {
	c.Put("SEND", nil, "destination", "/queue/q", "receipt", "1")
	must(c.Next())
}

func wantClosed(t *testing.T, c *stompconn.Conn) {
	t.Helper()
	if _, err := io.Copy(io.Discard, c); errors.Is(err, os.ErrDeadlineExceeded) {
		t.Error("the connection stays open")
	}
}

func TestRevokedCertificateLosesEveryKindOfConnection(t *testing.T) {
	t.Parallel()
	n := start(t, nil)
	cert, key := n.ca.Issue("stolen", "app")
	stolen := n.tls(cert, key) // it would resume its session if the node allowed that
	spare := must(n.stomp(n.tls(n.ca.Issue("spare", "app"))))
	byCertificate := must(n.stomp(stolen))
	byPassword := must(n.stomp(stolen, "login", "app", "passcode", n.password))
	urls := []string{"amqps://" + n.settings["listen-tls"], "wss://" + n.settings["listen-wss"]}
	for _, url := range urls {
		must(dial(t, url, oncemq.Config{TLS: stolen}))
	}
	api := "https://" + n.settings["admin-tls"] + "/api/v1/"
	browser := http.Client{Transport: &http.Transport{TLSClientConfig: stolen}}
	status := func() string {
		answer := must(browser.Get(api + "status"))
		defer func() { check(answer.Body.Close()) }()
		if answer.TLS.DidResume {
			t.Error("the node has resumed a TLS session")
		}
		return string(must(io.ReadAll(answer.Body)))
	}
	check(must(browser.Get(api + "session/sign-on")).Body.Close()) // this port's session is now the latest
	browser.CloseIdleConnections()
	want(t, status(), "leader")
	download := make(chan error, 1)
	go func() {
		other := http.Client{Transport: &http.Transport{TLSClientConfig: stolen}, Timeout: testkit.Patience}
		answer, err := other.Get(api + "backup?rate=1")
		if err == nil {
			_, err = io.Copy(io.Discard, answer.Body)
		}
		download <- err
	}()
	n.await("both admin connections", func() bool {
		return strings.Count(n.read("audit"), `"tls":true,"protocol":"http"`) == 2
	})

	n.ca.Revoke(cert)
	wantClosed(t, byCertificate)
	wantClosed(t, byPassword)
	if err := <-download; err == nil || os.IsTimeout(err) {
		t.Errorf("the backup was not cut off: %v", err)
	}
	n.await("only the spare is left", func() bool { return strings.Count(n.cli("conn ls"), " app ") == 1 })
	want(t, status(), "is revoked")
	if _, err := browser.Get(api + "status"); err == nil {
		t.Error("the admin API accepts a new connection")
	}
	for _, url := range urls {
		if _, err := dial(t, url, oncemq.Config{TLS: stolen}); err == nil {
			t.Errorf("%s accepts a new connection", url)
		}
	}
	want(t, n.read("audit"), "presented a revoked certificate")
	wantOpen(spare)

	check(os.WriteFile(n.settings["tls-crl"], nil, 0o600))
	n.awaitOutput("check node", "tls-crl cannot be read")
}

func TestExpiredCertificatesAreReported(t *testing.T) {
	t.Parallel()
	n := start(t, nil)
	n.ca.Lifetime = -time.Minute
	expired := n.tls(n.ca.Issue("old", "app"))
	if _, err := dial(t, "amqps://"+n.settings["listen-tls"], oncemq.Config{TLS: expired}); err == nil {
		t.Error("a client with an expired certificate is accepted")
	}
	browser := http.Client{Transport: &http.Transport{TLSClientConfig: expired}}
	if _, err := browser.Get("https://" + n.settings["admin-tls"] + "/api/v1/status"); err == nil {
		t.Error("the admin API accepts an expired certificate")
	}
	n.await("both refusals are logged", func() bool {
		return strings.Count(n.read("audit"), "presented an invalid certificate") == 2
	})

	cert, key := n.ca.Issue("own", "127.0.0.1")
	n.reload(settings{"tls-cert": cert, "tls-key": key})
	n.awaitOutput("check node", "certificate for clients expired")
}

func TestRemovingASubjectClosesItsConnections(t *testing.T) {
	t.Parallel()
	n := start(t, settings{"tls-subjects": file(t, "app=CN=not a name\n")})
	config := n.tls(n.ca.Issue("client"))
	bySubject := must(n.stomp(config))
	byPassword := must(n.stomp(config, "login", "app", "passcode", n.password))
	n.reload(settings{"tls-subjects": file(t, "app=CN=another\n")})
	wantClosed(t, bySubject)
	wantOpen(byPassword)
}

func TestClearPasswordsAreAcceptedOnlyFromListedNetworks(t *testing.T) {
	t.Parallel()
	n := start(t, nil)
	from := func(host string) (*stompconn.Conn, error) {
		dialer := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(host)}}
		return n.stompOn(must(dialer.Dial("tcp", n.settings["listen"])), "login", "app", "passcode", n.password)
	}
	url := "amqp://" + n.settings["listen"]
	plain := oncemq.Config{Credentials: oncemq.Credentials{User: "app", Password: n.password, Plain: true}}
	want(t, failure(dial(t, url, plain)), "AllowCleartext")
	plain.AllowCleartext = true
	want(t, failure(dial(t, url, plain)), "no SASL mechanism")
	n.awaitIn("log", "127.0.0.1 in its setting cleartext-networks")
	want(t, failure(from("127.0.0.6")), "127.0.0.6 in its setting cleartext-networks")

	n.reload(settings{"cleartext-networks": "127.0.0.0/29"})
	must(from("127.0.0.6"))
	must(dial(t, url, plain))
	want(t, failure(from("127.0.0.8")), "cleartext-networks")
	want(t, n.read("log"), "config.insecure")
	want(t, n.read("log"), "passwords without TLS from [127.0.0.0/29]")
	n.awaitWarnings(1)

	n.reload(settings{"cleartext-networks": ""})
	want(t, failure(from("127.0.0.6")), "cleartext-networks")
	n.awaitWarnings(0)
}

func TestAuditFileHasEveryLoginAndReload(t *testing.T) {
	t.Parallel()
	n := start(t, settings{"log-level": "error"})
	const logins = 150 // more than the rate limit allows
	for range logins {
		check(must(n.logIn("app", n.password)).Close())
	}
	n.await("every login in the audit log", func() bool {
		return strings.Count(n.read("audit"), "a client authenticated") == logins
	})
	want(t, n.read("audit"), "an admin API caller authenticated")
	check(syscall.Kill(n.status().PID, syscall.SIGHUP))
	n.awaitIn("audit", "config.reloaded")
}
