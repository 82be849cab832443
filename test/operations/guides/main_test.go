//go:build linux

package guides

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/security/auth"
	"github.com/oncemq/oncemq/internal/testing/certstest"
	"github.com/oncemq/oncemq/internal/testing/testkit"
	"github.com/oncemq/oncemq/test/harness/cluster"
)

var (
	ctx  = context.Background()
	root = must(filepath.Abs("../../.."))
	// noNamespaces is the reason for which all tests are skipped, if there is one.
	noNamespaces string
)

func must[T any](v T, err error) T {
	check(err)
	return v
}

func check(err error) {
	if err != nil {
		panic(err)
	}
}

// TestMain builds the binaries and runs each test in new namespaces, so that its processes end with it. The
// scripts also run this program as their clients.
func TestMain(m *testing.M) {
	clients := map[string]func(){"actor": actor, "load": load, "visit": visit, "split": splitPrograms}
	clients["fill-ledger"] = fillLedger
	clients["check-ledger"] = checkLedger
	clients["subscribe-wildcard"] = ledger["wildcard"].subscribe
	if client := clients[os.Args[len(os.Args)-1]]; client != nil {
		client()
		return
	}
	if os.Getenv("TEST_BINARY") != "" {
		os.Exit(m.Run())
	}
	unshare := []string{"--net", "--pid", "--fork", "--kill-child", "--mount-proc"}
	if os.Getuid() != 0 {
		unshare = append(unshare, "--map-root-user")
	}
	if out, err := exec.Command("unshare", append(unshare, "true")...).CombinedOutput(); err != nil &&
		os.Getenv("ONCEMQ_SETUP") == "" {
		noNamespaces = fmt.Sprintf("no namespaces here: %v %s", err, out)
		os.Exit(m.Run())
	}
	// The fast form upgrades to the same binary, which saves a build.
	next := must(cluster.BuildWith())
	bin := filepath.Dir(next)
	if testkit.Long() {
		next = must(cluster.BuildWith("-tags", "nextlevel", "-ldflags", "-X main.version=v9.9.9"))
	}
	env := append(os.Environ(), "TEST_BINARY="+must(os.Executable()), "NEW="+next,
		"PATH="+bin+":"+root+"/.cache/bin:"+os.Getenv("PATH"))
	if !runIsolated(unshare, env) {
		os.Exit(1)
	}
}

// enter gives a test an empty directory, and no contexts.
func enter(t testing.TB) {
	if noNamespaces != "" {
		t.Skip(noNamespaces)
	}
	cluster.WatchHost(t, os.TempDir())
	t.Chdir(t.TempDir())
	t.Setenv("XDG_CONFIG_HOME", t.TempDir())
}

// prelude starts every script. "says PATTERN COMMAND" checks the command's output, followed by "exit STATUS".
// "eventually COMMAND" repeats a command until it succeeds, for up to two minutes.
// "prints LINES COMMAND" checks that the output has those lines, in any order and with any numbers and units.
const prelude = `set -eo pipefail
trap 'kill -9 $(jobs -p) 2>/dev/null || true; wait 2>/dev/null' EXIT
says() {
	local got; got=$(set +e; "${@:2}" 2>&1; echo "exit $?")
	[[ $got =~ $1 ]] || { echo "want $1, got: $got"; return 1; }
}
eventually() {
	local end=$((SECONDS + 120))
	until "$@"; do ((SECONDS < end)) || return 1; sleep 0.1; done
}
shape() { sed -E 's/[0-9a-f]{32}/N/g; s/([0-9][0-9.]*(µs|ms|[hms]|[KMGT]iB)?)+/N/g; s/[+]/-/g; s/ +/ /g' | sort; }
prints() {
	local missing; missing=$(comm -23 <(shape <<< "$1") <("${@:2}" 2>&1 | shape))
	[[ -z $missing ]] || { echo "not printed: $missing"; return 1; }
}
actor() { mkfifo acted; "$TEST_BINARY" actor > acted & read < acted; }
`

