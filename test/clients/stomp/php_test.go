package stomp

import (
	"testing"

	"github.com/oncemq/oncemq/internal/testing/testkit"
	"github.com/oncemq/oncemq/test/harness/cluster"
	"github.com/oncemq/oncemq/test/harness/stomp"
)

func TestPHPExtensionReceivesEachMessageOfABacklog(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	cluster.NeedSetup(t, "/usr/bin/php")
	c, tcp, _ := startNode(t)
	out, err := stomp.Command("php", "consume.php", "tcp://"+tcp).CombinedOutput()
	if want := "[one][two][][four\n][five]"; err != nil || string(out) != want {
		t.Fatalf("got %q, %v; want %q", out, err, want)
	}
	c.Nodes[0].AwaitDepth("php", 0)
}
