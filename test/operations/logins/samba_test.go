package logins

import (
	"encoding/base64"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/oncemq/oncemq/internal/testing/testkit"
)

// These describe the domain of samba.sh. All of its accounts begin with the same password.
const (
	domainRoot     = "DC=example,DC=test"
	domainUsers    = "CN=Users," + domainRoot
	domainPassword = "First pass word 1"
)

// askDomain runs one of OpenLDAP's tools as the domain's administrator.
func askDomain(tool, stdin string, args ...string) (string, error) {
	cmd := exec.Command(tool, "-x", "-H", "ldaps://127.0.0.1", "-D", "Administrator@example.test", "-w", domainPassword)
	cmd.Args = append(cmd.Args, args...)
	cmd.Env = append(cmd.Environ(), "LDAPTLS_CACERT="+os.Getenv("ONCEMQ_SAMBA"))
	cmd.Stdin = strings.NewReader(stdin)
	out, err := cmd.CombinedOutput()
	return string(out), err
}

func changeDomain(t *testing.T, ldif string) {
	if out, err := askDomain("ldapadd", ldif); err != nil {
		t.Fatalf("ldapadd: %v\n%s", err, out)
	}
}

// unicodePwd returns the LDIF line for an ASCII password, which is quoted and in UTF-16.
func unicodePwd(password string) string {
	var wide []byte
	for _, b := range []byte(`"` + password + `"`) {
		wide = append(wide, b, 0)
	}
	return "unicodePwd:: " + base64.StdEncoding.EncodeToString(wide)
}

func replacement(dn, line string) string {
	attribute, _, _ := strings.Cut(line, ":")
	return fmt.Sprintf("dn: %s\nchangetype: modify\nreplace: %s\n%s\n\n", dn, attribute, line)
}

// fillDomain creates the accounts, and returns a node's settings. anna is in the security group mq-admins, and ben in a
// mailing list of the same name. Both are in team, which is in apps. Three wrong passwords lock an account.
func fillDomain(t *testing.T) []string {
	testkit.Await(t, "Samba answers", func() bool {
		_, err := askDomain("ldapsearch", "", "-s", "base", "-b", domainRoot)
		return err == nil
	})
	ldif := replacement(domainRoot, "lockoutThreshold: 3")
	for _, name := range []string{"oncemq", "anna", "ben", "busy", "guest1"} {
		ldif += fmt.Sprintf("dn: CN=%s,%s\nobjectClass: user\nsAMAccountName: %[1]s\nuserAccountControl: 512\n%[3]s\n\n",
			name, domainUsers, unicodePwd(domainPassword))
	}
	changeDomain(t, ldif+fmt.Sprintf(`dn: CN=team,%[1]s
objectClass: group
member: CN=anna,%[1]s
member: CN=ben,%[1]s

dn: CN=apps,%[1]s
objectClass: group
member: CN=team,%[1]s

dn: CN=mq-admins,%[1]s
objectClass: group
member: CN=anna,%[1]s

dn: CN=MQ-Admins,%[2]s
objectClass: group
groupType: 8
member: CN=ben,%[1]s
`, domainUsers, domainRoot))
	file := filepath.Join(t.TempDir(), "password")
	testkit.Must(t, os.WriteFile(file, []byte(domainPassword), 0o600))
	return []string{
		"ldap-url=ldaps://127.0.0.1", "ldap-ca=" + os.Getenv("ONCEMQ_SAMBA"), "ldap-base=" + domainRoot,
		"ldap-bind-dn=oncemq@example.test", "ldap-password-file=" + file, "ldap-user-attribute=sAMAccountName",
		"ldap-roles=mq-admins=admin,CN=apps," + domainUsers + "=client", "login-recheck=1s",
	}
}

