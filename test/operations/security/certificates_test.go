package security

import (
	"crypto/tls"
	"net/http"
	"os"
	"strings"
	"syscall"
	"testing"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/admin/adminapi"
)

// refusing returns the TLS listeners that refuse a client which has the right password.
func (n *node) refusing(config *tls.Config) string {
	var names []string
	client := oncemq.Config{TLS: config, Credentials: oncemq.Credentials{User: "app", Password: n.password}}
	for _, l := range []struct{ scheme, name string }{{"amqps://", "listen-tls"}, {"wss://", "listen-wss"}} {
		if c, err := dial(n.t, l.scheme+n.settings[l.name], client); err != nil {
			names = append(names, l.name)
		} else {
			check(c.Close(n.t.Context()))
		}
	}
	browser := http.Client{Transport: &http.Transport{TLSClientConfig: config, DisableKeepAlives: true}}
	if answer, err := browser.Get("https://" + n.settings["admin-tls"] + "/livez"); err != nil {
		names = append(names, "admin-tls")
	} else {
		check(answer.Body.Close())
	}
	return strings.Join(names, ",")
}

func TestListenerCanRequireAClientCertificate(t *testing.T) {
	t.Parallel()
	n := start(t, nil)
	certified := n.tls(n.ca.Issue("client", "app"))
	with := must(n.stomp(certified))
	without := must(n.logIn("app", n.password))
	for _, listener := range []string{"admin-tls", "listen-wss", "listen-tls"} {
		wantOpen(without)
		n.reload(settings{"tls-require-client-cert": listener})
		if got := n.refusing(n.tls("", "")); got != listener {
			t.Errorf("%q refuse a client without a certificate, want %s", got, listener)
		}
		if got := n.refusing(certified); got != "" {
			t.Errorf("%s refuse a client with a certificate", got)
		}
	}
	wantClosed(t, without)
	wantOpen(with)
	n.await("the refusals are logged", func() bool {
		return strings.Count(n.read("audit"), "presented no certificate") >= 3
	})
}

func TestRevocationSurvivesARestartWithAnOlderList(t *testing.T) {
	t.Parallel()
	n := start(t, nil)
	older := must(os.ReadFile(n.settings["tls-crl"]))
	cert, key := n.ca.Issue("stolen", "app")
	open := must(n.stomp(n.tls(cert, key)))
	n.ca.Revoke(cert)
	wantClosed(t, open)
	check(n.Stop(syscall.SIGKILL))
	check(os.WriteFile(n.settings["tls-crl"], older, 0o600))
	n.serve()
	want(t, n.refusing(n.tls(cert, key)), "listen-tls,listen-wss,admin-tls")
	must(n.stomp(n.tls(n.ca.Issue("spare", "app"))))
	n.awaitOutput("check node", "is older than")
}

func TestConnectionsShowTheirTLSAndTheirLogin(t *testing.T) {
	t.Parallel()
	n := start(t, nil)
	must(n.stomp(n.tls(n.ca.Issue("client", "app"))))
	must(n.logIn("app", n.password))
	credentials := oncemq.Credentials{User: "app", Password: n.password}
	must(dial(t, "amqp://"+n.settings["listen"], oncemq.Config{Credentials: credentials}))
	var list struct{ Connections []adminapi.Connection }
	check(n.api("app", n.password).Call(t.Context(), "GET", adminapi.Path("connections")+"?sort=login", nil, &list))
	got := ""
	for _, c := range list.Connections {
		got += c.Login + "/" + c.TLS + "/" + c.Certificate + ";"
	}
	want(t, got, "certificate/1.3/CN=not a name;password/1.3/;scram/none/;")
}
