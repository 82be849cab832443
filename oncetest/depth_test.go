package oncetest_test

import (
	"testing"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/testing/testkit"
	"github.com/oncemq/oncemq/oncetest"
)

func TestDepthReadsASubscription(t *testing.T) {
	ctx, cluster := t.Context(), oncetest.New(t, 1)
	client, err := oncemq.Dial(ctx, cluster.URLs(), nil)
	testkit.Must(t, err)
	defer func() { testkit.Must(t, client.Close(ctx)) }()
	session, err := client.OpenSession(ctx, nil)
	testkit.Must(t, err)
	for _, address := range []string{"prices::audit", "prices::other", "news::digest"} {
		_, err := session.NewReceiver(ctx, address, nil)
		testkit.Must(t, err)
	}
	testkit.Must(t, client.Send(ctx, "topic://prices", &oncemq.Message{Value: "pears"}))
	for name, want := range map[string]int{
		"prices::audit": 1, "topic://prices::audit": 1, "prices::digest": 0, "news::audit": 0,
	} {
		if got, err := cluster.Depth(ctx, name); got != want || err != nil {
			t.Errorf("%s: depth %d, error %v; want %d", name, got, err, want)
		}
	}
}
