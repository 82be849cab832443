package bridge

import (
	"context"
	"strings"
	"testing"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/cli/localcluster"
	"github.com/oncemq/oncemq/test/harness/cluster"
)

func TestMessageThatOneSmallNodeHasAllowedCrossesToAnother(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), 6*patience)
	defer cancel()
	start := func(flags ...string) *site {
		cfg := localcluster.Config{Dir: t.TempDir(), Nodes: 1, Flags: append(flags, "--memory", "64MiB")}
		s := &site{tb: t, ctx: ctx, Cluster: cluster.StartWith(t, cfg)}
		s.connect()
		s.cli("queue create q")
		return s
	}
	here, there := start("--max-message-size", "18MiB"), start()
	large := &oncemq.Message{Data: make([]byte, 17<<20)} // more than two messages of the target's own limit

	err := must(there.session.Sender(ctx, "q")).Send(ctx, large)
	if err == nil || !strings.Contains(err.Error(), "at most 8388608") {
		t.Errorf("a client's send to the target: %v", err)
	}
	tx := must(here.session.Begin(ctx))
	check(tx.Send(ctx, must(here.session.Sender(ctx, "q")), large))
	check(tx.Commit(ctx))
	here.cli("bridge add q --from q --to " + there.url("q"))
	if got := len(there.take("q", 1)[0].Data); got != len(large.Data) {
		t.Errorf("%d bytes have crossed", got)
	}
}
