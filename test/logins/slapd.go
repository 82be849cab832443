// Package logins tests external users against a real OpenLDAP and, in the long form, a real Keycloak and a Samba
// domain controller. It also runs OpenLDAP for other tests.
package logins

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/oncemq/oncemq/internal/cli/localcluster"
	"github.com/oncemq/oncemq/internal/security/certs/certstest"
	"github.com/oncemq/oncemq/internal/testkit"
	"github.com/oncemq/oncemq/test/cluster"
)

// Password is that of every account in the directory.
const Password = "pass word, = %&"

const (
	suffix = "dc=example,dc=org"
	rootDN = "cn=root," + suffix
	// The schema adds Active Directory's attributes. With bind_anon_dn an empty password binds, as it does there.
	slapdConfig = `include /etc/ldap/schema/core.schema
include /etc/ldap/schema/cosine.schema
include /etc/ldap/schema/inetorgperson.schema
include /etc/ldap/schema/nis.schema
attributetype (1.2.840.113556.1.4.221 NAME 'sAMAccountName' SUP name)
attributetype (1.2.840.113556.1.4.656 NAME 'userPrincipalName' SUP name)
attributetype (1.2.840.113556.1.4.8 NAME 'userAccountControl' SUP name)
objectclass (1.2.840.113556.1.5.9 NAME 'user' AUXILIARY MAY (sAMAccountName $ userPrincipalName $ userAccountControl))
modulepath /usr/lib/ldap
moduleload back_mdb
moduleload memberof
moduleload ppolicy
allow bind_anon_dn
TLSCertificateFile %s
TLSCertificateKeyFile %s
database mdb
suffix ` + suffix + `
rootdn ` + rootDN + `
rootpw "%s"
directory %s
dbnosync
maxsize 100000000
index objectClass,uid,cn,member,uniqueMember,memberUid eq
overlay memberof
overlay ppolicy
ppolicy_default cn=policy,` + suffix + `
`
)

// Slapd is a directory. The accounts anna, ben, admin and "o(d*d)" are in the group team, which is in apps and has
// apps as a member too. anna is also in ops. outsider is in no group. Five wrong passwords lock an account.
type Slapd struct {
	localcluster.Process
	CA *certstest.CA
	// StartTLS and LDAPS are its URLs.
	StartTLS, LDAPS string

	tb  testing.TB
	dir string
}

// StartSlapd starts the directory, and stops it when the test ends.
func StartSlapd(tb testing.TB) *Slapd {
	tb.Helper()
	cluster.NeedSetup(tb, "/usr/sbin/slapd")
	addrs, err := localcluster.FreeAddrs(2)
	testkit.Must(tb, err)
	s := &Slapd{CA: certstest.New(tb), StartTLS: "ldap://" + addrs[0], LDAPS: "ldaps://" + addrs[1], tb: tb}
	cert, key := s.CA.Issue("slapd", "127.0.0.1")
	s.dir = tb.TempDir()
	config := filepath.Join(s.dir, "slapd.conf")
	testkit.Must(tb, os.WriteFile(config, fmt.Appendf(nil, slapdConfig, cert, key, Password, s.dir), 0o600))
	testkit.Must(tb, os.WriteFile(filepath.Join(s.dir, "password"), []byte(Password+"\n"), 0o600))
	s.Args = []string{"/usr/sbin/slapd", "-d", "0", "-f", config, "-h", s.StartTLS + " " + s.LDAPS}
	s.Log = filepath.Join(s.dir, "log")
	s.Restart()
	tb.Cleanup(func() { testkit.Must(tb, s.Stop(syscall.SIGKILL)) })
	entries := "dn: " + suffix + "\nobjectClass: domain\ndc: example\n\n" +
		"dn: cn=policy," + suffix + "\nobjectClass: device\nobjectClass: pwdPolicy\npwdAttribute: userPassword\n" +
		"pwdLockout: TRUE\npwdMaxFailure: 5\n\n"
	for _, name := range []string{"anna", "ben", "admin", "o(d*d)", "outsider"} {
		entries += person(name)
	}
	s.Modify(entries + group("team", "uid=anna", "uid=ben", "uid=admin", "uid=o(d*d)", "cn=Apps") +
		group("Apps", "cn=team") + group("ops", "uid=anna", "cn=root") + "dn: ou=abroad," + suffix +
		"\nobjectClass: referral\nobjectClass: extensibleObject\nou: abroad\nref: " + s.StartTLS + "/dc=abroad\n")
	return s
}

// person returns the LDIF of an account.
func person(name string) string {
	return fmt.Sprintf("dn: uid=%[1]s,%s\nobjectClass: inetOrgPerson\nobjectClass: user\nuid: %[1]s\ncn: %[1]s\n"+
		"sn: %[1]s\nsAMAccountName: %[1]s\nuserPrincipalName: %[1]s.upn@corp.test\nuserPassword: %[3]s\n\n",
		name, suffix, Password)
}

// group returns the LDIF of a group. Its name may be followed by its unit, and its members lack the suffix.
func group(name string, members ...string) string {
	return fmt.Sprintf("dn: cn=%[1]s,%[2]s\nobjectClass: groupOfNames\nmember: %[3]s,%[2]s\n\n", name, suffix,
		strings.Join(members, ","+suffix+"\nmember: "))
}

// Restart starts the stopped directory, and waits until it listens.
func (s *Slapd) Restart() {
	s.tb.Helper()
	testkit.Must(s.tb, s.Start())
	cluster.Eventually(s.tb, cluster.WaitTimeout, "slapd listens", func() bool {
		conn, err := net.Dial("tcp", strings.TrimPrefix(s.LDAPS, "ldaps://"))
		return err == nil && conn.Close() == nil
	})
}

// Modify applies LDIF, in which an entry without a changetype is added.
func (s *Slapd) Modify(ldif string) {
	s.tb.Helper()
	cmd := exec.Command("ldapadd", "-x", "-M", "-H", s.StartTLS, "-D", rootDN, "-w", Password)
	cmd.Stdin = strings.NewReader(ldif)
	if out, err := cmd.CombinedOutput(); err != nil {
		s.tb.Fatalf("ldapadd: %v\n%s", err, out)
	}
}

// Settings returns a node's settings as NAME=VALUE. They give apps the role client, and ops the role admin.
func (s *Slapd) Settings() []string {
	return []string{
		"ldap-url=" + s.LDAPS, "ldap-ca=" + s.CA.File, "ldap-base=" + suffix, "ldap-bind-dn=" + rootDN,
		"ldap-password-file=" + filepath.Join(s.dir, "password"), "ldap-roles=apps=client,OPS=admin", "login-recheck=1s",
	}
}
