package faults

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/oncemq/oncemq/internal/testing/testkit"
	"github.com/oncemq/oncemq/internal/transport/faultproxy"
	"github.com/oncemq/oncemq/test/harness/cluster"
)

// inNamespacesEnv is set in a test process that has its own namespaces. See TestMain.
const inNamespacesEnv = "ONCEMQ_FAULTS_PRIVATE"

// Need skips the test if it has no namespaces of its own, or if one of the programs is missing.
func Need(tb testing.TB, programs ...string) {
	tb.Helper()
	if os.Getenv(inNamespacesEnv) == "" {
		testkit.Lacks(tb, "needs Linux, and root for namespaces of its own")
	}
	for _, p := range programs {
		if _, err := exec.LookPath(p); err == nil {
			continue
		} else if os.Getenv("ONCEMQ_SETUP") != "" {
			tb.Fatalf("make setup should have installed %s: %v", p, err)
		} else {
			tb.Skipf("needs the program %s (make setup installs it): %v", p, err)
		}
	}
}

// Pause sends SIGSTOP to the nodes.
func (sc *Scenario) Pause(list ...*cluster.Node) {
	for _, n := range list {
		n.Signal(syscall.SIGSTOP)
		sc.Note("kill -STOP node %d", n.ID)
	}
}

// Resume sends SIGCONT to the nodes.
func (sc *Scenario) Resume(list ...*cluster.Node) {
	for _, n := range list {
		n.Signal(syscall.SIGCONT)
		sc.Note("kill -CONT node %d", n.ID)
	}
}

// OpenSilent opens connections to a node's AMQP port and sends nothing on them. It stops early if the node
// accepts no more. hangUp closes them.
func (sc *Scenario) OpenSilent(n *cluster.Node, connections int) (hangUp func()) {
	sc.tb.Helper()
	var list []net.Conn
	for range connections {
		c, err := net.DialTimeout("tcp", n.AMQP, 100*time.Millisecond)
		if err != nil {
			break
		}
		list = append(list, c)
	}
	sc.Note("%d silent connections to node %d", len(list), n.ID)
	return func() {
		for _, c := range list {
			_ = c.Close()
		}
	}
}

// Link sets the conditions for the traffic from one node to another. A node sends only on connections that it
// dialled.
func (sc *Scenario) Link(from, to *cluster.Node, c faultproxy.Conditions) {
	sc.PeerProxy(from, to).Set(faultproxy.ToServer, c)
	sc.Note("%d→%d: %+v", from.ID, to.ID, c)
}

// Isolate is [cluster.Cluster.Isolate] with entries in the event log.
func (sc *Scenario) Isolate(n *cluster.Node) (rejoin func()) {
	resume := sc.Cluster.Isolate(n)
	sc.Note("node %d is isolated", n.ID)
	return func() {
		resume()
		sc.Note("node %d has rejoined", n.ID)
	}
}

// Freezer controls the nodes through one cgroup each.
type Freezer struct {
	sc   *Scenario
	root string
}

// NewFreezer moves each node's current process into a new cgroup.
func (sc *Scenario) NewFreezer() *Freezer {
	sc.tb.Helper()
	mount := filepath.Join(sc.dir, "cgroup")
	if err := os.Mkdir(mount, 0o700); err != nil {
		sc.tb.Fatal(err)
	}
	if err := unix.Mount("none", mount, "cgroup2", 0, ""); err != nil {
		testkit.Lacks(sc.tb, "needs control groups, version 2: %v", err)
	}
	f := &Freezer{sc: sc, root: filepath.Join(mount, filepath.Base(sc.dir))}
	sc.tb.Cleanup(func() {
		sc.tb.Helper()
		_ = sc.Close() // only an empty cgroup can be removed
		for _, dir := range []string{f.dir(sc.Nodes[0]), f.dir(sc.Nodes[1]), f.dir(sc.Nodes[2]), f.root} {
			if err := os.Remove(dir); err != nil {
				sc.tb.Error(err)
			}
		}
		if err := unix.Unmount(mount, 0); err != nil {
			sc.tb.Error(err)
		}
	})
	if err := os.Mkdir(f.root, 0o700); err != nil {
		sc.tb.Fatal(err)
	}
	for _, n := range sc.Nodes {
		if err := os.Mkdir(f.dir(n), 0o700); err != nil {
			sc.tb.Fatal(err)
		}
		f.write(n, "cgroup.procs", strconv.Itoa(n.PID()))
	}
	return f
}

func (f *Freezer) dir(n *cluster.Node) string {
	return filepath.Join(f.root, fmt.Sprintf("node%d", n.ID))
}

