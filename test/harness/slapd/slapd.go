// Package slapd runs a real OpenLDAP server with a few users and groups.
package slapd

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/oncemq/oncemq/internal/localcluster"
	"github.com/oncemq/oncemq/internal/testing/certstest"
	"github.com/oncemq/oncemq/internal/testing/testkit"
	"github.com/oncemq/oncemq/test/harness/cluster"
)

// Password is that of every account in the directory.
const Password = "pass word, = %&"

const (
	// Suffix ends the name of every entry.
	Suffix = "dc=example,dc=org"
	rootDN = "cn=root," + Suffix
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
Suffix ` + Suffix + `
rootdn ` + rootDN + `
rootpw "%s"
directory %s
dbnosync
maxsize 100000000
index objectClass,uid,cn,member,uniqueMember,memberUid eq
overlay memberof
overlay ppolicy
ppolicy_default cn=policy,` + Suffix + `
`
)

// Server is a directory. The accounts anna, ben, admin and "o(d*d)" are in the group team, which is in apps and has
// apps as a member too. anna is also in ops. outsider is in no group. Five wrong passwords lock an account.
type Server struct {
	localcluster.Process
	CA *certstest.CA
	// StartTLS and LDAPS are its URLs.
	StartTLS, LDAPS string
	// Dir has its files. The file "password" is the one that [Server.Settings] names.
	Dir string

	tb testing.TB
}

// Start starts the directory, and stops it when the test ends. directives are further lines for its database in
// slapd.conf.
func Start(tb testing.TB, directives ...string) *Server {
	tb.Helper()
	cluster.NeedSetup(tb, "/usr/sbin/slapd")
	addrs, err := localcluster.FreeAddrs(2)
	testkit.Must(tb, err)
	s := &Server{CA: certstest.New(tb), StartTLS: "ldap://" + addrs[0], LDAPS: "ldaps://" + addrs[1], tb: tb}
	cert, key := s.CA.Issue("slapd", "127.0.0.1")
	s.Dir = tb.TempDir()
	config := filepath.Join(s.Dir, "slapd.conf")
	text := fmt.Sprintf(slapdConfig, cert, key, Password, s.Dir) + strings.Join(directives, "\n") + "\n"
	testkit.Must(tb, os.WriteFile(config, []byte(text), 0o600))
	testkit.Must(tb, os.WriteFile(filepath.Join(s.Dir, "password"), []byte(Password+"\n"), 0o600))
	s.Args = []string{"/usr/sbin/slapd", "-d", "0", "-f", config, "-h", s.StartTLS + " " + s.LDAPS}
	s.Log = filepath.Join(s.Dir, "log")
	s.Restart()
	tb.Cleanup(func() { testkit.Must(tb, s.Stop(syscall.SIGKILL)) })
	entries := "dn: " + Suffix + "\nobjectClass: domain\ndc: example\n\n" +
		"dn: cn=policy," + Suffix + "\nobjectClass: device\nobjectClass: pwdPolicy\npwdAttribute: userPassword\n" +
		"pwdLockout: TRUE\npwdMaxFailure: 5\n\n"
	for _, name := range []string{"anna", "ben", "admin", "o(d*d)", "outsider"} {
		entries += Person(name)
	}
	s.Modify(entries + Group("team", "uid=anna", "uid=ben", "uid=admin", "uid=o(d*d)", "cn=Apps") +
		Group("Apps", "cn=team") + Group("ops", "uid=anna", "cn=root") + "dn: ou=abroad," + Suffix +
		"\nobjectClass: referral\nobjectClass: extensibleObject\nou: abroad\nref: " + s.StartTLS + "/dc=abroad\n")
	return s
}

// Person returns the LDIF of an account.
func Person(name string) string {
	return fmt.Sprintf("dn: uid=%[1]s,%s\nobjectClass: inetOrgPerson\nobjectClass: user\nuid: %[1]s\ncn: %[1]s\n"+
		"sn: %[1]s\nsAMAccountName: %[1]s\nuserPrincipalName: %[1]s.upn@corp.test\nuserPassword: %[3]s\n\n",
		name, Suffix, Password)
}

// Group returns the LDIF of a group. Its name may be followed by its unit, and its members lack the suffix.
func Group(name string, members ...string) string {
	return fmt.Sprintf("dn: cn=%[1]s,%[2]s\nobjectClass: groupOfNames\nmember: %[3]s,%[2]s\n\n", name, Suffix,
		strings.Join(members, ","+Suffix+"\nmember: "))
}

// Restart starts the stopped directory, and waits until it listens.
func (s *Server) Restart() {
	s.tb.Helper()
	testkit.Must(s.tb, s.Start())
	testkit.Await(s.tb, "slapd listens", func() bool {
		conn, err := net.Dial("tcp", strings.TrimPrefix(s.LDAPS, "ldaps://"))
		return err == nil && conn.Close() == nil
	})
}

// Modify applies LDIF, in which an entry without a changetype is added.
func (s *Server) Modify(ldif string) {
	s.tb.Helper()
	cmd := exec.Command("ldapadd", "-x", "-M", "-H", s.StartTLS, "-D", rootDN, "-w", Password)
	cmd.Stdin = strings.NewReader(ldif)
	if out, err := cmd.CombinedOutput(); err != nil {
		s.tb.Fatalf("ldapadd: %v\n%s", err, out)
	}
}

// Settings returns a node's settings as NAME=VALUE. They give apps the role client, and ops the role admin.
func (s *Server) Settings() []string {
	return []string{
		"ldap-url=" + s.LDAPS, "ldap-ca=" + s.CA.File, "ldap-base=" + Suffix, "ldap-bind-dn=" + rootDN,
		"ldap-password-file=" + filepath.Join(s.Dir, "password"), "ldap-roles=apps=client,OPS=admin", "login-recheck=1s",
	}
}
