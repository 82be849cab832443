package qpid

import (
	"strings"
	"testing"

	"github.com/oncemq/oncemq/internal/testing/testkit"
	"github.com/oncemq/oncemq/test/harness/cluster"
)

// A temporary queue is deleted with its connection. After the failover, Qpid JMS creates a new one under
// another address, and sends to the old address are refused.
//
// Row 109.
func TestTemporaryQueueIsRecreatedAfterFailover(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	broker := startCluster(t)
	gateway := broker.Leader()
	r, other := connected(t, proxyURI(broker, gateway)), connected(t, proxyURI(broker, broker.Others(gateway)[0]))
	for _, p := range []*remote{r, other} {
		p.do("plain", "session", "auto")
	}
	old := r.do("plain", "temporary", "replies")[0]
	other.do("plain", "send", old, "1")
	r.receives("plain", "replies", "1", false)
	gateway.Kill()
	r.await("restored", 1)
	now := r.do("plain", "temporary", "replies")[0]
	if now == old {
		t.Fatalf("the queue still has the address %s", now)
	}
	other.do("plain", "send", now, "2")
	r.receives("plain", "replies", "2", false)
	other.do("late", "session", "auto")
	if c := other.start("late", "send", old, "3").wait(); c.class != "InvalidDestinationException" {
		t.Fatalf("a message to the old address: %q %q, want InvalidDestinationException", c.class, c.message)
	}
	r.receivesNothing("plain", "replies")
	r.closeIntact()
}

// A program that waits for replies in a temporary queue loses its gateway. The reply to its earlier request is
// refused, and the responder gets an exception and continues. The next request names the new address, and its
// reply arrives.
//
// Row 109.
func TestRequestReplyContinuesAfterFailover(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	withEachRole(t, func(t *testing.T, broker *cluster.Cluster, gateway *cluster.Node) {
		requester, responder := connected(t, proxyURI(broker, gateway)),
			connected(t, proxyURI(broker, broker.Others(gateway)[0]))
		requester.do("plain", "session", "auto")
		responder.do("plain", "session", "auto")
		old := requester.do("plain", "temporary", "replies")[0]
		ask := func(text string) {
			t.Helper()
			requester.do("plain", "request", "in", text, "replies")
			responder.receives("plain", "in", text, false)
		}
		ask("q1")
		responder.do("plain", "reply", "a1")
		requester.receives("plain", "replies", "a1", false)
		ask("q2")
		gateway.Kill()
		requester.await("restored", 1)
		late := responder.start("plain", "reply", "a2").wait()
		if late.class != "InvalidDestinationException" || !strings.Contains(late.message, "not-found") {
			t.Errorf("a reply to the deleted address: %q", late.message)
		}
		if now := requester.do("plain", "temporary", "replies")[0]; now == old {
			t.Errorf("the queue has the address %s again", now)
		}
		ask("q3")
		responder.do("plain", "reply", "a3")
		requester.receives("plain", "replies", "a3", false)
		requester.receivesNothing("plain", "replies")
		requester.closeIntact()
		responder.closeIntact()
	})
}
