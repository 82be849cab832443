package logins

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os/exec"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/security/auth"
	"github.com/oncemq/oncemq/internal/testing/testkit"
	"github.com/oncemq/oncemq/test/harness/clients"
	"github.com/oncemq/oncemq/test/harness/cluster"
	"github.com/oncemq/oncemq/test/harness/jms"
	"github.com/oncemq/oncemq/test/harness/slapd"
	"github.com/oncemq/oncemq/test/harness/stomp"
)

// The names of OncemQ's own clients in realClients.
const jmsLayer, pythonPackage, npmPackage = "layer", "python", "node"

// From 6.3 on, only the jars of Open MQ's resource adapter can send a password.
const openMQ = "imqra-6.5.0"

var (
	realClients = []string{
		jmsLayer, pythonPackage, "proton", "rhea", "stompjs", clients.Qpid, clients.NewestArtemis, clients.NewestHornetQ,
		clients.NewestActiveMQ, openMQ, npmPackage,
	}
	// clearPasswords makes all of them send their password itself.
	clearPasswords = []string{"sasl-plain=true", "sasl-scram=false", "openmq-login=basic"}
)

// startClient starts a program that prints "echo 1" once it has logged in. After the input "2" and a failover, it
// prints "echo 2".
func (c *secured) startClient(t *testing.T, name string, login ...string) *clients.Program {
	const python, modules = "../../../.cache/proton/bin/python", "../../../.cache/rhea/node_modules"
	cluster.NeedSetup(t, python)
	cluster.NeedSetup(t, modules)
	nodes := c.addresses(func(n *member) string { return n.plain })
	var cmd *exec.Cmd
	switch name {
	case jmsLayer:
		cmd = exec.Command("java", "-XX:TieredStopAtLevel=1", "-cp", jms.Classpath(t), "oncemq.Logins", nodes)
	case pythonPackage:
		cmd = exec.Command(python, "-B", "echo.py", nodes)
	case npmPackage:
		cmd = stomp.Node(t, "../../clients/javascript/echo.js", nodes)
	case "proton":
		cmd = exec.Command(python, "-B", "../../harness/proton/reconnect.py", nodes)
	case "rhea":
		cmd = exec.Command("node", "../../harness/rhea/reconnect.js", nodes)
	case "stompjs":
		cmd = stomp.Node(t, "../../clients/stomp/reconnect.js", c.addresses(func(n *member) string { return n.web }))
	default:
		cmd = clients.Command(t, name, "Reconnect", c.nodes[0].plain) // it learns of the others
	}
	cmd.Args = append(cmd.Args, login...)
	cmd.Env = append(cmd.Environ(), "PYTHONPATH=../../../python", "NODE_PATH="+modules)
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	p := clients.StartCommand(t, cmd)
	p.Ask("1", "echo 1")
	return p
}

func TestEveryClientComesBackAfterADirectoryOutage(t *testing.T) {
	t.Parallel()
	d := slapd.Start(t)
	c := start(t, 3, slices.Concat(d.Settings(), clearPasswords, []string{"ldap-roles=*=client"})...)
	names := testkit.ByForm([]string{pythonPackage, "stompjs"}, realClients)
	programs := map[string]*clients.Program{}
	for _, name := range names {
		d.Modify(slapd.Person(name))
		programs[name] = c.startClient(t, name, name, slapd.Password)
	}
	goClient := c.connect(plain("anna", slapd.Password))

	c.must(d.Stop(syscall.SIGKILL))
	c.must(c.nodes[0].Stop(syscall.SIGKILL))
	began := time.Now()
	for _, p := range programs {
		p.Send("2")
	}
	for _, name := range append([]string{"anna"}, names...) {
		c.await(name+" is told to try later", func() bool {
			return strings.Contains(c.audit(c.nodes[1])+c.audit(c.nodes[2]), `"ldap:`+name+`"`)
		})
	}
	if testkit.Long() {
		cluster.Hold(45*time.Second - time.Since(began)) // longer than the time-outs of logins and calls
	}
	d.Restart()
	outage := time.Since(began)
	goClient.commitUntil(func() bool { return true })
	for _, name := range names {
		programs[name].Expect("echo 2")
		t.Logf("%s is back at most %.0f s after the directory", name, (time.Since(began) - outage).Seconds())
	}
	t.Logf("these and Go are back after an outage of %.0f s", outage.Seconds())
}

// tokenOfSize returns a token whose size in bytes is that, or one less.
func (p *provider) tokenOfSize(size int) string {
	bare := len(p.token(time.Hour, object{"padding": ""}))
	for padding := (size-bare)*3/4 + 3; ; padding-- {
		if token := p.token(time.Hour, object{"padding": strings.Repeat("x", padding)}); len(token) <= size {
			return token
		}
	}
}

func TestEveryProtocolTakesTheLargestToken(t *testing.T) {
	t.Parallel()
	p := startProvider(t)
	c := start(t, 1, append(p.settings(), clearPasswords...)...)
	largest := p.tokenOfSize(auth.MaxToken)
	c.want(c.try(fixed(largest)), "ok")
	c.want(c.stomp("any", largest), "CONNECTED")
	c.want(c.run(c.nodes[0], largest, "user ls --admin-token-file -"), "oidc:shop")
	c.want(c.run(c.nodes[0], largest, "user ls --admin-user any --admin-user-password-file -"), "oidc:shop")
	c.want(c.try(fixed(p.tokenOfSize(auth.MaxToken+2))), denied)
	c.awaitAudit("the limit is 32768")
	names := []string{pythonPackage}
	if testkit.Long() {
		// Open MQ's client sends only the first 57 bytes of a password.
		names = slices.DeleteFunc(slices.Clone(realClients), func(name string) bool { return name == openMQ })
	}
	for _, name := range names {
		c.startClient(t, name, "any", largest).Kill()
	}
}

func TestTokenSourcesKeepTheirConnectionsAndOutlastAFailure(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	const life = 40 * time.Second // half of it is the time that a client has to renew a token
	p := startProvider(t)
	var failing atomic.Bool
	source := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if failing.Load() {
			w.WriteHeader(http.StatusBadGateway)
			return
		}
		_, _ = fmt.Fprintln(w, p.token(life, object{"sub": "source" + r.URL.Path})) // the client reports a failure
	}))
	t.Cleanup(source.Close)
	c := start(t, 1, append(p.settings(), "sasl-plain=true")...)
	var programs []*clients.Program
	for _, name := range []string{jmsLayer, pythonPackage, npmPackage} {
		programs = append(programs, c.startClient(t, name, source.URL+"/"+name))
	}
	count := func(text string) int { return strings.Count(c.audit(c.nodes[0]), text) }
	const ended = "the access token has expired"
	c.connect(plain("any", p.token(life+time.Second, nil))) // it expires after their first tokens
	c.awaitAudit("token is expired")
	if n := count(ended); n != 1 {
		t.Fatalf("%d connections have ended; want only the one without a token source", n)
	}

	failing.Store(true)
	c.await("the end of their connections", func() bool { return count(ended) == 1+len(programs) })
	for _, program := range programs {
		program.Send("2")
	}
	c.await("logins with the expired tokens", func() bool { return count("unavailable: oidc: token is expired") >= 6 })
	failing.Store(false)
	for _, program := range programs {
		program.Expect("echo 2")
	}
}
