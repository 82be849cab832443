package deployment

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/localcluster"
	"github.com/oncemq/oncemq/internal/testing/testkit"
	"github.com/oncemq/oncemq/test/harness/cluster"
)

// must returns a function that fails the test on err, and otherwise returns v.
func must[T any](v T, err error) func(t *testing.T) T {
	return func(t *testing.T) T {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		return v
	}
}

// deployment is a cluster that is created, grown and shrunk with the "oncemq cluster" commands, as an operator
// would.
type deployment struct {
	t        *testing.T
	dir      string
	password string
	wrap     []string // a prefix for every command line, such as "ip netns exec"
	flags    []string // further flags of every node
	host     func(machine int) string
	machines map[int]*machine
}

// machine holds the addresses and the process of one node. Its number is the node's ID.
type machine struct {
	deployment            *deployment
	number                int
	amqp, peer, adminAddr string
	web                   string    // the WebSocket listener
	cmd                   *exec.Cmd // nil while the node is not running
	log                   string
}

func newDeployment(t *testing.T) *deployment {
	t.Helper()
	dep := &deployment{t: t, dir: t.TempDir(), machines: map[int]*machine{}, host: func(int) string { return "127.0.0.1" }}
	cluster.WatchHost(t, dep.dir)
	t.Cleanup(func() {
		for _, m := range dep.machines {
			m.stop(syscall.SIGKILL)
			if t.Failed() {
				b, _ := os.ReadFile(m.log)
				t.Logf("log of node %d:\n%s", m.number, b[max(0, len(b)-4000):])
			}
		}
	})
	return dep
}

// run runs a command of the binary and returns its standard output. An error includes the standard error.
func (dep *deployment) run(stdin string, args ...string) (string, error) {
	dep.t.Helper()
	line := append(append(slices.Clone(dep.wrap), cluster.Binary(dep.t)), args...)
	ctx, cancel := context.WithTimeout(dep.t.Context(), 2*testkit.Patience)
	defer cancel()
	cmd := exec.CommandContext(ctx, line[0], line[1:]...)
	var stdout, stderr bytes.Buffer
	cmd.Stdin, cmd.Stdout, cmd.Stderr = strings.NewReader(stdin), &stdout, &stderr
	if err := cmd.Run(); err != nil {
		return stdout.String(), fmt.Errorf("oncemq %s: %w: %s", strings.Join(args, " "), err, &stderr)
	}
	return stdout.String(), nil
}

// must is like run, but fails the test on an error.
func (dep *deployment) must(stdin string, args ...string) string {
	dep.t.Helper()
	out, err := dep.run(stdin, args...)
	if err != nil {
		dep.t.Fatal(err)
	}
	return out
}

// addMachine reserves the addresses of a new machine.
func (dep *deployment) addMachine(number int) *machine {
	dep.t.Helper()
	addrs, err := localcluster.FreeAddrs(4)
	if err != nil {
		dep.t.Fatal(err)
	}
	port := func(i int) string { _, p, _ := net.SplitHostPort(addrs[i]); return p }
	m := &machine{
		deployment: dep, number: number, amqp: addrs[0], peer: net.JoinHostPort(dep.host(number), port(1)),
		adminAddr: addrs[2], web: addrs[3], log: filepath.Join(dep.dir, fmt.Sprint("n", number, ".log")),
	}
	dep.machines[number] = m
	return m
}

func (m *machine) data() string { return filepath.Join(m.deployment.dir, fmt.Sprint("n", m.number)) }

func (m *machine) serve() {
	m.deployment.t.Helper()
	log, err := os.OpenFile(m.log, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		m.deployment.t.Fatal(err)
	}
	defer func() { _ = log.Close() }()
	line := append(slices.Clone(m.deployment.wrap), cluster.Binary(m.deployment.t), "serve", "--data", m.data(),
		"--name", fmt.Sprint("mq", m.number),
		"--peer-listen", m.peer, "--listen", m.amqp, "--listen-ws", m.web, "--admin", m.adminAddr)
	line = slices.Concat(line, cluster.DiskFlags(m.deployment.t), m.deployment.flags)
	m.cmd = exec.Command(line[0], line[1:]...)
	m.cmd.Stdout, m.cmd.Stderr = log, log
	m.cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	if err := m.cmd.Start(); err != nil {
		m.deployment.t.Fatal(err)
	}
}

