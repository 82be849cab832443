package qpid

import (
	"regexp"
	"slices"
	"testing"

	"github.com/oncemq/oncemq/internal/testing/testkit"
	"github.com/oncemq/oncemq/test/harness/cluster"
)

func TestIDFromAnExceptionResolvesAfterACleanClose(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	broker := cluster.Start(t, 1).WithClientProxies()
	r := layered(t, proxyURI(broker, broker.Nodes[0], longIdleTimeout))
	id := learnRollbackLate(r, broker.Nodes[0])
	r.closeIntact()
	if got := r.do("main", "resolve", id); !slices.Equal(got, []string{"false"}) {
		t.Errorf("got %q, want the rollback", got)
	}
}

// learnRollbackLate returns the ID of a transaction whose outcome was unknown at first, and is no longer in doubt.
func learnRollbackLate(r *remote, node *cluster.Node) string {
	r.do("tx", "session", "transacted")
	r.do("tx", "fill", "out", 1)
	r.do("tx", "send", "out", "lost")
	r.do("main", "outcome-timeout", 1)
	node.Proxy.Refuse(true)
	r.await("interrupted", 1)
	commit := r.start("tx", "commit")
	commit.throws("TransactionOutcomeUnknownException")
	node.Proxy.Refuse(false)
	r.await("restored", 1)
	r.do("main", "outcome-timeout", waitTimeout.Milliseconds())
	r.start("tx", "commit").rolledBack()
	return regexp.MustCompile(`[0-9a-f]{32}/\d+`).FindString(commit.message)
}
