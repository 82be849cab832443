package deployment

import (
	"crypto/rand"
	"net"
	"net/http"
	"os"
	"syscall"
	"testing"
	"time"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/testing/testkit"
)

// These tests take the step that docs/operations/monitoring.md allows, as soon as its signal is green.

// green waits until a check passes.
func (m *machine) green(check ...string) {
	m.deployment.t.Helper()
	if out, err := m.try(append([]string{"check", "--wait", "2m"}, check...)...); err != nil {
		m.deployment.t.Fatal(out, err)
	}
}

func (m *machine) awaitProbe(path string) {
	t := m.deployment.t
	t.Helper()
	testkit.Await(t, path, func() bool {
		return adminapi.Call(t.Context(), m.adminAddr, http.MethodGet, path, nil, nil) == nil
	})
}

// joinSite starts the machine with an empty directory, as a member of a site.
func (m *machine) joinSite(by *machine, site string) {
	m.deployment.t.Helper()
	if err := os.RemoveAll(m.data()); err != nil {
		m.deployment.t.Fatal(err)
	}
	token := by.ok("token", "--site", site)
	m.deployment.must(token, "cluster", "join", "--token-file", "-", "--data", m.data(), "--peer-listen", m.peer)
	m.serve()
}

// depth reads a queue's depth. The node first applies everything that is committed.
func (m *machine) depth(queue string) uint64 {
	var q adminapi.Queue
	m.call(http.MethodGet, adminapi.Path("queues", queue), nil, &q)
	return q.Depth
}

func TestStartedNodeTakesCommandsAndReadyNodeTakesClients(t *testing.T) {
	t.Parallel()
	dep := newDeployment(t)
	m := dep.bootstrap()
	name := "@" + rand.Text()
	systemd := must(net.ListenPacket("unixgram", name))(t)
	defer func() { _ = systemd.Close() }()
	dep.wrap = []string{"env", "NOTIFY_SOCKET=" + name}
	notified := func() {
		if err := systemd.SetDeadline(time.Now().Add(testkit.Patience)); err != nil {
			t.Fatal(err)
		}
		b := make([]byte, 100)
		if n, _, err := systemd.ReadFrom(b); string(b[:n]) != "READY=1" {
			t.Fatalf("%q, %v", b[:n], err)
		}
	}
	reload := func() { m.call(http.MethodPost, adminapi.Path("reload"), nil, nil) }
	connect := func() {
		_ = must(net.Dial("tcp", m.amqp))(t).Close() // the client would hide a refusal by retrying
		dep.commitOne()
	}
	for _, c := range []struct{ signal, step func() }{
		{notified, reload},
		{func() { m.awaitProbe("/startupz") }, reload},
		{func() { m.awaitProbe("/livez") }, reload},
		{func() { m.green("node") }, reload},
		{func() { m.awaitProbe("/readyz") }, connect},
		{func() { m.awaitProbe("/readyz/leader") }, connect},
		{func() { m.green("probe") }, func() { dep.commitOne() }},
	} {
		m.stop(syscall.SIGKILL)
		dep.must("", "config", "check", "--data", m.data(), "--peer-listen", m.peer)
		m.serve()
		c.signal()
		c.step()
	}
}

func TestVoterMayStopOnceItsSignalIsGreen(t *testing.T) {
	t.Parallel()
	dep := newDeployment(t)
	m1 := dep.bootstrap()
	all := []*machine{m1, dep.join(m1, 2), dep.join(m1, 3)}
	signals := []func(started, next *machine){
		func(_, next *machine) { next.green("cluster") },
		func(started, _ *machine) { started.green("ready") },
		func(_, next *machine) { next.ok("await-quorum", "--timeout", "2m") },
		func(_, next *machine) { next.ok("prepare-stop", "--over", "0s") },
	}
	for i, signal := range signals {
		started, next := all[(i+2)%3], all[i%3]
		signal(started, next)
		next.stop(syscall.SIGKILL)
		dep.commitOne()
		next.serve()
	}
	m1.green("cluster")
	if got := m1.depth("once"); got != uint64(len(signals)) {
		t.Errorf("%d of %d messages", got, len(signals))
	}
	m1.ok("transfer", "mq1")
	if err := all[2].cmd.Process.Signal(syscall.SIGSTOP); err != nil {
		t.Fatal(err)
	}
	if out, err := m1.try("check", "cluster"); err == nil {
		t.Errorf("with a frozen voter: %s", out)
	}
}

// After a promotion the log does not reach back to the start, so the next standby needs a snapshot.
func TestStandbyMayBePromotedOnceItsCheckIsGreen(t *testing.T) {
	t.Parallel()
	dep := newDeployment(t)
	dep.flags = []string{"--snapshot-rate", "1MiB"}
	active, standby := dep.bootstrap(), dep.addMachine(2)
	session := must(dep.dial().OpenSession(t.Context(), nil))(t)
	body := make([]byte, 5<<20)
	must(rand.Read(body))(t)
	if err := must(session.Sender(t.Context(), "large"))(t).Send(t.Context(), &oncemq.Message{Value: body}); err != nil {
		t.Fatal(err)
	}
	for _, site := range []string{"dr", "main"} {
		standby.joinSite(active, site)
		active.green("standby")
		active.stop(syscall.SIGKILL)
		standby.ok("promote", "--yes")
		if got := standby.depth("large"); got != 1 {
			t.Fatalf("the site %s has %d messages", site, got)
		}
		active, standby = standby, active
	}
}

func TestLagOfAStandbyIsUnknownUntilItHasACopy(t *testing.T) {
	t.Parallel()
	dep := newDeployment(t)
	leader := dep.bootstrap()
	follower, standby := dep.join(leader, 2), dep.addMachine(3)
	token := leader.ok("token", "--site", "dr")
	dep.must(token, "cluster", "join", "--token-file", "-", "--data", standby.data(), "--peer-listen", standby.peer)
	unknown := func(want bool) func(*adminapi.Cluster) bool {
		return func(c *adminapi.Cluster) bool {
			lag := c.Members[len(c.Members)-1].Lag
			return lag != nil && lag.Unknown == want
		}
	}
	follower.await("an unknown lag", unknown(true))
	standby.serve()
	follower.await("a known lag", unknown(false))
}
