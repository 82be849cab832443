package logins

import (
	"bufio"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/cookiejar"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/admin"
	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/input"
	"github.com/oncemq/oncemq/internal/localcluster"
	"github.com/oncemq/oncemq/internal/security/certs"
	"github.com/oncemq/oncemq/test/harness/slapd"
)

// stomp returns the command of the node's answer to a CONNECT frame.
func (c *secured) stomp(user, passcode string) string {
	config, err := certs.Client(c.ca.File, "", "")
	c.must(err)
	conn, err := tls.Dial("tcp", c.nodes[0].tls, config)
	c.must(err)
	defer func() { _ = conn.Close() }()
	_, err = fmt.Fprintf(conn, "CONNECT\naccept-version:1.2\nhost:mq\nlogin:%s\npasscode:%s\n\n\x00", user, passcode)
	c.must(err)
	line, err := bufio.NewReader(conn).ReadString('\n')
	c.must(err)
	return line
}

// console logs in as the console does, and returns a function that asks who the session's user is.
func (c *secured) console(user string) func() string {
	jar, err := cookiejar.New(nil)
	c.must(err)
	csrf := ""
	call := func(method, body string) (id adminapi.Identity) {
		r, err := http.NewRequest(method, "http://"+c.nodes[0].admin+"/api/v1/session", strings.NewReader(body))
		c.must(err)
		r.Header = http.Header{"Content-Type": {"application/json"}, admin.CSRFHeader: {csrf}}
		response, err := (&http.Client{Jar: jar}).Do(r)
		c.must(err)
		defer func() { _ = response.Body.Close() }()
		text, err := input.Bytes(response.Body, 1<<20)
		c.must(err)
		c.must(json.Unmarshal(text, &id))
		return id
	}
	csrf = call(http.MethodPost, fmt.Sprintf(`{"user": %q, "password": %q}`, user, slapd.Password)).CSRF
	return func() string { return call(http.MethodGet, "").User }
}

// http returns the first node's answer to a request of the local administrator.
func (c *secured) http(method, path, body string) string {
	r, err := http.NewRequest(method, "http://"+c.nodes[0].admin+path, strings.NewReader(body))
	c.must(err)
	r.Header.Set("Content-Type", "application/json")
	r.SetBasicAuth("admin", localPassword)
	response, err := http.DefaultClient.Do(r)
	c.must(err)
	defer func() { _ = response.Body.Close() }()
	text, err := input.Bytes(response.Body, 1<<20)
	c.must(err)
	return string(text)
}

func (c *secured) metrics() string { return c.http(http.MethodGet, "/metrics", "") }

func TestRoleGoesOnlyToTheGroupThatIsNamed(t *testing.T) {
	t.Parallel()
	d := slapd.Start(t)
	lookalike := strings.NewReplacer(",", `\2C`, "=", `\3D`).Replace("cn=ops," + slapd.Suffix)
	d.Modify("dn: ou=test," + slapd.Suffix + "\nobjectClass: organizationalUnit\n\n" +
		slapd.Group("ops,ou=test", "uid=ben") +
		slapd.Group(lookalike, "uid=ben") + slapd.Group(`Köln\, Süd`, "uid=outsider") + slapd.Person("JSmith") +
		"dn: cn=unix," + slapd.Suffix + "\nobjectClass: posixGroup\ngidNumber: 7\nmemberUid: JSmith\n")
	c := start(t, 1, d.Settings()...)
	n := c.nodes[0]
	const warning = `"ops" in ldap-roles matches 2 groups`
	alarmed := func() bool { return strings.Contains(c.http(http.MethodGet, "/api/v1/status", ""), "matches 2 groups") }
	c.await("the alarm", alarmed)
	c.want(c.run(n, "", "user test ben"), warning)
	c.want(c.run(n, "", "config check"), "write the DN of OPS, apps")

	roles := `ldap-roles=unix=client,CN=Ops, DC=example, DC=org=admin,cn=KÖLN\, SÜD,` + slapd.Suffix + "=client"
	c.reload(append(d.Settings(), roles)...)
	for name, want := range map[string]string{"anna": "ok", "ben": denied, "jsmith": "ok", "outsider": "ok"} {
		c.want(name+": "+c.try(plain(name, slapd.Password)), want)
	}
	c.await("the end of the alarm", func() bool { return !alarmed() })
}

