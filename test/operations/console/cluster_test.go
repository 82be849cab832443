package console

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/localcluster"
	"github.com/oncemq/oncemq/internal/security/auth"
	"github.com/oncemq/oncemq/internal/testing/certstest"
	"github.com/oncemq/oncemq/internal/testing/testkit"
	"github.com/oncemq/oncemq/test/harness/cluster"
)

// password is that of every user.
const password = "correct horse battery"

// settings keeps the tests' open transactions open, and their directories small.
const settings = "tx-idle-timeout: 1h\ntx-timeout: 1h\ndisk-reserve: 16MiB\n"

// secured is a cluster of three nodes that require a login, made as an operator makes one.
type secured struct {
	tb     testing.TB
	ctx    context.Context
	binary string
	nodes  []*member
	api    adminapi.Client
	ca     *certstest.CA
}

type member struct {
	localcluster.Process
	Config, Admin, AMQP, TLS string
	AdminTLS, Token          string
	dir                      string
}

func (c *secured) check(err error) {
	c.tb.Helper()
	if err != nil {
		c.tb.Fatal(err)
	}
}

// run runs a command of the binary against a node, and returns its standard output.
func (c *secured) run(n *member, input string, args ...string) string {
	c.tb.Helper()
	var complaints strings.Builder
	cmd := exec.CommandContext(c.ctx, c.binary, append(args, "-c", n.Config)...)
	cmd.Stdin, cmd.Stderr = strings.NewReader(input), &complaints
	out, err := cmd.Output()
	if err != nil {
		c.tb.Fatalf("oncemq %q: %v\n%s", args, err, &complaints)
	}
	return string(out)
}

// startSecured skips the test if the browser or its driver is missing.
func startSecured(tb testing.TB) *secured {
	toolsDir(tb)
	ctx, cancel := context.WithTimeout(tb.Context(), 20*time.Minute)
	tb.Cleanup(cancel)
	c, dir := &secured{tb: tb, ctx: ctx, binary: cluster.Binary(tb)}, tb.TempDir()
	cluster.WatchHost(tb, dir)
	c.ca = certstest.New(tb)
	cert, key := c.ca.Issue("node", "127.0.0.1")
	addresses, err := localcluster.FreeAddrs(15)
	c.check(err)
	for i := range 3 {
		name := fmt.Sprint("mq", i+1)
		n := &member{dir: filepath.Join(dir, name), AMQP: addresses[4*i], Admin: addresses[4*i+1], TLS: addresses[4*i+3]}
		tls := fmt.Sprintf("listen-tls: %s\ntls-cert: %s\ntls-key: %s\ntls-client-ca: %s\n", n.TLS, cert, key, c.ca.File)
		n.AdminTLS = addresses[12+i]
		tls += "admin-tls: " + n.AdminTLS + "\n"
		n.Config, n.Log = n.dir+".yaml", n.dir+".log"
		n.Args = []string{c.binary, "serve", "-c", n.Config}
		c.check(os.WriteFile(n.Config, fmt.Appendf(nil, "name: %s\ndata: %s\nlisten: %s\nadmin: %s\npeer-listen: %s\n%s",
			name, n.dir, n.AMQP, n.Admin, addresses[4*i+2], settings+tls), 0o600))
		if i == 0 {
			c.run(n, "", "cluster", "init")
		} else {
			c.run(n, c.run(c.nodes[0], "", "cluster", "token"), "cluster", "join", "--token-file", "-")
		}
		c.check(n.Start())
		tb.Cleanup(func() {
			if err := n.Stop(syscall.SIGKILL); err != nil {
				tb.Error(err)
			}
		})
		c.run(n, "", "check", "ready", "--wait", "2m")
		token, err := os.ReadFile(filepath.Join(n.dir, adminapi.TokenFile))
		c.check(err)
		n.Token, c.nodes = strings.TrimSpace(string(token)), append(c.nodes, n)
	}
	c.run(c.nodes[0], "", "check", "cluster", "--wait", "2m")
	c.api = adminapi.Client{Addr: c.nodes[0].Admin, Token: auth.Password(c.nodes[0].Token)}
	c.put(map[string]string{"password": password}, "users", "admin", "password")
	return c
}

