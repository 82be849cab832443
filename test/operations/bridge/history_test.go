package bridge

import (
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/oncemq/oncemq/test/harness/cluster"
)

func TestRecordsNameTheBridgeAndSurviveARestore(t *testing.T) {
	t.Parallel()
	here, there := startSite(t, 1, "out"), startSite(t, 1, "in")
	here.cli("policy set out history=1h")
	here.cli("bridge add b --from out --to " + there.url("in"))
	here.fill("out", 0, 5, 2000) // these bodies stay in the log's files
	there.awaitDepth("in", 5)
	here.awaitDepth("$history.out", 5)
	here.cli("msg rm $history.out --position 2 --yes")
	before := here.cli("msg export $history.out")
	if n := strings.Count(before, `"bridge b"`); n != 4 {
		t.Fatalf("%d records name the bridge: %.1500s", n, before)
	}
	backup, node := filepath.Join(t.TempDir(), "backup"), here.Nodes[0]
	here.cli("backup create", backup)
	node.Stop(syscall.SIGTERM)
	check(os.RemoveAll(node.Dir))
	if _, text, err := cluster.Run(t, "", "backup", "restore", backup, "--data", node.Dir); err != nil {
		t.Fatal(text)
	}
	node.StartAndWait()
	if after := here.cli("msg export $history.out"); after != before {
		t.Errorf("the restored history differs: %.1500s", after)
	}
}