func TestDirectoryAccountsLogIn(t *testing.T) {
	t.Parallel()
	d := slapd.Start(t)
	c := start(t, 1, d.Settings()...)
	n := c.nodes[0]
	for _, x := range [][3]string{
		{"anna", slapd.Password, "ok"},
		{"ANNA", slapd.Password, "ok"},
		{"o(d*d)", slapd.Password, "ok"},
		{"anna", "wrong", denied},
		{"ann*", slapd.Password, denied},
		{"anna)(uid=*", slapd.Password, denied},
		{"outsider", slapd.Password, denied},
		{"admin", slapd.Password, denied},
		{"admin", localPassword, "ok"},
		{"Admin", localPassword, denied},
		{"ldap:admin", slapd.Password, "ok"},
	} {
		c.want(x[0]+": "+c.try(plain(x[0], x[1])), x[2])
	}
	c.want(c.stomp("ben", slapd.Password), "CONNECTED")
	c.want(c.stomp("ben", ""), "ERROR")
	c.want(c.run(n, slapd.Password, "user ls --admin-user anna --admin-user-password-file -"), "ldap:anna", "ldap:admin")
	c.want(c.run(n, slapd.Password, "user ls --admin-user ldap:admin --admin-user-password-file -"),
		"ldap:admin lacks the view")
	c.want(c.run(n, slapd.Password, "user test anna --password-file -"),
		"uid=anna,dc=example", "cn=Apps,"+slapd.Suffix+"; cn=ops,", "password  correct", "roles     admin, client")
	c.want(c.run(n, "", "user test outsider"), "gives none of its groups a role")
	c.want(c.run(n, "", "user add LDAP：ben --no-password"), "belong to external users")
	c.want(c.run(n, "", "token add ldap:anna laptop"), "is external")
	c.want(c.audit(n), `"source":"ldap"`, `"source":"local"`)
	if exported := c.run(n, "", "def export"); !strings.Contains(exported, "admin") || strings.Contains(exported, "ldap") {
		t.Errorf("definitions: %s", exported)
	}

	dead, err := localcluster.FreeAddrs(1)
	c.must(err)
	c.reload(append(d.Settings(), "ldap-user-attribute=sAMAccountName", "ldap-url=ldaps://"+dead[0]+","+d.StartTLS)...)
	for _, name := range []string{`EXAMPLE\Anna`, `example.org\anna`, "anna.upn@corp.test", "anna@example.org"} {
		c.want(c.run(n, slapd.Password, "user test --password-file - "+name), "user      ldap:anna\nroles     admin, client")
	}
	c.want(c.try(plain(`OTHER\anna`, slapd.Password)), denied)
	c.reload(append(d.Settings(), "ldap-roles=*=admn")...)
	c.want(c.run(n, "", "user test outsider"), `there is no role "admn"`)
	for _, mistake := range []string{"ldap-ca=" + c.ca.File, "ldap-base=dc=typo", "ldap-bind-dn=cn=typo"} {
		c.reload(append(d.Settings(), mistake)...)
		c.want(c.try(plain("anna", slapd.Password)), later)
	}
}

func TestDirectoryChangesReachOpenConnectionsAndSessions(t *testing.T) {
	t.Parallel()
	d := slapd.Start(t)
	c := start(t, 1, d.Settings()...)
	anna, ben, session := c.connect(plain("anna", slapd.Password)), c.connect(plain("ben", slapd.Password)),
		c.console("ben")
	c.want(session(), "ldap:ben")
	d.Modify("dn: uid=ben," + slapd.Suffix + "\nchangetype: modify\nadd: userAccountControl\nuserAccountControl: 514\n\n" +
		"dn: cn=ops," + slapd.Suffix + "\nchangetype: modify\ndelete: member\nmember: uid=anna," + slapd.Suffix + "\n")
	c.await("the revocations", func() bool { return anna.losses.Load() > 0 && ben.losses.Load() > 0 && session() == "" })
	c.want(c.try(plain("ben", slapd.Password)), denied)
	c.want(c.run(c.nodes[0], "", "user info ldap:anna --json"), `"roles":["client"]`)
}

