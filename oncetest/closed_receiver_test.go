package oncetest_test

import (
	"context"
	"testing"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/testing/testkit"
	"github.com/oncemq/oncemq/oncetest"
)

func TestReceiverThatIsClosedDuringAnOutageFreesItsMessagesAndGroups(t *testing.T) {
	cluster := oncetest.New(t, 1)
	ctx := t.Context()
	client := must(oncemq.Dial(ctx, cluster.URLs(), nil))
	t.Cleanup(func() { testkit.Must(t, client.Close(context.Background())) })
	s := site{t, cluster, must(client.OpenSession(ctx, nil))}
	for range 2 {
		s.send("orders", oncemq.Message{GroupID: "customer"})
	}
	first := must(s.session.NewReceiver(ctx, "orders", &oncemq.ReceiverOptions{Prefetch: 1}))
	must(first.Receive(ctx))

	cluster.Nodes[0].Kill()
	testkit.Await(t, "the client has lost its connection", func() bool { return client.Addr() == "" })
	testkit.Must(t, first.Close(ctx))
	testkit.Must(t, cluster.Nodes[0].Start())
	testkit.Must(t, cluster.WaitReady(ctx))

	second := must(s.session.NewReceiver(ctx, "orders", nil))
	for range 2 {
		if d, err := second.ReceiveNoWait(ctx); err != nil || d.DeliveryCount() != 0 {
			t.Fatalf("got %+v, %v; want a message without a failed attempt", d, err)
		}
	}
}
