package oncetest_test

import (
	"context"
	"fmt"
	"net/http"
	"testing"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/testing/leaktest"
	"github.com/oncemq/oncemq/oncetest"
)

func TestMain(m *testing.M) { leaktest.Main(m) }

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// order is the application under test.
func order(ctx context.Context, s *oncemq.Session) oncemq.Outcome {
	return oncemq.OutcomeOf(s.InTx(ctx, func(tx *oncemq.Tx) error {
		return tx.Send(ctx, must(s.Sender(ctx, "orders")), oncemq.NewText("one pear"))
	}))
}

// The two faults look the same to a client, which must find out whether the commit happened. In a test, use New instead
// of Start and Close.
func ExampleCluster_DropCommitReply() {
	ctx := context.Background()
	cluster := must(oncetest.Start(1))
	defer cluster.Close()
	c := must(oncemq.Dial(ctx, cluster.URLs(), nil))
	defer c.Close(ctx)
	s := must(c.OpenSession(ctx, &oncemq.SessionOptions{OnFailover: oncemq.Rollback}))

	dropped := cluster.DropCommit()
	fmt.Println(order(ctx, s), must(cluster.Depth(ctx, "orders")))
	<-dropped

	dropped = cluster.DropCommitReply()
	fmt.Println(order(ctx, s), must(cluster.Depth(ctx, "orders")))
	<-dropped
	// Output:
	// rolled back 0
	// committed 1
}

// The application keeps working whatever happens to one node of three.
func ExampleNode() {
	ctx := context.Background()
	cluster := must(oncetest.Start(3))
	defer cluster.Close()
	c := must(oncemq.Dial(ctx, cluster.URLs(), nil))
	defer c.Close(ctx)
	s := must(c.OpenSession(ctx, nil))

	leader := must(cluster.Leader(ctx))
	leader.Kill()
	_, err := http.Get("http://" + leader.Admin + "/livez")
	fmt.Println("dead:", err != nil, order(ctx, s))
	fmt.Println("back:", leader.Start(), cluster.WaitReady(ctx))

	node := cluster.NodeOf(c)
	node.Pause()
	fmt.Println("paused:", order(ctx, s), "elsewhere:", c.Addr() != node.Addr && cluster.Home(c) != node)
	node.Resume()

	cluster.CutConnections()
	fmt.Println("cut:", order(ctx, s))

	for _, n := range cluster.Nodes {
		n.Kill()
	}
	fmt.Println("two are back:", cluster.Nodes[0].Start(), cluster.Nodes[2].Start(), must(cluster.Depth(ctx, "orders")))
	// Output:
	// dead: true committed
	// back: <nil> <nil>
	// paused: committed elsewhere: true
	// cut: committed
	// two are back: <nil> <nil> 3
}

// In a test or benchmark, the cluster is closed automatically.
func ExampleNew() {
	result := testing.Benchmark(func(b *testing.B) {
		c := must(oncemq.Dial(b.Context(), oncetest.New(b, 1).URLs(), nil))
		defer c.Close(b.Context())
		s := must(c.OpenSession(b.Context(), nil))
		for b.Loop() {
			order(b.Context(), s)
		}
	})
	fmt.Println(result.N > 0)
	// Output: true
}

// The nodes have the application's own queues, policies and routes before the first client connects.
func ExampleOptions() {
	options := oncetest.Options{Definitions: "testdata/definitions.yaml"}
	ctx := context.Background()
	cluster := must(options.Start(3))
	defer func() { _ = cluster.Close() }()
	c := must(oncemq.Dial(ctx, cluster.URLs(), nil))
	defer func() { _ = c.Close(ctx) }()

	fmt.Println(order(ctx, must(c.OpenSession(ctx, nil))), must(cluster.Depth(ctx, "orders.audit")))
	// Output: committed 1
}

// In a test or benchmark, the cluster is closed automatically.
func ExampleOptions_New() {
	var copies int
	testing.Benchmark(func(b *testing.B) {
		cluster := oncetest.Options{Definitions: "testdata/definitions.yaml"}.New(b, 1)
		c := must(oncemq.Dial(b.Context(), cluster.URLs(), nil))
		defer func() { _ = c.Close(b.Context()) }()
		order(b.Context(), must(c.OpenSession(b.Context(), nil)))
		copies = must(cluster.Depth(b.Context(), "orders.audit"))
		b.SkipNow() // one round is enough
	})
	fmt.Println(copies)
	// Output: 1
}