func (f *Freezer) write(n *cluster.Node, file, text string) {
	f.sc.tb.Helper()
	if err := os.WriteFile(filepath.Join(f.dir(n), file), []byte(text), 0); err != nil {
		f.sc.tb.Fatal(err)
	}
}

// Freeze freezes a node, or thaws it if on is false.
func (f *Freezer) Freeze(n *cluster.Node, on bool) {
	f.sc.tb.Helper()
	text := "0"
	if on {
		text = "1"
	}
	f.write(n, "cgroup.freeze", text)
	f.sc.Note("freeze node %d: %v", n.ID, on)
}

// Kill kills all nodes as simultaneously as the kernel can.
func (f *Freezer) Kill() {
	f.sc.tb.Helper()
	for _, n := range f.sc.Nodes {
		n.ExpectEnd()
	}
	if err := os.WriteFile(filepath.Join(f.root, "cgroup.kill"), []byte("1"), 0); err != nil {
		f.sc.tb.Fatal(err)
	}
	for _, n := range f.sc.Nodes {
		n.Wait()
	}
	f.sc.Note("all nodes are killed at once")
}

// Trace makes a node's system calls fail or wait. calls and inject are parts of strace's inject option. end
// detaches strace.
func (sc *Scenario) Trace(n *cluster.Node, calls, inject string) (end func()) {
	sc.tb.Helper()
	log := filepath.Join(sc.dir, fmt.Sprintf("strace%d.log", n.ID))
	cmd := exec.Command("strace", "-f", "-q", "-o", log, "-p", strconv.Itoa(n.PID()), "-e", "trace="+calls, "-e",
		"inject="+calls+":"+inject)
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	var output strings.Builder
	cmd.Stderr = &output
	if err := cmd.Start(); err != nil {
		sc.tb.Fatal(err)
	}
	ended := make(chan error, 1)
	go func() { ended <- cmd.Wait() }()
	attached := false
	for !attached && len(ended) == 0 {
		sc.For(time.Millisecond)
		attached = traced(n.PID())
	}
	if !attached {
		testkit.Lacks(sc.tb, "needs strace to attach to a process: %v: %s", <-ended, output.String())
	}
	sc.Note("node %d: %s: %s", n.ID, calls, inject)
	return func() {
		_ = cmd.Process.Signal(syscall.SIGTERM)
		select {
		case <-ended: // its exit status is the node's or the signal's
		case <-time.After(time.Second): // strace is waiting for a call that it delays itself
			_ = cmd.Process.Kill()
			<-ended
		}
		sc.Note("strace has detached from node %d", n.ID)
	}
}

// traced reports whether a process has a tracer or has exited.
func traced(pid int) bool {
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	return err != nil || !strings.Contains(string(text), "TracerPid:\t0\n")
}

// Routes adds routing rules that drop packets from one node to others. The rules tell nodes apart by user: node
// i runs as firstUser+i.
type Routes struct{ sc *Scenario }

const firstUser = 40000

// AsUsers runs each node as its own user. It can be used as Options.Wrap.
func AsUsers(node int) []string {
	id := strconv.Itoa(firstUser + node)
	return []string{"setpriv", "--reuid", id, "--regid", id, "--clear-groups", "--pdeathsig", "KILL"}
}

// NewRoutes moves the lookup of local addresses, normally the first routing rule, so that other rules can
// precede it.
func (sc *Scenario) NewRoutes() *Routes {
	sc.tb.Helper()
	sc.run("ip", "rule", "add", "pref", "100", "lookup", "local")
	sc.run("ip", "rule", "del", "pref", "0")
	sc.tb.Cleanup(func() {
		sc.run("ip", "rule", "add", "pref", "0", "lookup", "local")
		sc.run("ip", "rule", "del", "pref", "100")
	})
	return &Routes{sc}
}

// Silence drops all that a node sends on the connections that it dialled to the others, until restore is
// called.
func (r *Routes) Silence(from *cluster.Node, others ...*cluster.Node) (restore func()) {
	r.sc.tb.Helper()
	rule := func(verb string, to *cluster.Node) {
		_, port, _ := strings.Cut(to.Peer, ":")
		user := strconv.Itoa(firstUser + from.ID)
		r.sc.run("ip", "rule", verb, "pref", "1", "uidrange", user+"-"+user, "ipproto", "tcp", "dport", port, "blackhole")
	}
	for _, to := range others {
		rule("add", to)
		r.sc.Note("packets from node %d to node %d are dropped", from.ID, to.ID)
	}
	return func() {
		r.sc.tb.Helper()
		for _, to := range others {
			rule("del", to)
			r.sc.Note("node %d reaches node %d again", from.ID, to.ID)
		}
	}
}
