package deployment

import (
	"net/http"
	"os"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/security/auth"
	"github.com/oncemq/oncemq/internal/testing/testkit"
)

// votesAt returns the condition that all members are up, and exactly those of the site vote.
func votesAt(site string) func(*adminapi.Cluster) bool {
	return func(c *adminapi.Cluster) bool {
		return !slices.ContainsFunc(c.Members, func(m adminapi.Member) bool {
			return !m.Up || (m.Site == site) != (m.Role == "voter")
		})
	}
}

// call sends a request to the node's admin API.
func (m *machine) call(method, path string, body, answer any) {
	t := m.deployment.t
	t.Helper()
	token, _ := os.ReadFile(m.data() + "/admin.token") // a node with --dev has none, and any other refuses the call
	api := adminapi.Client{Addr: m.adminAddr, Token: auth.Password(strings.TrimSpace(string(token)))}
	if err := api.Call(t.Context(), method, path, body, answer); err != nil {
		t.Fatal(err)
	}
}

// commitOne commits a transaction in a session that stays open and idle, so that its outcome is kept.
func (dep *deployment) commitOne() string {
	t := dep.t
	s := must(dep.dial().OpenSession(t.Context(), nil))(t)
	out, tx := must(s.Sender(t.Context(), "once"))(t), must(s.Begin(t.Context()))(t)
	if err := tx.Send(t.Context(), out, oncemq.NewText("m")); err != nil {
		t.Fatal(err)
	}
	if err := tx.Commit(t.Context()); err != nil {
		t.Fatal(err)
	}
	return tx.ID().String()
}

func (m *machine) wantOutcome(id, want string) {
	m.deployment.t.Helper()
	out := m.deployment.must("", "tx", "show", id, "--admin", m.adminAddr, "--admin-token-file", m.data()+"/admin.token")
	if !strings.Contains(out, want) {
		m.deployment.t.Errorf("node %d: want %s, got %s", m.number, want, out)
	}
}

// Under load, the votes move to the standby site, with a crash at each site on the way, and back. Every accepted
// message is stored once, and an earlier outcome stays known. Then the main site is lost, and the standby with the
// most data is promoted through one that has less.
func TestSwitchoverUnderLoadLosesNothing(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	dep := newDeployment(t)
	m1 := dep.bootstrap()
	m2, m3 := dep.join(m1, 2), dep.join(m1, 3)
	m4, m5, m6 := dep.join(m1, 4, "--site", "dr"), dep.join(m1, 5, "--site", "dr"), dep.join(m1, 6, "--site", "dr")
	m1.await("three voters and three standbys", votesAt("main"))
	l, early := dep.load(), dep.commitOne()

	m1.ok("transfer", "mq1")
	m1.call(http.MethodPost, "/api/v1/cluster/switchover", map[string]string{"site": "dr"}, nil)
	for _, m := range []*machine{m1, m4} {
		m.stop(syscall.SIGKILL)
		m.serve()
	}
	m5.await("the votes at dr", votesAt("dr"))
	m5.ok("switchover", "dr")
	l.awaitProgress(t, "the switchover")
	m5.wantOutcome(early, "committed")
	m5.ok("switchover", "main")
	l.awaitProgress(t, "the way back")
	m2.wantOutcome(early, "committed")
	l.stop()
	l.done.Wait()
	t.Logf("%d messages were accepted", l.sent.Load())
	l.check(dep)

	m4.stop(syscall.SIGKILL)
	m5.stop(syscall.SIGKILL)
	m1.call(http.MethodPut, "/api/v1/queues/late", nil, nil)
	m6.call(http.MethodGet, "/api/v1/queues/late", nil, nil)
	for _, m := range []*machine{m1, m2, m3} {
		m.stop(syscall.SIGKILL)
	}
	m4.serve()
	m4.green("node")
	if out := m4.ok("promote", "--yes"); !strings.Contains(out, "with the data of mq6") {
		t.Error(out)
	}
	m5.serve()
	m4.await("the promoted site", voters(4, 5, 6))
	m5.call(http.MethodGet, "/api/v1/queues/late", nil, nil)
	m5.wantOutcome(early, "expired")
}

func TestStandbyThatMissesAPromotionKeepsWhatOnlyItHad(t *testing.T) {
	t.Parallel()
	s := newSites(t, 1, 2)
	s.addStandbys(s.main, s.dr, "dr")
	behind, ahead := s.dr[0], s.dr[1]
	behind.stop(syscall.SIGKILL)
	s.commitOne()
	before := ahead.depth("once")
	s.main[0].stop(syscall.SIGKILL)
	ahead.stop(syscall.SIGKILL)
	behind.serve()
	behind.green("node")
	behind.ok("promote", "--yes")
	ahead.serve()
	ahead.green("ready")

	rescuer := s.addMachine(4)
	if err := os.Rename(ahead.data()+"/discarded-1", rescuer.data()); err != nil {
		t.Fatal(err)
	}
	s.must("", "recover", "--force-new-cluster", "--yes", "--data", rescuer.data())
	rescuer.serve()
	rescuer.green("ready")
	if rescued := rescuer.depth("once"); before != 1 || rescued != 1 {
		t.Errorf("the standby had %d messages, and %d are rescued; want 1", before, rescued)
	}
}
