package python

import (
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/localcluster"
	"github.com/oncemq/oncemq/internal/testing/testkit"
	"github.com/oncemq/oncemq/test/harness/cluster"
	"github.com/oncemq/oncemq/test/harness/manual"
)

const libraries = "../../../.cache/proton/libraries"

// The page's blocks that name the nodes mq1 to mq3 are workers. The others form one module for pytest.
func TestManualsExamplesRun(t *testing.T) {
	t.Parallel()
	cluster.NeedSetup(t, libraries)
	c := cluster.Start(t, 1)
	var workers []string
	var module strings.Builder
	for _, block := range must(manual.Read("../../..", "docs/clients/python.md")).Blocks {
		if code := strings.ReplaceAll(block.Code, "amqp://mq1,mq2,mq3", c.URLs()); code != block.Code {
			workers = append(workers, code)
		} else if block.Language == "python" {
			module.WriteString(strings.ReplaceAll(code, "amqp://127.0.0.1", c.URLs()))
		}
	}
	if len(workers) != 2 {
		t.Fatalf("the page has %d workers, want one for each interface", len(workers))
	}
	for _, code := range workers {
		checkWorker(t, c, code)
	}
	file := filepath.Join(t.TempDir(), "test_page.py")
	c.Check(os.WriteFile(file, []byte(module.String()), 0o600))
	out, err := cluster.Python(t, "-m", "pytest", "-s", file).CombinedOutput()
	if err != nil || !strings.HasPrefix(string(out), "two pears committed\npacked: two pears\n12.50\n") {
		t.Errorf("%v; the examples printed:\n%s", err, out)
	}
}

func checkWorker(t *testing.T, c *cluster.Cluster, code string) {
	cluster.CLI(t, c.Nodes[0].Admin, "", "queue", "create", "receipts")
	worker := cluster.Python(t, "-c", code)
	worker.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	worker.Stderr = t.Output()
	c.Check(worker.Start())
	session := must(c.Dial(c.URLs(), nil).OpenSession(t.Context(), nil))
	c.Check(must(session.Sender(t.Context(), "orders")).Send(t.Context(), oncemq.NewText("pears")))
	c.Nodes[0].AwaitDepth("receipts", 1)
	c.Check(worker.Process.Signal(syscall.SIGTERM))
	c.Check(worker.Wait())
	c.Nodes[0].AwaitDepth("orders", 0)
	cluster.CLI(t, c.Nodes[0].Admin, "", "queue", "delete", "receipts", "--yes")
}

func TestManualsDatabaseExamplesRun(t *testing.T) {
	t.Parallel()
	cluster.NeedSetup(t, libraries)
	cluster.NeedSetup(t, "/usr/lib/postgresql")
	postgres := must(localcluster.StartPostgres(t.Context(), "fsync=off"))
	t.Cleanup(func() { testkit.Must(t, postgres.Close()) })
	code := must(manual.Read("../../..", "docs/reference/inbox-outbox.md")).Code("python")
	code += string(must(os.ReadFile("testdata/django_by_hand.py"))) // which that page links
	cmd := cluster.Python(t, must(filepath.Abs("around_databases_page.py")), cluster.Start(t, 1).URLs(), code)
	cmd.Env = append(cmd.Env, "DATABASE_URL="+postgres.URL)
	cmd.Stderr = t.Output()
	if out, err := cmd.Output(); string(out) != "shipped plums\nshipped figs\nsold plums figs\n" {
		t.Errorf("the examples printed %q: %v", out, err)
	}
}
