package qpid

import (
	"encoding/json"
	"regexp"
	"slices"
	"testing"

	"github.com/oncemq/oncemq/internal/admin"
	"github.com/oncemq/oncemq/internal/testkit"
	"github.com/oncemq/oncemq/test/harness/cluster"
	"github.com/oncemq/oncemq/test/harness/jms"
)

func TestCompatKeepsTheTokenAtACleanClose(t *testing.T) {
	testkit.LongOnly(t) // each value needs a JVM
	t.Parallel()
	for value, want := range map[string]bool{"0.5": true, "v0.5": false} {
		t.Run(value, func(t *testing.T) {
			broker := cluster.Start(t, 1)
			m := startJVM(t, "ONCEMQ_COMPAT="+value)
			t.Cleanup(m.stop)
			r := m.newRemote(t)
			r.do("main", "connect-layer", jms.FailoverURI(broker)+"?"+longIdleTimeout)
			r.do("tx", "session", "transacted")
			r.do("tx", "fill", "out", 1)
			r.closeIntact()
			var list struct{ Leftovers []admin.Leftovers }
			out := cluster.CLI(t, broker.Nodes[0].Admin, "", "leftover", "ls", "-o", "json")
			broker.Check(json.Unmarshal([]byte(out), &list))
			if kept := len(list.Leftovers) == 1 && list.Leftovers[0].Tokens == 1; kept != want {
				t.Errorf("the broker has kept %+v; want a token: %v", list.Leftovers, want)
			}
		})
	}
}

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
