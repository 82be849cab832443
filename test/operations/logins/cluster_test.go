package logins

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/localcluster"
	"github.com/oncemq/oncemq/internal/testing/certstest"
	"github.com/oncemq/oncemq/internal/testing/testkit"
	"github.com/oncemq/oncemq/test/harness/cluster"
)

const localPassword = "only for the local admin"

// secured is a cluster that requires logins, with the local user admin.
type secured struct {
	testing.TB
	ctx   context.Context
	ca    *certstest.CA
	nodes []*member
}

type member struct {
	localcluster.Process
	config, base, tls, admin string
	// plain and web are its listeners without TLS, for TCP and WebSocket.
	plain, web string
}

func start(t testing.TB, nodes int, settings ...string) *secured {
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
	t.Cleanup(cancel)
	c, dir := &secured{TB: t, ctx: ctx, ca: certstest.New(t)}, t.TempDir()
	cluster.WatchHost(t, dir)
	cert, key := c.ca.Issue("server", "127.0.0.1")
	addrs, err := localcluster.FreeAddrs(5 * nodes)
	c.must(err)
	var peers []string
	for i := range nodes {
		peers = append(peers, fmt.Sprintf("%d=%s", i+1, addrs[i]))
	}
	for i := range nodes {
		data := filepath.Join(dir, fmt.Sprint("mq", i+1))
		n := &member{config: data + ".yaml", tls: addrs[nodes+i], admin: addrs[2*nodes+i]}
		n.base = fmt.Sprintf("node: %d\ndata: %s\npeers: %s\nlisten-tls: %s\nadmin: %s\ntls-cert: %s\n"+
			"tls-key: %s\ndisk-reserve: 16MiB\naudit-log: %[2]s.audit\n", i+1, data, strings.Join(peers, ","), n.tls, n.admin,
			cert, key)
		n.plain = addrs[3*nodes+i]
		n.web = addrs[4*nodes+i]
		n.base += fmt.Sprintf("listen: %s\nlisten-ws: %s\n", n.plain, n.web)
		n.Args, n.Log = []string{cluster.Binary(t), "serve", "-c", n.config}, data+".log"
		c.write(n, settings)
		c.must(n.Start())
		t.Cleanup(func() {
			c.must(n.Stop(syscall.SIGKILL))
			if log := c.audit(n); strings.Contains(log, "pass word") || strings.Contains(log, "eyJ") || t.Failed() {
				t.Errorf("the test has failed, or this log has a secret:\n%s", log[max(0, len(log)-6000):])
			}
		})
		c.nodes = append(c.nodes, n)
	}
	for _, n := range c.nodes {
		c.want(c.run(n, "", "check ready --wait 2m"), "")
	}
	c.want(c.run(c.nodes[0], localPassword, "user add admin --role admin --password-file -"), "created")
	return c
}

func (c *secured) must(err error) { c.Helper(); testkit.Must(c, err) }

func (c *secured) want(got string, parts ...string) {
	c.Helper()
	for _, part := range parts {
		if !strings.Contains(got, part) {
			c.Errorf("want %q in: %s", part, got)
		}
	}
}

// write writes a node's settings. A later NAME=VALUE replaces an earlier one.
func (c *secured) write(n *member, settings []string) {
	values, text := map[string]string{}, n.base
	for _, s := range settings {
		name, value, _ := strings.Cut(s, "=")
		values[name] = value
	}
	for name, value := range values {
		text += fmt.Sprintf("%s: %q\n", name, value)
	}
	c.must(os.WriteFile(n.config, []byte(text), 0o600))
}

func (c *secured) reload(settings ...string) {
	c.Helper()
	c.write(c.nodes[0], settings)
	c.want(c.run(c.nodes[0], "", "config reload"), "needs a restart: nothing")
}

// run returns all output of a command.
func (c *secured) run(n *member, stdin, args string) string {
	out, complaints, _ := cluster.Run(c.TB, stdin, append(strings.Fields(args), "-c", n.config)...)
	return out + complaints
}

func (c *secured) audit(n *member) string {
	text, _ := os.ReadFile(strings.TrimSuffix(n.Log, "log") + "audit") // it may not exist yet
	return string(text)
}

func (c *secured) await(what string, cond func() bool) {
	c.Helper()
	testkit.Await(c.TB, what, cond)
}

func (c *secured) awaitAudit(text string) {
	c.Helper()
	c.await(text, func() bool { return strings.Contains(c.audit(c.nodes[0]), text) })
}

func plain(user, password string) oncemq.Config {
	return oncemq.Config{Credentials: oncemq.Credentials{User: user, Password: password, Plain: true}}
}

// try returns "ok", or the error of a client's first attempt to log in.
func (c *secured) try(cfg oncemq.Config) string {
	cfg.Failover.MaxElapsed = time.Nanosecond
	client, err := c.dial(cfg)
	if err != nil {
		return err.Error()
	}
	c.must(client.Close(c.ctx))
	return "ok"
}

// The refusals in the result of try.
const denied, later = "SASL code 1", "did not answer the login"

// addresses returns one address of each node, with commas.
func (c *secured) addresses(of func(*member) string) string {
	var all []string
	for _, n := range c.nodes {
		all = append(all, of(n))
	}
	return strings.Join(all, ",")
}

func (c *secured) dial(cfg oncemq.Config) (*oncemq.Client, error) {
	cfg.CAFile, cfg.Logger = c.ca.File, slog.New(slog.DiscardHandler)
	cfg.Failover.Silence, cfg.Failover.ConnectTimeout = testkit.Patience, testkit.Patience
	return oncemq.Dial(c.ctx, "amqps://"+c.addresses(func(n *member) string { return n.tls }), &cfg)
}

// app is a client whose transactions do not survive the loss of its connection.
type app struct {
	*oncemq.Session
	c      *secured
	losses atomic.Int64
}

func (c *secured) connect(cfg oncemq.Config) *app {
	c.Helper()
	a, err := c.open(cfg)
	c.must(err)
	return a
}

// open is connect for a login that may fail.
func (c *secured) open(cfg oncemq.Config) (*app, error) {
	a := &app{c: c}
	cfg.OnEvent = func(e oncemq.Event) {
		if _, lost := e.(oncemq.Disconnected); lost {
			a.losses.Add(1)
		}
	}
	client, err := c.dial(cfg)
	if err != nil {
		return nil, err
	}
	c.Cleanup(func() { _ = client.Close(c.Context()) }) // the context has ended, so this does not wait
	a.Session, err = client.OpenSession(c.ctx, &oncemq.SessionOptions{OnFailover: oncemq.Rollback})
	return a, err
}

// commitUntil commits one transaction after the other, at least one, and returns their number. Each must succeed.
func (a *app) commitUntil(done func() bool) (commits int) {
	a.c.Helper()
	out, err := a.Sender(a.c.ctx, "orders")
	a.c.must(err)
	for tick := time.Tick(10 * time.Millisecond); commits == 0 || !done(); commits++ {
		tx, err := a.Begin(a.c.ctx)
		a.c.must(err)
		a.c.must(tx.Send(a.c.ctx, out, oncemq.NewText("order")))
		<-tick
		a.c.must(tx.Commit(a.c.ctx))
	}
	return commits
}