// stop sends a signal to the node and waits for it to exit.
func (m *machine) stop(sig syscall.Signal) {
	if m.cmd == nil {
		return
	}
	_ = m.cmd.Process.Signal(sig)
	_ = m.cmd.Wait()
	m.cmd = nil
}

// waitExit waits for the node to exit by itself, and returns its exit status.
func (m *machine) waitExit() int {
	m.deployment.t.Helper()
	done := make(chan struct{})
	go func() { _ = m.cmd.Wait(); close(done) }()
	select {
	case <-done:
	case <-time.After(testkit.Patience):
		m.deployment.t.Fatalf("node %d does not exit", m.number)
	}
	code := m.cmd.ProcessState.ExitCode()
	m.cmd = nil
	return code
}

// cluster runs a cluster command against the node's admin API.
func (m *machine) cluster(args ...string) (string, error) {
	m.deployment.t.Helper()
	return m.try(append([]string{"cluster"}, args...)...)
}

// try runs any command against the node's admin API.
func (m *machine) try(args ...string) (string, error) {
	m.deployment.t.Helper()
	target := []string{"--admin", m.adminAddr}
	if !slices.Contains(m.deployment.flags, "--dev") {
		target = append(target, "--admin-token-file", m.data()+"/admin.token")
	}
	return m.deployment.run("", slices.Concat(args, target)...)
}

func (m *machine) ok(args ...string) string {
	m.deployment.t.Helper()
	out, err := m.cluster(args...)
	if err != nil {
		m.deployment.t.Fatal(err)
	}
	return out
}

// await waits until the node's view of the cluster satisfies ok.
func (m *machine) await(what string, ok func(*adminapi.Cluster) bool) {
	m.deployment.t.Helper()
	var out string
	var err error
	tick := time.Tick(200 * time.Millisecond) // each look starts a command
	for end := time.Now().Add(testkit.Patience); time.Now().Before(end); <-tick {
		var c adminapi.Cluster
		if out, err = m.cluster("status", "-o", "json"); err == nil && json.Unmarshal([]byte(out), &c) == nil && ok(&c) {
			return
		}
	}
	m.deployment.t.Fatalf("node %d, %s: timed out: %s %v", m.number, what, out, err)
}

// voters returns the condition that the members are exactly ids, and all are running voters.
func voters(ids ...uint64) func(*adminapi.Cluster) bool {
	return func(c *adminapi.Cluster) bool {
		var have []uint64
		for _, m := range c.Members {
			if m.Role != "voter" || !m.Up || m.Leaving {
				return false
			}
			have = append(have, m.Node)
		}
		return slices.Equal(have, ids)
	}
}

// bootstrap creates the cluster and starts its first node.
func (dep *deployment) bootstrap() *machine {
	dep.t.Helper()
	m := dep.addMachine(1)
	out := dep.must("", "cluster", "init", "--data", m.data())
	found := regexp.MustCompile(`password: (\S+)`).FindStringSubmatch(out)
	if found == nil {
		dep.t.Fatalf("no password: %s", out)
	}
	dep.password = found[1]
	m.serve()
	m.await("alone", voters(1))
	return m
}

// join adds a new machine, with a join token that the member by issues.
func (dep *deployment) join(by *machine, number int, token ...string) *machine {
	dep.t.Helper()
	m := dep.addMachine(number)
	text := by.ok(append([]string{"token"}, token...)...)
	out := dep.must(text, "cluster", "join", "--token-file", "-", "--data", m.data(), "--peer-listen", m.peer)
	if !strings.Contains(out, "this is node "+strconv.Itoa(number)+" ") {
		dep.t.Fatalf("joined as another node than %d: %s", number, out)
	}
	m.serve()
	return m
}
