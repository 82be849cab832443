package growth

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/testing/testkit"
)

// No test here is parallel, because the meters count the work of the whole process.

func TestAllocationsDoNotGrowWithOtherObjects(t *testing.T) {
	testkit.Slow(t)
	for _, r := range compare(operations(), testkit.ByForm(15, 90), allocatedBytes) {
		if r.Bad() {
			t.Error(r)
		} else {
			t.Log(r)
		}
	}
}

// counted are the packages whose statements count. The program must be among them, or it cannot read the counters.
var counted = []string{
	"./statements", "../../broker/pattern", "../../broker/state", "../../broker/state/compact", "../../broker/state/match",
	"../../broker/state/seqnum", "../../broker/state/timers", "../../gateway", "../../admin", "../../admin/diagnose",
}

func TestStatementsDoNotGrowWithOtherObjects(t *testing.T) {
	testkit.LongOnly(t)
	program := filepath.Join(t.TempDir(), "growth")
	build := exec.Command("go", "build", "-cover", "-covermode=atomic", "-coverpkg="+strings.Join(counted, ","),
		"-o", program, "./statements")
	run := exec.Command(program, "-v")
	run.Env = append(run.Environ(), "GOCOVERDIR="+t.TempDir())
	for _, c := range []*exec.Cmd{build, run} {
		out, err := c.CombinedOutput()
		t.Logf("%s:\n%s", c, out)
		testkit.Must(t, err)
	}
}

// proposedBy runs operations in a broker with few objects, and returns the kinds of the commands that they measure.
func proposedBy(all []operation) map[command.Kind]bool {
	b := newBroker(func() uint64 { return 0 }, func(dimension) int { return 4 })
	for _, op := range all {
		op.workIn(b)
	}
	return b.proposed
}

func TestEveryKindOfCommandIsMeasured(t *testing.T) {
	measured := proposedBy(commands())
	for _, kind := range command.Kinds() {
		if !measured[kind] {
			t.Errorf("%T has no operation: add one to commands()", command.New(kind))
		}
	}
}

func TestEveryCommandOfAConnectionIsRequested(t *testing.T) {
	measured := proposedBy(requests())
	for _, kind := range command.Kinds() {
		c := command.New(kind)
		if c.Header().From == command.FromConn && !measured[kind] && kind != command.KindConnEnd { // it visits all links
			t.Errorf("no request proposes %T: add one to requests()", c)
		}
	}
}

// unmeasured are the GET routes that have no operation.
var unmeasured = strings.Fields(
	// These do not read the queues, clients or settings in the state.
	"checkLive checkReady checkLeader checkStarted checkCertificates checkCluster checkDisk checkNode checkStandby " +
		"getCluster getNode getStatus getQuorum planPromotion listClusterResources listClusterEvents listEvents " +
		"listSettings listPolicySettings getGoroutines getOpenAPI getSamples getQueueSamples " +
		// These report on all objects, or search them all.
		"getBackup exportDefinitions getMetrics getDetailedMetrics traceMessage traceChain previewUserRemoval " +
		"listSessions listLinks listOpenTransactions listNodeSessions listNodeLinks listNodeTransactions")

func TestEveryPageIsMeasured(t *testing.T) {
	w := httptest.NewRecorder()
	b := newBroker(nil, func(dimension) int { return 0 })
	b.api().ServeHTTP(w, httptest.NewRequest(http.MethodGet, "http://127.0.0.1/api/v1/openapi.json", nil))
	var description struct {
		Paths map[string]struct {
			Get struct {
				OperationID string
				Deprecated  bool
			}
		}
	}
	testkit.Must(t, json.Unmarshal(w.Body.Bytes(), &description))
	var routes []string
	for _, path := range description.Paths {
		if path.Get.OperationID != "" && !path.Get.Deprecated {
			routes = append(routes, path.Get.OperationID)
		}
	}
	known := slices.Clone(unmeasured)
	for _, op := range pages() {
		known = append(known, strings.TrimPrefix(strings.Fields(op.name)[0], "page/"))
	}
	for _, id := range routes {
		if !slices.Contains(known, id) {
			t.Errorf("the route %s has no operation: add one to pages()", id)
		}
	}
	for _, id := range known {
		if !slices.Contains(routes, id) {
			t.Errorf("there is no route %s", id)
		}
	}
}
