package security

import (
	"crypto/rand"
	"crypto/tls"
	"fmt"
	"maps"
	"net"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/localcluster"
	"github.com/oncemq/oncemq/internal/protocol/stomp"
	"github.com/oncemq/oncemq/internal/security/auth"
	"github.com/oncemq/oncemq/internal/security/certs"
	"github.com/oncemq/oncemq/internal/testing/certstest"
	"github.com/oncemq/oncemq/internal/testing/testkit"
	"github.com/oncemq/oncemq/test/harness/cluster"
	"github.com/oncemq/oncemq/test/harness/stompconn"
)

func must[T any](v T, err error) T {
	check(err)
	return v
}

func check(err error) {
	if err != nil {
		panic(err)
	}
}

type settings map[string]string

// node is a single node that requires logins. Everything that it writes is under out.
type node struct {
	localcluster.Process
	t           *testing.T
	ca          *certstest.CA
	settings    settings
	config, out string
	// password is that of the user app, which has the role admin.
	password string
	// printed collects the output of all commands.
	printed string
}

func start(t *testing.T, more settings) *node {
	n := &node{t: t, ca: certstest.New(t), out: t.TempDir(), config: file(t, ""), password: rand.Text()}
	cluster.WatchHost(t, n.out)
	cert, key := n.ca.Issue("server", "127.0.0.1")
	n.settings = settings{
		"data": filepath.Join(n.out, "data"), "audit-log": filepath.Join(n.out, "audit"), "disk-reserve": "16MiB",
		"log-segment": "1MiB", "tls-cert": cert, "tls-key": key, "tls-client-ca": n.ca.File, "tls-crl": n.ca.Revoke(),
	}
	listeners := []string{"listen", "listen-tls", "listen-wss", "admin", "admin-tls"}
	for i, addr := range must(localcluster.FreeAddrs(len(listeners))) {
		n.settings[listeners[i]] = addr
	}
	n.configure(more)
	n.Args = []string{cluster.Binary(t), "serve", "-c", n.config}
	n.Log = filepath.Join(n.out, "log")
	t.Cleanup(func() {
		check(n.Stop(syscall.SIGKILL))
		if log := n.read("log"); t.Failed() {
			t.Log(log[max(0, len(log)-3000):])
		}
	})
	n.serve()
	n.cli("user add app --role admin --password-file", file(t, n.password))
	return n
}

func (n *node) serve() {
	check(n.Start())
	n.cli("check ready --wait 2m")
}

func (n *node) configure(changes settings) {
	maps.Copy(n.settings, changes)
	var text []byte
	for name, value := range n.settings {
		text = fmt.Appendf(text, "%s: %q\n", name, value)
	}
	check(os.WriteFile(n.config, text, 0o600))
}

func (n *node) reload(changes settings) {
	n.configure(changes)
	want(n.t, n.cli("config reload"), "needs a restart: nothing")
}

// run returns all output of a command. The words of line are separated by spaces; more are taken as they are.
func run(t *testing.T, line string, more ...string) (string, error) {
	out, complaints, err := cluster.Run(t, "", append(strings.Fields(line), more...)...)
	if err != nil {
		err = fmt.Errorf("oncemq %s: %w: %s", line, err, out+complaints)
	}
	return out + complaints, err
}

// try runs a command against the node.
func (n *node) try(line string, more ...string) (string, error) {
	out, err := run(n.t, line, append(more, "-c", n.config)...)
	n.printed += out
	return out, err
}

func (n *node) cli(line string, more ...string) string {
	n.t.Helper()
	out, err := n.try(line, more...)
	if err != nil {
		n.t.Fatal(err)
	}
	return out
}

func (n *node) read(name string) string { return string(must(os.ReadFile(filepath.Join(n.out, name)))) }

// await polls slowly, because most conditions start a command.
func (n *node) await(what string, cond func() bool) {
	n.t.Helper()
	tick := time.Tick(100 * time.Millisecond)
	testkit.Await(n.t, what, func() bool {
		if cond() {
			return true
		}
		<-tick
		return false
	})
}

// awaitOutput repeats a command until it prints text.
func (n *node) awaitOutput(line, text string) {
	n.t.Helper()
	n.await(line+" prints "+text, func() bool {
		out, _ := n.try(line) // a check fails in order to report
		return strings.Contains(out, text)
	})
}

func (n *node) awaitIn(name, text string) {
	n.t.Helper()
	n.await(name+" has "+text, func() bool { return strings.Contains(n.read(name), text) })
}

// awaitWarnings waits until the status, which the console shows, has that many warnings.
func (n *node) awaitWarnings(count int) {
	n.t.Helper()
	n.await(fmt.Sprint(count, " warnings"), func() bool { return len(n.status().Warnings) == count })
}

func (n *node) status() (status adminapi.Status) {
	check(n.api("app", n.password).Call(n.t.Context(), "GET", adminapi.Path("status"), nil, &status))
	return status
}

// api returns a client for a user and its password, or for a token if user is empty.
func (n *node) api(user, secret string) adminapi.Client {
	return adminapi.Client{Addr: n.settings["admin"], User: user, Token: auth.Password(secret)}
}

func (n *node) tls(cert, key string) *tls.Config {
	config := must(certs.Client(n.ca.File, cert, key))
	config.ClientSessionCache = tls.NewLRUClientSessionCache(1)
	return config
}

func (n *node) stompOn(socket net.Conn, headers ...string) (*stompconn.Conn, error) {
	n.t.Cleanup(func() { _ = socket.Close() })
	return stompconn.Open(socket, headers...)
}

func (n *node) stomp(config *tls.Config, headers ...string) (*stompconn.Conn, error) {
	return n.stompOn(must(tls.Dial("tcp", n.settings["listen-tls"], config)), headers...)
}

func (n *node) logIn(user, password string) (*stompconn.Conn, error) {
	return n.stomp(n.tls("", ""), "login", user, "passcode", password)
}

// next returns the next message of a queue.
func (n *node) next(queue string) *stomp.Frame {
	c := must(n.logIn("app", n.password))
	c.Put("SUBSCRIBE", nil, "id", "1", "destination", "/queue/"+queue)
	return must(c.Next())
}

func file(t *testing.T, text string) string {
	name := filepath.Join(t.TempDir(), "file")
	check(os.WriteFile(name, []byte(text), 0o600))
	return name
}

// failure returns the text of a call's error.
func failure[T any](_ T, err error) string { return fmt.Sprint(err) }

func want(t *testing.T, got, part string) {
	t.Helper()
	if !strings.Contains(got, part) {
		t.Errorf("want %q in: %s", part, got)
	}
}
