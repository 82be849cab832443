package logins

import (
	"fmt"
	"strings"
	"syscall"
	"testing"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/testkit"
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