func (c *secured) put(body any, path ...string) {
	c.tb.Helper()
	c.check(c.api.Call(c.ctx, http.MethodPut, adminapi.Path(path...), body, nil))
}

// session connects a client to a node until the test ends.
func (c *secured) session(node int, user, clientID string) *oncemq.Session {
	c.tb.Helper()
	return c.sessionAt("amqp://"+c.nodes[node].AMQP,
		oncemq.Config{ClientID: clientID, Credentials: oncemq.Credentials{User: user, Password: password}})
}

func (c *secured) sessionAt(url string, config oncemq.Config) *oncemq.Session {
	c.tb.Helper()
	config.Logger = quiet
	config.Failover.Silence = testkit.Patience // the pages show its connection
	client, err := oncemq.Dial(c.ctx, url, &config)
	c.check(err)
	c.tb.Cleanup(func() { _ = client.Close(c.tb.Context()) }) // the context has ended, so this does not wait
	s, err := client.OpenSession(c.ctx, nil)
	c.check(err)
	return s
}

// browse runs a script of the directory browser against the cluster.
func (c *secured) browse(script string) string {
	mux := http.NewServeMux()
	mux.HandleFunc("POST /{action}/{node}", func(w http.ResponseWriter, r *http.Request) {
		id, _ := strconv.Atoi(r.PathValue("node")) // the scripts name only nodes that exist
		act := c.nodes[id-1].Start
		if r.PathValue("action") == "kill" {
			act = func() error { return c.nodes[id-1].Stop(syscall.SIGKILL) }
		}
		if err := act(); err != nil {
			http.Error(w, err.Error(), http.StatusInternalServerError)
		}
	})
	twin := &twinClient{url: "amqp://" + c.nodes[0].AMQP}
	defer twin.close(c.ctx)
	mux.Handle("PUT /client/{scene}", twin)
	control := httptest.NewServer(mux)
	defer control.Close()
	ca, err := os.ReadFile(c.ca.File)
	c.check(err)
	fixture, err := json.Marshal(map[string]any{
		"nodes": c.nodes, "control": control.URL, "password": password, "hostile": hostile, "hostileUser": hostileUser,
		"ca": string(ca),
	})
	c.check(err)
	cmd := exec.CommandContext(c.ctx, "node", filepath.Join("browser", script))
	cmd.Env = append(cmd.Environ(), "ONCEMQ="+c.binary, "ONCEMQ_TOOLS="+toolsDir(c.tb), "ONCEMQ_FIXTURE="+string(fixture),
		"TMPDIR="+c.tb.TempDir()) // an interrupted demo keeps its data
	out, err := cmd.CombinedOutput()
	if err != nil {
		c.tb.Fatalf("%s: %v\n%s\nThe first failure:\n%s", script, err, out, failureInTAP.Find(out))
	}
	return string(out)
}

// failureInTAP matches the beginning of a failed test's report in the output of Node's test runner.
var failureInTAP = regexp.MustCompile(`not ok .*(\n.*){0,20}`)

// toolsDir returns the directory in which "make setup" has installed the npm packages.
func toolsDir(tb testing.TB) string {
	dir, err := filepath.Abs("../../../.cache/console")
	if err == nil {
		_, err = os.Stat(filepath.Join(dir, "node_modules"))
	}
	if err == nil && os.Getenv("CHROMIUM") == "" {
		if _, err = exec.LookPath("chromium-headless-shell"); err != nil {
			_, err = exec.LookPath("chromium")
		}
	}
	if err != nil && os.Getenv("ONCEMQ_SETUP") != "" {
		tb.Fatalf("missing after make setup: %v", err)
	} else if err != nil {
		tb.Skipf("run make setup first: %v", err)
	}
	return dir
}
