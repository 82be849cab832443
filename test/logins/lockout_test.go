package logins

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/oncemq/oncemq/internal/testkit"
)

// failures returns the number of wrong passwords that the directory has counted for an account.
func (s *Slapd) failures(name string) int {
	out, err := exec.Command("ldapsearch", "-x", "-LLL", "-H", s.StartTLS, "-b", "uid="+name+","+suffix, "+").Output()
	testkit.Must(s.tb, err)
	return strings.Count(string(out), "pwdFailureTime:")
}

func (s *Slapd) setPassword(name, password string) {
	s.Modify("dn: uid=" + name + "," + suffix + "\nchangetype: modify\nreplace: userPassword\nuserPassword: " + password)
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
	d := StartSlapd(t)
	c := start(t, 1, d.Settings()...)
	for range 3 {
		together(20, func(int) { c.want(c.try(plain("ben", "another")), denied) })
		c.reload(d.Settings()...)
	}
	if n := d.failures("ben"); n != 1 {
		t.Errorf("the directory has counted %d failures", n)
	}
	c.want(c.run(c.nodes[0], "another", "user test ben --password-file -"), "refused the password")
	if n := d.failures("ben"); n != 2 {
		t.Errorf("user test has not asked the directory, which has counted %d failures", n)
	}
	c.want(c.try(plain("ben", Password)), "ok")

	d.setPassword("ben", "another")
	c.want(c.try(plain("ben", "another")), "ok")
	c.await("the end of the cached login", func() bool { return strings.Contains(c.try(plain("ben", Password)), denied) })
}

func TestNodeDoesNotLockItsSearchAccount(t *testing.T) {
	t.Parallel()
	d := StartSlapd(t)
	settings := append(d.Settings(), "ldap-bind-dn=uid=outsider,"+suffix)
	d.setPassword("outsider", "rotated")
	c := start(t, 1, settings...)
	together(20, func(i int) { c.want(c.try(plain(fmt.Sprint("app", i), Password)), later) })
	c.awaitAudit("cannot be rechecked")
	c.want(c.run(c.nodes[0], "", "check node"), "CRITICAL", "has refused ldap-bind-dn")
	if n := d.failures("outsider"); n != 1 {
		t.Errorf("the directory has counted %d failures", n)
	}
	c.must(os.WriteFile(filepath.Join(d.dir, "password"), []byte("rotated"), 0o600))
	c.reload(settings...)
	c.want(c.try(plain("ben", Password)), "ok")
	c.awaitAudit("rechecked again")

	// The node notices the next change although its open connection still works.
	d.setPassword("outsider", "rotated again")
	c.await("the alarm", func() bool { return strings.Contains(c.metrics(), `source_up{source="ldap"} 0`) })
	c.want(c.try(plain("anna", Password)), "ok")
}
