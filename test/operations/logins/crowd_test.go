package logins

import (
	"fmt"
	"io"
	"log"
	"log/slog"
	"os"
	"os/exec"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/testing/testkit"
	"github.com/oncemq/oncemq/internal/transport/faultproxy"
	"github.com/oncemq/oncemq/test/harness/clients"
	"github.com/oncemq/oncemq/test/harness/slapd"
)

// delayVariable makes the test binary a proxy to the address in it.
const delayVariable = "ONCEMQ_DELAY_TO"

func TestMain(m *testing.M) {
	target := os.Getenv(delayVariable)
	if target == "" {
		m.Run()
		return
	}
	proxy, err := delay(target)
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println("listening", proxy.Addr)
	_, _ = io.Copy(io.Discard, os.Stdin) // it returns when the parent is gone
}

// delay starts a proxy with a round trip of 20 ms.
func delay(url string) (*faultproxy.Proxy, error) {
	proxy := &faultproxy.Proxy{Addr: "127.0.0.1:0", Target: strings.TrimPrefix(url, "ldaps://")}
	proxy.SetBoth(faultproxy.Conditions{Delay: 10 * time.Millisecond})
	return proxy, proxy.Listen()
}

// settingsVia returns the settings for the directory behind a proxy, with groups as in Active Directory.
func settingsVia(s *slapd.Server, proxy string) []string {
	return append(s.Settings(), "ldap-url=ldaps://"+proxy, "ldap-group-filter=memberOf", "login-recheck=1m")
}

func TestLoginsShareConnectionsAndLookUps(t *testing.T) {
	t.Parallel()
	d := slapd.Start(t)
	proxy, err := delay(d.LDAPS)
	testkit.Must(t, err)
	t.Cleanup(proxy.Close)
	c := start(t, 1, settingsVia(d, proxy.Addr)...)
	together(testkit.ByForm(20, 100), func(int) { c.want(c.try(plain("anna", slapd.Password)), "ok") })
	c.want(c.try(plain("ben", slapd.Password)), "ok")
	// One searches, one binds for the users, and one may bind for the node's check at the same time.
	if n := proxy.Accepted(); n > 3 {
		t.Errorf("%d connections to the directory", n)
	}
	proxy.Refuse(true)
	c.want(c.try(plain("ben", slapd.Password)), "ok")
	c.want(c.try(plain("ben", "wrong")), later)
}

// BenchmarkDirectoryFailover kills the leader, which has all clients, and measures until the last is back. The
// other nodes have not looked up any account yet.
func BenchmarkDirectoryFailover(b *testing.B) {
	b.Run("TCP", func(b *testing.B) { failOver(b, "amqp", func(n *member) string { return n.plain }) })
	b.Run("TLS", func(b *testing.B) { failOver(b, "amqps", func(n *member) string { return n.tls }) })
}

func failOver(b *testing.B, scheme string, address func(*member) string) {
	const crowd, accounts, groups, goal = 5000, 50, 60, 10 * time.Second
	d := slapd.Start(b)
	var entries strings.Builder
	for i := range accounts {
		entries.WriteString(slapd.Person(fmt.Sprint("app", i)))
		for g := range groups {
			entries.WriteString(slapd.Group(fmt.Sprintf("g%d-%d", i, g), fmt.Sprint("uid=app", i)))
		}
	}
	d.Modify(entries.String())
	// In this process, the proxy would wait behind thousands of handshakes.
	proxy := exec.Command(os.Args[0])
	proxy.Env = append(proxy.Environ(), delayVariable+"="+d.LDAPS)
	settings := settingsVia(d, clients.StartCommand(b, proxy).Expect("listening"))
	c := start(b, 3, append(settings, "ldap-roles=*=client", "sasl-plain=true")...)
	c.await("a leader", func() bool {
		c.nodes = append(c.nodes[1:], c.nodes[0])
		return strings.Contains(c.http("GET", "/api/v1/status", ""), `"leader",`)
	})
	var elsewhere atomic.Int64
	const dialers = 25
	together(dialers, func(int) {
		for i := range crowd / dialers {
			if b.Failed() || elsewhere.Load() > 0 {
				return
			}
			if err := c.join(fmt.Sprint("app", i%accounts), scheme, address, &elsewhere); err != nil {
				b.Error(err)
			}
		}
	})
	if b.Failed() || elsewhere.Load() > 0 {
		b.Fatalf("%d clients are not on the leader; the machine may be too busy", elsewhere.Load())
	}
	load, _ := os.ReadFile("/proc/loadavg") // it is only shown
	b.ResetTimer()
	c.must(c.nodes[0].Stop(syscall.SIGKILL))
	c.await("all clients are back", func() bool { return elsewhere.Load() == crowd })
	b.StopTimer()
	b.Logf("%d clients back in %.1f s; load average before: %.4s", crowd, b.Elapsed().Seconds(), load)
	if b.Elapsed() > goal {
		b.Errorf("the goal is %v", goal)
	}
}

// join connects a client until the test ends. elsewhere counts it while it is on another node than the first.
func (c *secured) join(user, scheme string, address func(*member) string, elsewhere *atomic.Int64) error {
	cfg := plain(user, slapd.Password)
	cfg.AllowCleartext = scheme == "amqp"
	if scheme == "amqps" {
		cfg.CAFile = c.ca.File
	}
	cfg.Logger = slog.New(slog.DiscardHandler)
	cfg.OnEvent = func(e oncemq.Event) {
		now, connected := e.(oncemq.Connected)
		if connected && now.Addr != address(c.nodes[0]) {
			elsewhere.Add(1)
		}
		if was, ok := e.(oncemq.Disconnected); ok && was.Addr != address(c.nodes[0]) {
			elsewhere.Add(-1)
		}
	}
	client, err := oncemq.Dial(c.ctx, scheme+"://"+c.addresses(address), &cfg)
	if err == nil {
		c.Cleanup(func() { _ = client.Close(c.Context()) }) // the context has ended, so this does not wait
	}
	return err
}