// sh runs a script that must succeed, and returns its output.
func sh(t testing.TB, script string) string {
	t.Helper()
	ctx, cancel := context.WithTimeout(ctx, 10*time.Minute)
	defer cancel()
	cmd := exec.CommandContext(ctx, "bash", "-c", prelude+script)
	cmd.WaitDelay = testkit.Patience
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%v:\n%s", err, out[max(0, len(out)-5000):])
	}
	return string(out)
}

const password = "canary-7f3a9c1e"

// node is a single node with TLS and without --dev, on the default ports.
type node struct {
	*exec.Cmd
	ca  *certstest.CA
	api adminapi.Client // uses the node's own admin token
}

func start(t *testing.T, settings ...string) *node {
	t.Helper()
	enter(t)
	n := &node{Cmd: exec.Command("oncemq", "serve", "-c", "oncemq.yaml"), ca: certstest.New(t)}
	cert, key := n.ca.Issue("server", "127.0.0.1")
	settings = append(settings, "listen-tls: 127.0.0.1:5671", "admin-tls: 127.0.0.1:8162", "tls-cert: "+cert,
		"tls-key: "+key, "tls-client-ca: "+n.ca.File, "audit-log: audit.log\n")
	check(os.WriteFile("oncemq.yaml", []byte(strings.Join(settings, "\n")), 0o600))
	log := must(os.Create("oncemq.log"))
	n.Stdout, n.Stderr = log, log
	check(n.Start())
	t.Cleanup(func() {
		if err := cmp.Or(n.Process.Signal(syscall.SIGTERM), n.Wait(), log.Close()); err != nil || t.Failed() {
			text := must(os.ReadFile("oncemq.log"))
			t.Errorf("the node: %v\n%s", err, text[max(0, len(text)-1500):])
		}
	})
	sh(t, "oncemq check ready --wait 2m")
	n.api = adminapi.Client{
		Addr:  "127.0.0.1:8161",
		Token: auth.Password(strings.TrimSpace(string(must(os.ReadFile("oncemq-data/admin.token"))))),
	}
	return n
}

func (n *node) put(body any, path ...string) {
	check(n.api.Call(ctx, http.MethodPut, adminapi.Path(path...), body, nil))
}

// user creates a user with the test's password, and returns an admin client with that user's token.
func (n *node) user(name string, roles ...string) adminapi.Client {
	n.put(map[string]string{"password": password}, "users", name)
	n.put(adminapi.Access{Roles: roles}, "users", name, "access")
	var token adminapi.Token
	check(n.api.Call(ctx, http.MethodPost, adminapi.Path("users", name, "tokens", "t"), nil, &token))
	return adminapi.Client{Addr: n.api.Addr, Token: auth.Password(token.Token)}
}

// config returns the settings of a client that keeps its connection however slow the node is.
func (n *node) config(user string) *oncemq.Config {
	cfg := &oncemq.Config{CAFile: n.ca.File}
	cfg.Failover.Silence = testkit.Patience
	cfg.Failover.ConnectTimeout = testkit.Patience
	if user != "" {
		cfg.Credentials = oncemq.Credentials{User: user, Password: password}
	}
	return cfg
}

// dialOnce returns the result of a client's first attempt to connect.
func (n *node) dialOnce(ctx context.Context, user string) (*oncemq.Client, error) {
	cfg := n.config(user)
	cfg.Failover.MaxElapsed = time.Nanosecond
	return oncemq.Dial(ctx, "amqps://127.0.0.1", cfg)
}

// session connects as a user, until the test ends.
func (n *node) session(t *testing.T, user string) (*oncemq.Client, *oncemq.Session) {
	c := must(oncemq.Dial(ctx, "amqps://127.0.0.1", n.config(user)))
	t.Cleanup(func() { _ = c.Close(ctx) })
	return c, must(c.OpenSession(ctx, nil))
}

// soon returns a context for calls that would hang if the product were wrong.
func soon(t *testing.T) context.Context {
	ctx, cancel := context.WithTimeout(ctx, testkit.Patience)
	t.Cleanup(cancel)
	return ctx
}
