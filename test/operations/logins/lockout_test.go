package logins

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/oncemq/oncemq/internal/testing/testkit"
	"github.com/oncemq/oncemq/test/harness/slapd"
)

// failures returns the number of wrong passwords that the directory has counted for an account.
func failures(t *testing.T, s *slapd.Server, name string) int {
	out, err := exec.Command("ldapsearch", "-x", "-LLL", "-H", s.StartTLS, "-b", "uid="+name+","+slapd.Suffix,
		"+").Output()
	testkit.Must(t, err)
	return strings.Count(string(out), "pwdFailureTime:")
}

func setPassword(s *slapd.Server, name, password string) {
	s.Modify("dn: uid=" + name + "," + slapd.Suffix + "\nchangetype: modify\nreplace: userPassword\nuserPassword: " +
		password)
}

func together(n int, work func(i int)) {
	var all sync.WaitGroup
	for i := range n {
		all.Go(func() { work(i) })
	}
	all.Wait()
}

func TestOldPasswordReachesTheDirectoryOnce(t *testing.T) {
	t.Parallel()
	d := slapd.Start(t)
	c := start(t, 1, d.Settings()...)
	for range 3 {
		together(20, func(int) { c.want(c.try(plain("ben", "another")), denied) })
		c.reload(d.Settings()...)
	}
	if n := failures(t, d, "ben"); n != 1 {
		t.Errorf("the directory has counted %d failures", n)
	}
	c.want(c.run(c.nodes[0], "another", "user test ben --password-file -"), "refused the password")
	if n := failures(t, d, "ben"); n != 2 {
		t.Errorf("user test has not asked the directory, which has counted %d failures", n)
	}
	c.want(c.try(plain("ben", slapd.Password)), "ok")

	setPassword(d, "ben", "another")
	c.want(c.try(plain("ben", "another")), "ok")
	c.await("the end of the cached login", func() bool {
		return strings.Contains(c.try(plain("ben", slapd.Password)), denied)
	})
}

func TestNodeDoesNotLockItsSearchAccount(t *testing.T) {
	t.Parallel()
	d := slapd.Start(t)
	settings := append(d.Settings(), "ldap-bind-dn=uid=outsider,"+slapd.Suffix)
	setPassword(d, "outsider", "rotated")
	c := start(t, 1, settings...)
	together(20, func(i int) { c.want(c.try(plain(fmt.Sprint("app", i), slapd.Password)), later) })
	c.awaitAudit("cannot be rechecked")
	c.want(c.run(c.nodes[0], "", "check node"), "CRITICAL", "has refused ldap-bind-dn")
	if n := failures(t, d, "outsider"); n != 1 {
		t.Errorf("the directory has counted %d failures", n)
	}
	c.must(os.WriteFile(filepath.Join(d.Dir, "password"), []byte("rotated"), 0o600))
	c.reload(settings...)
	c.want(c.try(plain("ben", slapd.Password)), "ok")
	c.awaitAudit("rechecked again")

	// The node notices the next change although its open connection still works.
	setPassword(d, "outsider", "rotated again")
	c.await("the alarm", func() bool { return strings.Contains(c.metrics(), `source_up{source="ldap"} 0`) })
	c.want(c.try(plain("anna", slapd.Password)), "ok")
}

// A wait may be over before the next attempt on a slow machine, so tests go on guessing while the waits grow.
const lockedOut, maxGuesses = "too many failed logins", 10

func TestClientsAndTheAdminAPIShareOneLockout(t *testing.T) {
	t.Parallel()
	d := slapd.Start(t)
	c := start(t, 1, append(d.Settings(), "ldap-user-attribute=sAMAccountName")...)
	console := func(user string) string {
		return c.http("POST", "/api/v1/session", fmt.Sprintf(`{"user": %q, "password": "the old one"}`, user))
	}
	for user, password := range map[string]string{"admin": localPassword, "anna": slapd.Password} {
		for range 6 {
			c.want(console(user), "wrong user name or password")
			c.want(c.try(plain(user, "the old one")), denied)
		}
		c.want(c.try(plain(user, password)), "ok")
	}
	// The console only repeats a password, so it has to wait only if the client's guesses count for it too.
	for user, spelling := range map[string]string{"admin": "admin", "anna": `EXAMPLE\Anna`} {
		for i := 0; !strings.Contains(console(user), lockedOut); i++ {
			if i == maxGuesses {
				t.Fatalf("%s is not locked out", user)
			}
			c.try(plain(spelling, fmt.Sprint("guess", i)))
		}
	}
	c.awaitAudit(lockedOut)
}

func TestForgottenSCRAMClientDoesNotKeepTheNewPasswordOut(t *testing.T) {
	t.Parallel()
	c := start(t, 1)
	c.run(c.nodes[0], "the new password\n", "user passwd admin --password-file -")
	scram := func(password string) string {
		cfg := plain("admin", password)
		cfg.Credentials.Plain = false
		return c.try(cfg)
	}
	for range 6 {
		c.want(scram(localPassword), denied)
	}
	c.want(scram("the new password"), "ok")
	c.awaitAudit("previous password")
}
