package deployment

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"go.yaml.in/yaml/v3"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/cli/localcluster"
	"github.com/oncemq/oncemq/internal/testkit"
	"github.com/oncemq/oncemq/test/harness/cluster"
	"github.com/oncemq/oncemq/test/harness/oldversions"
)

var composeNodes = []string{"mq1", "mq2", "mq3"}

// compose runs the services of a Compose file as plain processes. Volumes become directories, and every address in
// the file becomes a free port on loopback.
type compose struct {
	*deployment
	binary   string
	services map[string]struct {
		Command     []string
		Environment map[string]string
	}
	// local has the replacements of each node's addresses and paths, and clients has its published TLS port.
	local   map[string]*strings.Replacer
	clients map[string]string
}

func newCompose(t *testing.T) *compose {
	c := &compose{deployment: newDeployment(t), local: map[string]*strings.Replacer{}, clients: map[string]string{}}
	shared := []string{"/secrets", c.secret(""), "${BOOTSTRAP:-}", "mq1", "${FOUNDER:-}", "mq1"}
	for i, name := range composeNodes {
		shared = append(shared, name+":5673", c.addMachine(i+1).peer)
	}
	for i, name := range composeNodes {
		m, adminTLS := c.machines[i+1], must(localcluster.FreeAddrs(1))(t)[0]
		c.clients[name] = strings.Replace(m.amqp, "127.0.0.1", "localhost", 1)
		c.local[name] = strings.NewReplacer(slices.Concat(shared, []string{
			"0.0.0.0:5671", m.amqp, "0.0.0.0:5673", m.peer, "0.0.0.0:8162", adminTLS,
			fmt.Sprintf("localhost:%d5671", i+1), c.clients[name],
		})...)
	}
	return c
}

func (c *compose) secret(name string) string { return filepath.Join(c.dir, "secrets", name) }

// use selects the Compose file of a source tree, and the binary that its image would have.
func (c *compose) use(tree, binary string) {
	var file struct{ Services yaml.Node }
	text := must(os.ReadFile(filepath.Join(tree, "packaging", "compose.yaml")))(c.t)
	c.binary, c.services = binary, nil
	if err := yaml.Unmarshal(text, &file); err != nil {
		c.t.Fatal(err)
	}
	if err := file.Services.Decode(&c.services); err != nil {
		c.t.Fatal(err)
	}
}

// command returns a command that runs in the container of a node.
func (c *compose) command(name string, args ...string) *exec.Cmd {
	m, cmd := c.machine(name), exec.Command(c.binary, args...)
	cmd.Env = []string{"ONCEMQ_DATA=" + m.data(), "ONCEMQ_ADMIN=" + m.adminAddr, "ONCEMQ_LISTEN=127.0.0.1:0"}
	for key, value := range c.services[name].Environment {
		cmd.Env = append(cmd.Env, key+"="+c.local[name].Replace(value))
	}
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	return cmd
}

func (c *compose) machine(name string) *machine {
	return c.machines[slices.Index(composeNodes, name)+1]
}

func (c *compose) exec(name string, args ...string) string {
	c.t.Helper()
	var stderr strings.Builder
	cmd := c.command(name, args...)
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		c.t.Fatalf("%s: %v: %s%s", cmd, err, out, &stderr)
	}
	return string(out)
}

// createSecrets runs the service "secrets" for the test's own user.
func (c *compose) createSecrets() {
	args := strings.NewReplacer("/secrets", c.secret(""), "65532", strconv.Itoa(os.Getuid()))
	c.must("", strings.Fields(args.Replace(strings.Join(c.services["secrets"].Command, " ")))...)
}

// start starts the nodes that are not running.
func (c *compose) start() {
	for _, name := range composeNodes {
		m := c.machine(name)
		if m.cmd != nil {
			continue
		}
		log := must(os.OpenFile(m.log, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600))(c.t)
		c.t.Cleanup(func() { _ = log.Close() })
		m.cmd = c.command(name, "serve")
		m.cmd.Stdout, m.cmd.Stderr = log, log
		if err := m.cmd.Start(); err != nil {
			c.t.Fatal(err)
		}
	}
}

func (c *compose) awaitReady(names ...string) {
	for _, name := range names {
		c.exec(name, "check", "ready", "--wait", "2m")
	}
}

// up is "docker compose up --wait".
func (c *compose) up() {
	c.createSecrets()
	c.start()
	c.awaitReady(composeNodes...)
}

// logIn connects to a node's published port as the user admin.
func (c *compose) logIn(name, passwordFile string) {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(c.t.Context(), testkit.Patience)
	defer cancel()
	password := strings.TrimSpace(string(must(os.ReadFile(passwordFile))(c.t)))
	client := must(oncemq.Dial(ctx, "amqps://"+c.clients[name], &oncemq.Config{
		CAFile: c.secret("tls.crt"), Credentials: oncemq.Credentials{User: "admin", Password: password},
	}))(c.t)
	if err := client.Close(ctx); err != nil {
		c.t.Error(err)
	}
}

func TestComposeFormsAClusterWithoutPreparation(t *testing.T) {
	t.Parallel()
	c := newCompose(t)
	c.use("../../..", cluster.Binary(t))
	c.up()
	c.up() // must keep the password and the certificate
	for _, name := range composeNodes {
		c.logIn(name, c.secret("admin-password"))
	}
	for name, want := range map[string]os.FileMode{
		"cluster-secret": 0o600, "admin-password": 0o600, "tls.key": 0o600, "tls.crt": 0o644,
	} {
		if got := must(os.Stat(c.secret(name)))(t).Mode(); got != want {
			t.Errorf("%s has mode %v, want %v", name, got, want)
		}
	}
}

// Until v0.3.0, the operator made the certificate, the join tokens and the password by hand.
func TestComposeKeepsTheVolumesOfAClusterThatJoinedByTokens(t *testing.T) {
	testkit.LongOnly(t) // it builds an older release
	t.Parallel()
	const v030 = "5258348"
	c := newCompose(t)
	write := func(path, text string) {
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	c.must("", "config", "secrets", c.secret(""))
	password := filepath.Join(c.dir, "password")
	write(password, "chosen by hand")
	c.use(oldversions.Tree(t, v030), oldversions.Binary(t, v030))
	c.start()
	c.awaitReady("mq1")
	for _, name := range composeNodes[1:] {
		write(c.secret(name), c.exec("mq1", "cluster", "token"))
	}
	c.awaitReady(composeNodes...)
	c.machine("mq1").await("three voters", voters(1, 2, 3))
	c.exec("mq1", "user", "passwd", "admin", "--password-file", password)
	c.exec("mq1", "queue", "create", "orders")
	c.exec("mq1", "msg", "send", "orders", "pears")
	for _, m := range c.machines {
		m.stop(syscall.SIGKILL)
	}

	c.use("../../..", cluster.Binary(t))
	c.up()
	c.machine("mq1").stop(syscall.SIGKILL)
	if err := os.RemoveAll(c.machine("mq1").data()); err != nil {
		t.Fatal(err)
	}
	c.up()
	c.logIn("mq1", password)
	if got := c.exec("mq1", "msg", "recv", "orders"); !strings.Contains(got, "pears") {
		t.Errorf("after it had lost its volume, mq1 delivered %q", got)
	}
}
