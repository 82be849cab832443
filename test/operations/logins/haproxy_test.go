package logins

import (
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/oncemq/oncemq/internal/input"
	"github.com/oncemq/oncemq/internal/localcluster"
	"github.com/oncemq/oncemq/internal/security/certs"
	"github.com/oncemq/oncemq/internal/testing/testkit"
	"github.com/oncemq/oncemq/test/harness/slapd"
)

// proxyHost is the address from which HAProxy connects to the node.
const proxyHost = "127.0.0.77"

// startHAProxy puts HAProxy in front of some addresses, and replaces each by HAProxy's own. options are those of its
// server lines.
func (c *secured) startHAProxy(options string, addresses ...*string) {
	fronts, err := localcluster.FreeAddrs(len(addresses))
	c.must(err)
	text := "global\n maxconn 100\ndefaults\n mode tcp\n timeout connect 1m\n timeout client 5m\n timeout server 5m\n"
	for i, address := range addresses {
		text += fmt.Sprintf("listen port%d\n bind %s\n server mq1 %s source %s check %s\n", i, fronts[i], *address,
			proxyHost, options)
		*address = fronts[i]
	}
	file := filepath.Join(c.TempDir(), "haproxy.cfg")
	c.must(os.WriteFile(file, []byte(text), 0o600))
	proxy := &localcluster.Process{Args: []string{os.Getenv("ONCEMQ_HAPROXY"), "-f", file}, Log: file + ".log"}
	c.must(proxy.Start())
	c.Cleanup(func() { c.must(proxy.Stop(syscall.SIGKILL)) })
	for _, front := range fronts {
		c.await("HAProxy listens", func() bool {
			conn, err := net.Dial("tcp", front)
			return err == nil && conn.Close() == nil
		})
	}
}

// askFrom asks the admin API over TLS, from one of this machine's addresses, who the user admin is.
func (c *secured) askFrom(host, api, password string) string {
	secure, err := certs.Client(c.ca.File, "", "")
	c.must(err)
	dialer := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(host)}}
	transport := http.Transport{TLSClientConfig: secure, DialContext: dialer.DialContext, DisableKeepAlives: true}
	r, err := http.NewRequestWithContext(c.ctx, http.MethodGet, "https://"+api+"/api/v1/session", nil)
	c.must(err)
	r.SetBasicAuth("admin", password)
	response, err := transport.RoundTrip(r)
	if err != nil {
		return "no answer: " + err.Error()
	}
	defer func() { _ = response.Body.Close() }()
	text, err := input.Bytes(response.Body, 1<<20)
	c.must(err)
	return string(text)
}

// awaitLogin waits for the audit file to have a login of a user from a host.
func (c *secured) awaitLogin(user, host string) {
	c.Helper()
	c.await(user+" from "+host, func() bool {
		return slices.ContainsFunc(strings.Split(c.audit(c.nodes[0]), "\n"), func(line string) bool {
			return strings.Contains(line, "audit.login") && strings.Contains(line, `"`+user+`"`) &&
				strings.Contains(line, `"`+host+":")
		})
	})
}

func (c *secured) log() string {
	text, err := os.ReadFile(c.nodes[0].Log)
	c.must(err)
	return string(text)
}

func TestLoginsThroughHAProxy(t *testing.T) {
	if os.Getenv("ONCEMQ_HAPROXY") == "" {
		t.Skip(`run "make test-haproxy"`)
	}
	t.Run("version 1", func(t *testing.T) { logInThroughHAProxy(t, "send-proxy", "stompjs", pythonPackage) })
	t.Run("version 2", func(t *testing.T) {
		logInThroughHAProxy(t, "send-proxy-v2 proxy-v2-options crc32c", realClients...)
	})
}

func logInThroughHAProxy(t *testing.T, options string, names ...string) {
	const elsewhere = "127.0.0.50"
	d := slapd.Start(t)
	direct, err := localcluster.FreeAddrs(1)
	testkit.Must(t, err)
	api := direct[0]
	settings := append(d.Settings(), "ldap-roles=*=client", "sasl-scram=false", "openmq-login=basic", "admin-tls="+api)
	c := start(t, 1, append(settings, "proxy-networks="+proxyHost, "cleartext-networks="+elsewhere)...)
	n := c.nodes[0]
	// The clients of plain and web appear to be elsewhere, so that one that goes round the proxy is refused.
	c.startHAProxy(options+"\n tcp-request connection set-src ipv4("+elsewhere+")", &n.plain, &n.web)
	c.startHAProxy(options, &n.tls, &api)
	for _, name := range names {
		d.Modify(slapd.Person(name))
		c.startClient(t, name, name, slapd.Password).Kill()
		c.awaitLogin("ldap:"+name, elsewhere)
		t.Logf("%s has logged in from %s", name, elsewhere)
	}
	c.connect(plain("anna", slapd.Password)).commitUntil(func() bool { return true })
	c.awaitLogin("ldap:anna", "127.0.0.1")
	c.want(c.stomp("ben", slapd.Password), "CONNECTED")

	for i := 0; !strings.Contains(c.askFrom("127.0.0.5", api, fmt.Sprint("guess", i)), lockedOut); i++ {
		if i == maxGuesses {
			t.Fatal("the guessing host is not locked out")
		}
		c.want(c.askFrom("127.0.0.6", api, localPassword), `"admin"`)
	}
	c.awaitLogin("admin", "127.0.0.6")
	c.want(c.askFrom("127.0.0.6", direct[0], localPassword), `"admin"`)
	if all := c.log() + c.audit(n); strings.Contains(all, proxyHost+":") {
		t.Errorf("the proxy or its health checks are logged:\n%s", all)
	}

	c.want(c.askFrom(proxyHost, direct[0], localPassword), "no answer")
	c.await("the hint at the missing header", func() bool { return strings.Contains(c.log(), "no valid PROXY header") })
	c.reload(settings...)
	c.want(c.askFrom("127.0.0.6", api, localPassword), "no answer")
	c.await("the hint at the setting", func() bool { return strings.Contains(c.log(), "only from the addresses in") })
}
