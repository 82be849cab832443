package deployment

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/testing/testkit"
	"github.com/oncemq/oncemq/test/harness/cluster"
)

// load sends numbered messages to a queue, with failover across all nodes.
type load struct {
	client *oncemq.Client
	sent   atomic.Int64 // the numbers from 1 to sent have been accepted
	stop   context.CancelFunc
	done   sync.WaitGroup
}

func (dep *deployment) load() *load {
	dep.t.Helper()
	l := &load{}
	l.client = dep.dial()
	s := must(l.client.OpenSession(dep.t.Context(), nil))(dep.t)
	out := must(s.NewSender(dep.t.Context(), "numbers", nil))(dep.t)
	ctx, cancel := context.WithCancel(dep.t.Context())
	l.stop = cancel
	l.done.Go(func() {
		for i := int64(1); ctx.Err() == nil; i++ {
			call, end := context.WithTimeout(dep.t.Context(), testkit.Patience)
			err := out.Send(call, oncemq.NewText(strconv.FormatInt(i, 10)))
			end()
			if err != nil {
				dep.t.Errorf("send %d: %v", i, err)
				return
			}
			l.sent.Store(i)
			cluster.Hold(testkit.ByForm(10*time.Millisecond, 0))
		}
	})
	return l
}

func (dep *deployment) dial() *oncemq.Client {
	dep.t.Helper()
	var urls []string
	for i := 1; i <= len(dep.machines); i++ {
		urls = append(urls, "amqp://"+dep.machines[i].amqp)
	}
	ctx, cancel := context.WithTimeout(dep.t.Context(), testkit.Patience)
	defer cancel()
	c := must(oncemq.Dial(ctx, strings.Join(urls, ","),
		&oncemq.Config{Credentials: oncemq.Credentials{User: "admin", Password: dep.password}}))(dep.t)
	dep.t.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
		defer cancel()
		_ = c.Close(ctx)
	})
	return c
}

// awaitProgress waits until further messages are accepted.
func (l *load) awaitProgress(t *testing.T, what string) {
	t.Helper()
	want := l.sent.Load() + testkit.ByForm[int64](10, 100)
	testkit.Await(t, "messages are accepted after "+what, func() bool { return l.sent.Load() >= want })
}

// check stops the load, and checks that each message is stored once, in order.
func (l *load) check(dep *deployment) {
	dep.t.Helper()
	l.stop()
	l.done.Wait()
	s := must(l.client.OpenSession(dep.t.Context(), nil))(dep.t)
	in := must(s.NewReceiver(dep.t.Context(), "numbers", nil))(dep.t)
	for i := int64(1); i <= l.sent.Load(); i++ {
		ctx, cancel := context.WithTimeout(dep.t.Context(), testkit.Patience)
		d, err := in.Receive(ctx)
		if err == nil && d.Message.Value != strconv.FormatInt(i, 10) {
			err = fmt.Errorf("got %v", d.Message.Value)
		}
		if err == nil {
			err = d.Accept(ctx)
		}
		cancel()
		if err != nil {
			dep.t.Fatalf("message %d of %d: %v", i, l.sent.Load(), err)
		}
	}
}

// Under load, one node grows to three, a node is replaced, leadership and clients move, and the cluster shrinks
// to one again. Each accepted message must be stored once.
func TestClusterGrowsAndShrinksUnderLoad(t *testing.T) {
	t.Parallel()
	dep := newDeployment(t)
	m1 := dep.bootstrap()
	if out := m1.ok("await-quorum"); !strings.Contains(out, "only voter") {
		t.Errorf("a single node: %s", out)
	}
	m2, m3 := dep.join(m1, 2), dep.join(m1, 3)
	m1.await("three voters", voters(1, 2, 3))
	m4 := dep.addMachine(4) // the client must know this address from the start
	l := dep.load()
	l.awaitProgress(t, "growing")

	m1.ok("transfer", "mq2")
	l.awaitProgress(t, "a transfer")
	m2.stop(syscall.SIGKILL)
	l.awaitProgress(t, "kill -9 of the leader")
	if _, err := m1.cluster("await-quorum", "--timeout", "1s"); err == nil {
		t.Error("await-quorum lets one of the two running nodes stop")
	}
	m2.serve()
	m1.ok("await-quorum", "--timeout", "2m")
	for _, m := range []*machine{m1, m2, m3} {
		m.stop(syscall.SIGKILL)
	}
	for _, m := range []*machine{m3, m1, m2} {
		m.serve()
	}
	l.awaitProgress(t, "kill -9 of all three")
	m1.await("all three again", voters(1, 2, 3))
	// A joined node with a corrupt identity file reads its IDs from its log, and recovers from the members it
	// knows.
	m2.stop(syscall.SIGKILL)
	flip(t, filepath.Join(m2.data(), "STAMP"), 30)
	m2.serve()
	m1.await("node 2 with its identity file restored", voters(1, 2, 3))
	m1.ok("await-quorum", "--timeout", "2m")
	l.awaitProgress(t, "a corrupt identity file")
	if b, _ := os.ReadFile(m2.log); !strings.Contains(string(b), "recovering from the others") {
		t.Error("node 2 did not detect the corruption")
	}
	if out := m3.ok("step-down"); !strings.Contains(out, "leads") {
		t.Error(out)
	}

	if out, err := m1.cluster("remove", "3"); err == nil || !strings.Contains(err.Error(), "two voters") {
		t.Errorf("two voters would be left: %s %v", out, err)
	}
	// Node 3 is down while it is replaced.
	m3.stop(syscall.SIGKILL)
	dep.replace(m1, m4, 3)
	m1.await("node 4 in place of node 3", voters(1, 2, 4))
	l.awaitProgress(t, "a replacement")
	m3.serve()
	if code := m3.waitExit(); code != 1 {
		t.Errorf("a removed node ends with %d", code)
	}
	if b, _ := os.ReadFile(m3.log); !strings.Contains(string(b), "removed from the cluster") {
		t.Error("a removed node does not log its removal")
	}

	dep.drainAndRebalance(m1, m2, m4)
	l.awaitProgress(t, "drains")
	m4.ok("remove", "mq2", "4")
	m1.await("alone again", voters(1))
	l.awaitProgress(t, "shrinking")
	l.check(dep)
}