func TestSambaDomainController(t *testing.T) {
	if os.Getenv("ONCEMQ_SAMBA") == "" {
		t.Skip(`run "make test-samba"`)
	}
	settings := fillDomain(t)
	c := start(t, 1, settings...)
	test := func(name string) string {
		return c.run(c.nodes[0], domainPassword, "user test --password-file - "+name)
	}
	for _, url := range []string{"ldap://127.0.0.1", "ldaps://127.0.0.1:3269", "ldaps://127.0.0.1"} {
		c.reload(append(settings, "ldap-url="+url)...)
		for _, name := range []string{"ANNA", `CORP\anna`, `example.test\anna`, "anna@example.test"} {
			c.want(test(name), "user      ldap:anna\nroles     admin, client")
		}
		c.want(test(`OTHER\anna`), `in the domain "CORP"`)
		c.want(test("ben"), "roles     client")
	}
	c.want(c.run(c.nodes[0], "", "check node"), "no alarm")

	c.checkManyGroups(t, settings)
	c.checkExpiry(t, settings)

	const ben, next = "CN=ben," + domainUsers, "Second pass word 2"
	for range 3 {
		together(20, func(int) { c.want(c.try(plain("ben", next)), denied) })
	}
	count, err := askDomain("ldapsearch", "", "-b", ben, "badPwdCount")
	c.must(err)
	c.want(count, "badPwdCount: 1\n")
	changeDomain(t, replacement(ben, unicodePwd(next)))
	open := c.connect(plain("ben", next))

	changeDomain(t, replacement(ben, "userAccountControl: 514"))
	c.await("the end of the disabled account's connection", func() bool { return open.losses.Load() > 0 })
}

// checkManyGroups puts an account into more groups than Windows returns in one answer.
func (c *secured) checkManyGroups(t *testing.T, settings []string) {
	const groups = 1600
	var ldif strings.Builder
	for i := range groups {
		fmt.Fprintf(&ldif, "dn: CN=project%d,%s\nobjectClass: group\ngroupType: 8\nmember: CN=busy,%[2]s\n\n", i, domainUsers)
	}
	changeDomain(t, ldif.String())
	// The ranges have the form that the unit test of package directory assumes.
	for asked, answered := range map[string]string{"0-1499": "0-1499", "1500-*": "1500-*", "1500-2999": "1500-*"} {
		out, err := askDomain("ldapsearch", "", "-LLL", "-b", "CN=busy,"+domainUsers, "(cn=*)", "memberOf;range="+asked)
		c.must(err)
		c.want(out, "memberOf;range="+answered+": CN=project")
	}
	c.reload(append(settings, "ldap-roles=*=client")...)
	report := c.run(c.nodes[0], "", "user test busy")
	if n := strings.Count(report, "CN=project"); n != groups {
		t.Errorf("%d of %d groups were found: %.1000s", n, groups, report)
	}
}

// checkExpiry lets an account expire, first while the node can read that, and then while it cannot.
func (c *secured) checkExpiry(t *testing.T, settings []string) {
	const guest, inCatalog = "CN=guest1," + domainUsers, "isMemberOfPartialAttributeSet"
	schema := map[string]bool{"userAccountControl": true, "sAMAccountType": true, "accountExpires": false}
	for attribute, want := range schema {
		out, err := askDomain("ldapsearch", "", "-b", "CN=Schema,CN=Configuration,"+domainRoot,
			"(lDAPDisplayName="+attribute+")", inCatalog)
		if err != nil || strings.Contains(out, inCatalog+": TRUE") != want {
			t.Errorf("want %s in the global catalog: %v; got %v, %s", attribute, want, err, out)
		}
	}
	c.reload(append(settings, "ldap-url=ldaps://127.0.0.1:3269", "ldap-roles=*=client")...)
	open := c.connect(plain("guest1", domainPassword))
	changeDomain(t, replacement(guest, "accountExpires: 130000000000000000"))
	c.await("the end of the expired account's connection", func() bool { return open.losses.Load() > 0 })

	// Unlike that of Windows, Samba's global catalog shows every attribute, so an access rule hides this one.
	const accountExpires = "bf967915-0de6-11d0-a285-00aa003049e2"
	config := filepath.Join(filepath.Dir(os.Getenv("ONCEMQ_SAMBA")), "etc", "smb.conf")
	hide := exec.Command("samba-tool", "dsacl", "set", "-s", config, "--objectdn", guest,
		"--sddl", "(OD;;RP;"+accountExpires+";;AU)")
	c.must(hide.Run())
	c.want(c.run(c.nodes[0], domainPassword, "user test guest1 --password-file -"), "data 701")
	changeDomain(t, replacement(guest, "accountExpires: 0"))
	open = c.connect(plain("guest1", domainPassword))
	c.want(c.run(c.nodes[0], "", "user test guest1"), "replicate accountExpires")
	c.want(c.run(c.nodes[0], "", "check node"), "replicate accountExpires")
	if open.losses.Load() > 0 {
		t.Error("an account that has not expired has lost its connection")
	}
	changeDomain(t, replacement(guest, "accountExpires: 130000000000000000"))
	c.await("the end of the connection whose expiry is hidden", func() bool { return open.losses.Load() > 0 })
	c.reload(settings...)
}
