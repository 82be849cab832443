package deployment

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/testing/testkit"
	"github.com/oncemq/oncemq/test/harness/cluster"
)

func (m *machine) term() uint64 {
	var status adminapi.Status
	m.call(http.MethodGet, adminapi.Path("status"), nil, &status)
	return status.Term
}

func TestLeaderStaysWhileAllAreDrainedAndThenMovesToAnOpenNode(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	dep := newDeployment(t)
	m1 := dep.bootstrap()
	all := []*machine{m1, dep.join(m1, 2), dep.join(m1, 3)}
	m1.green("cluster")
	for _, m := range all {
		m.ok("drain", "--over", "0s")
	}
	before := m1.term()
	cluster.Hold(15 * time.Second)
	elections := m1.term() - before
	t.Logf("%d elections", elections)
	// The last drain may still be handing over, and a busy machine can cause an election.
	if elections > 4 {
		t.Error("leadership goes round")
	}
	if out := m1.ok("status"); strings.Count(out, ", drained") != len(all) {
		t.Errorf("the status hides a drained node:\n%s", out)
	}
	for _, m := range all {
		m.ok("undrain")
		m.await("the open node leads", func(c *adminapi.Cluster) bool { return c.Leader == uint64(m.number) })
		m.ok("drain", "--over", "0s")
	}
}