// flip flips one bit of a file.
func flip(t *testing.T, path string, at int) {
	t.Helper()
	b, err := os.ReadFile(path)
	if err == nil {
		b[at] ^= 1
		err = os.WriteFile(path, b, 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
}

// replace joins m in place of the node old.
func (dep *deployment) replace(by, m *machine, old int) {
	dep.t.Helper()
	text := by.ok("token", "--replace", strconv.Itoa(old))
	dep.must(text, "cluster", "join", "--token-file", "-", "--data", m.data(), "--peer-listen", m.peer)
	m.serve()
}

// drainAndRebalance drains each of three nodes in turn. A drained node must lose its clients and its
// leadership, and report that it is not ready. Then it spreads the clients with "cluster rebalance".
func (dep *deployment) drainAndRebalance(all ...*machine) {
	dep.t.Helper()
	const clients = 6
	for range clients {
		dep.dial()
	}
	for _, m := range all {
		m.ok("await-quorum", "--timeout", "2m")
		m.ok("drain", "--over", "200ms")
		var s adminapi.NodeService
		if out := m.ok("drain", "--over", "0s", "-o", "json"); json.Unmarshal([]byte(out), &s) != nil ||
			s.Connections != 0 || s.Leads || !s.Drained {
			dep.t.Errorf("after a drain: %s", out)
		}
		ctx, cancel := context.WithTimeout(dep.t.Context(), testkit.Patience)
		status := (*adminapi.StatusError)(nil)
		if err := adminapi.Call(ctx, m.adminAddr, "GET", "/readyz", nil, nil); !errors.As(err,
			&status) || status.Code != 503 {
			dep.t.Errorf("a drained node is ready: %v", err)
		}
		cancel()
		m.ok("undrain")
	}
	last := all[len(all)-1]
	last.await("the clients are elsewhere",
		func(c *adminapi.Cluster) bool { return connectionsOf(c, last) == 0 && total(c) > clients })
	// Each client chooses its next node, so one round may not be enough, and any node may end up with too many.
	last.await("the clients are spread", func(c *adminapi.Cluster) bool {
		for _, m := range all {
			m.ok("rebalance", "--over", "10ms")
		}
		return connectionsOf(c, last) > 0 && connectionsOf(c, all[0]) > 0 && connectionsOf(c, all[1]) > 0
	})
}

func connectionsOf(c *adminapi.Cluster, m *machine) uint64 {
	for i := range c.Members {
		if c.Members[i].Node == uint64(m.number) {
			return c.Members[i].Connections
		}
	}
	return 0
}

func total(c *adminapi.Cluster) (n uint64) {
	for i := range c.Members {
		n += c.Members[i].Connections
	}
	return n
}

// Nodes with addresses other than loopback accept only TLS from their peers. The test uses its own network
// namespace.
func TestClusterOffLoopback(t *testing.T) {
	t.Parallel()
	if os.Getuid() != 0 {
		testkit.Lacks(t, "a network namespace needs root")
	}
	ns := "oncemq-members-" + strconv.Itoa(os.Getpid())
	ip := func(args ...string) {
		t.Helper()
		if out, err := exec.Command("ip", args...).CombinedOutput(); err != nil {
			testkit.Lacks(t, "ip %s: %v: %s", strings.Join(args, " "), err, out)
		}
	}
	ip("netns", "add", ns)
	t.Cleanup(func() { _ = exec.Command("ip", "netns", "delete", ns).Run() })
	ip("-n", ns, "link", "set", "lo", "up")
	dep := newDeployment(t)
	dep.wrap = []string{"ip", "netns", "exec", ns}
	dep.host = func(machine int) string {
		a := "10.231.7." + strconv.Itoa(machine)
		ip("-n", ns, "addr", "replace", a+"/32", "dev", "lo")
		return a
	}
	m1 := dep.bootstrap()
	dep.join(m1, 2)
	dep.join(m1, 3)
	m1.await("three voters", voters(1, 2, 3))
	m1.ok("step-down")
	// A plaintext connection to the peer port gets at most a TLS alert.
	probe := exec.CommandContext(t.Context(), "ip", "netns", "exec", ns, "bash", "-c",
		fmt.Sprintf("exec 3<>/dev/tcp/%s; printf 'AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA' >&3; timeout 10 cat <&3",
			strings.Replace(m1.peer, ":", "/", 1)))
	if out, err := probe.Output(); len(out) > 7 || bytes.Contains(out, []byte("OMQP")) { // an alert has 7 bytes
		t.Errorf("answered without TLS: %q, %v", out, err)
	}
}
