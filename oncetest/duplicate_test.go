package oncetest_test

import (
	"context"
	"testing"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/testing/testkit"
	"github.com/oncemq/oncemq/oncetest"
)

// site is a cluster with one session, which uses no transactions.
type site struct {
	*testing.T
	cluster *oncetest.Cluster
	session *oncemq.Session
}

func newSite(t *testing.T) site {
	cluster := oncetest.New(t, 1)
	client := must(oncemq.Dial(t.Context(), cluster.URLs(), nil))
	t.Cleanup(func() { testkit.Must(t, client.Close(context.Background())) })
	return site{t, cluster, must(client.OpenSession(t.Context(), nil))}
}

func (s site) send(to string, m oncemq.Message) {
	testkit.Must(s, must(s.session.Sender(s.Context(), to)).Send(s.Context(), &m))
}

func (s site) take(from string) oncemq.Message {
	s.Helper()
	s.wantOne(from)
	receiver := must(s.session.NewReceiver(s.Context(), from, nil))
	delivery := must(receiver.Receive(s.Context()))
	testkit.Must(s, delivery.Accept(s.Context()))
	testkit.Must(s, receiver.Close(s.Context()))
	return *delivery.Message
}

func (s site) wantOne(queue string) {
	s.Helper()
	if depth := must(s.cluster.Depth(s.Context(), queue)); depth != 1 {
		s.Fatalf("%s has %d messages, want 1", queue, depth)
	}
}

func TestMessageThatIsSentBackWithoutATransactionIsNoDuplicate(t *testing.T) {
	s := newSite(t)
	for _, original := range []oncemq.Message{
		{DuplicateID: "order-1"}, {Properties: map[string]any{"_AMQ_DUPL_ID": int64(2)}},
	} {
		s.send("orders", original)
		from := "orders"
		for _, to := range []string{"orders", "retry", "orders", "retry", "later", "orders"} {
			s.send(to, s.take(from))
			s.send("orders", original) // the first sender repeats its send
			from = to
		}
		s.take("orders")
	}
}

func TestReceivedMessageIsStillADuplicateWhereItHasNotBeen(t *testing.T) {
	here, there := newSite(t), newSite(t)
	here.send("orders", oncemq.Message{DuplicateID: "order-1"})
	order := here.take("orders")
	renamed := order
	renamed.DuplicateID = "order-2"
	for range 2 {
		here.send("audit", order)
		here.send("orders", renamed)
		there.send("orders", order)
	}
	here.wantOne("audit")
	here.wantOne("orders")
	there.wantOne("orders")
}
