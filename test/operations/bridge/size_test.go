package bridge

import (
	"context"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/localcluster"
	"github.com/oncemq/oncemq/internal/testing/testkit"
	"github.com/oncemq/oncemq/test/harness/cluster"
)

// startSmallSite starts a node that has 8 MiB for one message, 4 MiB for its bridges, and the queue q.
func startSmallSite(t *testing.T, flags ...string) *site {
	ctx, cancel := context.WithTimeout(context.Background(), 6*patience)
	t.Cleanup(cancel)
	cfg := localcluster.Config{Dir: t.TempDir(), Nodes: 1, Flags: append(flags, "--memory", "64MiB")}
	s := &site{tb: t, ctx: ctx, Cluster: cluster.StartWith(t, cfg)}
	s.connect()
	s.cli("queue create q")
	return s
}

func TestMessageThatOneSmallNodeHasAllowedCrossesToAnother(t *testing.T) {
	t.Parallel()
	here, there := startSmallSite(t, "--max-message-size", "18MiB"), startSmallSite(t)
	ctx := here.ctx
	large := &oncemq.Message{Data: make([]byte, 17<<20)} // more than two messages of the target's own limit

	err := must(there.session.Sender(ctx, "q")).Send(ctx, large)
	if err == nil || !strings.Contains(err.Error(), "at most 8388608") {
		t.Errorf("a client's send to the target: %v", err)
	}
	tx := must(here.session.Begin(ctx))
	check(tx.Send(ctx, must(here.session.Sender(ctx, "q")), large))
	check(tx.Commit(ctx))
	there.cli("user add link --password-file", file(t, canary))
	there.cli("grant set link q=send")
	addBridge := func() {
		here.cli("bridge add q --from q --user link --to "+there.url("q")+" --store-in-clear --password-file",
			file(t, canary))
	}
	addBridge()
	here.await("q", "running", "at most 8388608")
	here.cli("bridge rm q --yes")
	here.awaitBridge("q", "removed", func(b adminapi.Bridge) bool { return b.Name == "" })
	here.send("q", here.take("DLQ.q", 1)[0])

	there.cli("grant set link q=send,manage")
	addBridge()
	there.connect()
	if got := len(there.take("q", 1)[0].Data); got != len(large.Data) {
		t.Errorf("%d bytes have crossed", got)
	}
}

// Small messages earn each bridge a large credit. The next ones need more than the memory for all bridges.
func TestBridgesWhoseMessagesOutgrowTheirMemoryKeepTheirOrder(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	const small, large, size = 200, 8, 3 << 20
	here, there := startSmallSite(t), startSmallSite(t)
	there.cli("policy set picky max-bytes=100000")
	there.cli("policy set full max-messages=201 when-full=hold")
	queues := []string{"plain", "picky", "full"}
	for _, q := range queues {
		here.fill(q, 0, small, 8)
		here.cli(fmt.Sprintf("bridge add %s --from %[1]s --to %s", q, there.url(q)))
		there.awaitDepth(q, small)
	}
	for _, q := range queues {
		here.fill(q, small, small+large, size)
	}
	here.fill("picky", small, small+1, 8)
	there.takeInOrder("plain", 0, small+large)
	there.takeInOrder("picky", 0, small+1)
	here.takeInOrder("DLQ.picky", small, small+large)
	here.await("full", "blocked", "full")
	there.cli("policy rm --yes full")
	there.takeInOrder("full", 0, small+large)
	if text := string(must(os.ReadFile(here.Nodes[0].LogPath))); strings.Contains(text, "state=connecting") {
		t.Errorf("a bridge has started over:\n%s", text)
	}
}
