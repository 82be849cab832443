package logins

import (
	"fmt"
	"log/slog"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/testing/testkit"
	"github.com/oncemq/oncemq/test/harness/clients"
)

const firstPassword, secondPassword, thirdPassword = "the first password", "the second password", "the third password"

// wantLogins checks that exactly these of the three passwords log in, with SCRAM and with PLAIN.
func (c *secured) wantLogins(user string, working ...string) {
	c.Helper()
	for _, password := range []string{firstPassword, secondPassword, thirdPassword} {
		for _, isPlain := range []bool{false, true} {
			cfg := plain(user, password)
			cfg.Credentials.Plain = isPlain
			if got := c.try(cfg); (got == "ok") != strings.Contains(fmt.Sprint(working), password) {
				c.Errorf("%s, with PLAIN %v: %s", password, isPlain, got)
			}
		}
	}
}

func TestOldPasswordLogsInOnlyWhileItIsRetained(t *testing.T) {
	t.Parallel()
	c := start(t, 1)
	passwd := func(password, flags string) string {
		return c.run(c.nodes[0], password, "user passwd shop --password-file - "+flags)
	}
	c.want(c.run(c.nodes[0], firstPassword, "user add shop --role client --password-file -"), "created")
	c.connect(plain("shop", firstPassword))
	for range 2 { // a repeat changes nothing
		c.want(passwd(secondPassword, "--retain-current"), "works until")
		c.wantLogins("shop", firstPassword, secondPassword)
	}
	c.want(c.run(c.nodes[0], "", "conn ls --where old_password=yes"), "shop")
	c.want(passwd(thirdPassword, "--retain-current"), "has two already")
	c.want(c.run(c.nodes[0], "", "user passwd shop --discard-old"),
		"have logged in with an old password", "only the newest")
	c.wantLogins("shop", secondPassword)
	c.want(passwd(secondPassword, "--retain-current"), "new password")
	c.wantLogins("shop", secondPassword)

	c.want(passwd(firstPassword, "--retain-current"), "works until")
	c.want(passwd(thirdPassword, ""), "new password")
	c.wantLogins("shop", thirdPassword)
}

// shift is a set of programs that log in with one password. Each sends the lines that it is given.
type shift struct {
	programs map[string]*clients.Program
	goClient *oncemq.Client
	lines    int
}

func (c *secured) startShift(t *testing.T, password string) *shift {
	s := &shift{programs: map[string]*clients.Program{}, lines: 1}
	for _, name := range []string{pythonPackage, npmPackage, clients.NewestActiveMQ} {
		s.programs[name] = c.startClient(t, name, "shop", password)
	}
	var err error
	s.goClient, err = c.dial(oncemq.Config{Credentials: oncemq.Credentials{User: "shop", Password: password}})
	c.must(err)
	c.must(s.goClient.Send(c.ctx, "go", oncemq.NewText("1")))
	return s
}

// workThroughRestarts restarts each node while every program has lines to send, and then ends the programs.
func (c *secured) workThroughRestarts(s *shift, beforeTheEnd func()) {
	for _, n := range c.nodes {
		for range 200 {
			s.lines++
			for _, p := range s.programs {
				p.Send(fmt.Sprint(s.lines))
			}
		}
		c.must(n.Stop(syscall.SIGTERM))
		for range 200 {
			c.must(s.goClient.Send(c.ctx, "go", oncemq.NewText("order")))
		}
		c.must(n.Start())
		c.want(c.run(n, "", "check cluster --wait 2m"), "OK")
		for _, p := range s.programs {
			p.Expect(fmt.Sprint("echo ", s.lines))
		}
	}
	beforeTheEnd()
	for name, p := range s.programs {
		if echoes := strings.Count(p.Wait(), "echo "); echoes != s.lines {
			c.Errorf("%s has confirmed %d of %d messages", name, echoes, s.lines)
		}
	}
	c.must(s.goClient.Close(c.ctx))
}

func TestPasswordChangesThroughRollingRestartsWithoutAFailedLogin(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	c := start(t, 3, "sasl-plain=true")
	run := func(stdin, args string) string { return c.run(c.nodes[0], stdin, args) }
	wantOld := func(n int) func() {
		return func() {
			if old := run("", "conn ls --where old_password=true -o name"); strings.Count(old, "\n") < n || n == 0 && old != "" {
				t.Errorf("want at least %d connections with the old password, or else none:\n%s", n, old)
			}
		}
	}
	c.want(run(firstPassword, "user add shop --role client --password-file -"), "created")
	before := c.startShift(t, firstPassword)
	c.want(run(secondPassword, "user passwd shop --retain-current --password-file -"), "works until")
	c.workThroughRestarts(before, wantOld(4))
	after := c.startShift(t, secondPassword)
	c.want(run("", "user passwd shop --discard-old"), "only the newest")
	c.workThroughRestarts(after, wantOld(0))

	sent := before.lines + after.lines
	for _, queue := range []string{"go", "python", "node"} {
		if stored := strings.TrimSpace(run("", "msg count "+queue)); !strings.HasSuffix(stored, fmt.Sprint(sent)) {
			t.Errorf("%s has sent %d messages, and the count is %s", queue, sent, stored)
		}
	}
	for _, n := range c.nodes {
		if strings.Contains(c.audit(n), "not authenticated") {
			t.Error("a login has failed")
		}
	}
	c.wantLogins("shop", secondPassword)
	t.Logf("Go, Python (AMQP), Node.js (STOMP) and ActiveMQ's client have each sent %d messages through six restarts",
		sent)
}

func TestPasswordThatEndsClosesOnlyItsConnections(t *testing.T) {
	t.Parallel()
	c := start(t, 3)
	passwd := func(password, flags string) string {
		if password != "" {
			flags += " --password-file -"
		}
		return c.run(c.nodes[0], password, "user passwd shop "+flags)
	}
	// connect logs in at a node that does not get the commands.
	connect := func(password string) *atomic.Bool {
		lost, cfg := new(atomic.Bool), plain("shop", password)
		cfg.CAFile, cfg.Logger = c.ca.File, slog.New(slog.DiscardHandler)
		cfg.Failover.Silence, cfg.Failover.ConnectTimeout = testkit.Patience, testkit.Patience
		cfg.OnEvent = func(e oncemq.Event) {
			if _, is := e.(oncemq.Disconnected); is {
				lost.Store(true)
			}
		}
		client, err := oncemq.Dial(c.ctx, "amqps://"+c.nodes[1].tls, &cfg)
		c.must(err)
		t.Cleanup(func() { _ = client.Close(c.ctx) }) // it has lost its login
		return lost
	}
	c.want(c.run(c.nodes[0], firstPassword, "user add shop --role client --password-file -"), "created")
	c.run(c.nodes[0], "", "token add shop laptop")
	first := connect(firstPassword)
	c.want(passwd(secondPassword, "--retain-current"), "works until")
	second := connect(secondPassword)
	c.want(passwd(secondPassword, "--retain-current"), "works until")
	if first.Load() {
		t.Error("a retained password has lost its connection")
	}
	c.want(passwd("", "--discard-old"), "only the newest", "stay valid", "laptop")
	c.await("the end of the old password's connection", first.Load)

	// The end of a third connection shows that the node has looked at the second since its password was set again.
	c.want(passwd(secondPassword, ""), "new password")
	c.want(passwd(thirdPassword, "--retain-current"), "works until")
	third := connect(thirdPassword)
	c.want(passwd(secondPassword, ""), "are closed", "laptop")
	c.await("the end of the replaced password's connection", third.Load)
	if second.Load() {
		t.Error("a password that never ended has lost its connection")
	}
}