func TestDirectoryOutageFailsNoCommit(t *testing.T) {
	t.Parallel()
	d := slapd.Start(t)
	c := start(t, 1, d.Settings()...) // among several nodes, an election could fail a commit
	anna, session := c.connect(plain("anna", slapd.Password)), c.console("anna")
	logged := func(text string) func() bool {
		return func() bool { return strings.Contains(c.audit(c.nodes[0]), text) }
	}
	c.must(d.Stop(syscall.SIGTERM))
	commits := anna.commitUntil(logged("cannot be rechecked"))
	c.want(c.try(plain("ben", slapd.Password)), later)
	c.want(c.try(plain("admin", localPassword)), "ok")
	c.want(session(), "ldap:anna")
	c.want(c.run(c.nodes[0], "", "check node"), "CRITICAL", "the login source ldap fails")
	c.want(c.metrics(), `oncemq_login_source_up{source="ldap"} 0`)
	d.Restart()
	commits += anna.commitUntil(logged("rechecked again"))
	c.want(c.metrics(), `oncemq_login_source_up{source="ldap"} 1`)
	c.want(c.try(plain("ben", slapd.Password)), "ok")
	t.Logf("%d commits, none failed, %d lost connections", commits, anna.losses.Load())
	if anna.losses.Load() > 0 {
		t.Fail()
	}
}

func TestAnotherSpellingOnAnotherNodeHasTheSameSubscription(t *testing.T) {
	t.Parallel()
	c := start(t, 3, slapd.Start(t).Settings()...)
	cfg := plain("anna", slapd.Password)
	cfg.ClientID = "app"
	anna := c.connect(cfg)
	news := &oncemq.ReceiverOptions{Subscription: &oncemq.Subscription{Name: "all", Durable: true}}
	c.want(c.run(c.nodes[0], "", "topic create news"), "news")
	_, err := anna.NewReceiver(c.ctx, "news", news)
	c.must(err)

	c.want(c.run(c.nodes[1], "", "msg send news kept"), "")
	c.must(anna.Close(c.ctx))
	c.must(c.nodes[0].Stop(syscall.SIGKILL))
	cfg.Credentials.User = "Anna"
	in, err := c.connect(cfg).NewReceiver(c.ctx, "news", news)
	c.must(err)
	_, err = in.Receive(c.ctx)
	c.must(err)
}

func TestNewClusterOffersPlainAndReloadsItsLoginSettings(t *testing.T) {
	t.Parallel()
	c := start(t, 1)
	old, err := certs.Outbound(c.ca.File)
	c.must(err)
	old.MaxVersion = tls.VersionTLS12
	speaksTLS12 := func() bool {
		conn, err := tls.Dial("tcp", c.nodes[0].tls, old)
		return err == nil && conn.Close() == nil
	}
	c.want(c.try(plain("admin", localPassword)), "ok")
	if speaksTLS12() {
		t.Error("TLS 1.2 is on by default")
	}
	subjects := filepath.Join(t.TempDir(), "subjects")
	c.must(os.WriteFile(subjects, []byte("# certificates\r\nadmin = cn=not a name\r\n"), 0o600))
	var certified oncemq.Config
	certified.CertFile, certified.KeyFile = c.ca.Issue("client")
	c.reload("sasl-plain=false", "tls-min-version=1.2", "tls-client-ca="+c.ca.File, "tls-subjects="+subjects)
	c.want(c.try(plain("admin", localPassword)), "offers no SASL mechanism")
	c.want(c.try(certified), "ok")
	if !speaksTLS12() {
		t.Error("TLS 1.2 is refused")
	}
	old.CipherSuites = []uint16{tls.TLS_ECDHE_ECDSA_WITH_AES_128_CBC_SHA}
	if speaksTLS12() {
		t.Error("a CBC cipher is accepted")
	}
}
