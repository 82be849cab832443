package oncemq_test

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/testing/testkit"
	"github.com/oncemq/oncemq/oncetest"
)

func dialNode(t *testing.T) (*oncetest.Cluster, *oncemq.Client, *oncemq.Session) {
	cluster, c, s, end := shop()
	t.Cleanup(end)
	return cluster, c, s
}

func wantDepth(t *testing.T, cluster *oncetest.Cluster, queue string, want int) {
	t.Helper()
	if depth, err := cluster.Depth(t.Context(), queue); depth != want || err != nil {
		t.Errorf("%s has %d messages, want %d; error %v", queue, depth, want, err)
	}
}

func TestConcurrentSendsAreStoredOnceThroughCutConnections(t *testing.T) {
	const goroutines, queues = 8, 130 // more queues than the client keeps senders for
	cluster, c, _ := dialNode(t)
	shared := oncemq.NewText("pears")
	var wg sync.WaitGroup
	for g := range goroutines {
		wg.Go(func() {
			for i := range queues {
				if g == 0 && i%50 == 20 {
					cluster.CutConnections()
				}
				if err := c.Send(t.Context(), fmt.Sprint("q", (i+17*g)%queues), shared); err != nil {
					t.Error(err)
				}
			}
		})
	}
	wg.Wait()
	for i := range queues {
		wantDepth(t, cluster, fmt.Sprint("q", i), goroutines)
	}
	if shared.ID != nil || shared.To != "" {
		t.Errorf("the caller's message has changed: %+v", shared)
	}
}

func TestSendByNameAddsOnlyAMissingIDAndTo(t *testing.T) {
	_, c, s := dialNode(t)
	orders := must(s.NewReceiver(t.Context(), "orders", nil))
	inTx := func(ctx context.Context, address string, m *oncemq.Message) error {
		return s.InTx(ctx, func(tx *oncemq.Tx) error { return tx.SendTo(ctx, address, m) })
	}
	ids := map[any]bool{nil: true}
	for i, send := range []func(context.Context, string, *oncemq.Message) error{c.Send, inTx} {
		pass := func(m *oncemq.Message) *oncemq.Message {
			testkit.Must(t, send(t.Context(), "orders", m))
			d := must(orders.Receive(t.Context()))
			testkit.Must(t, d.Accept(t.Context()))
			return d.Message
		}
		plain := pass(oncemq.NewText("pears"))
		if ids[plain.ID] || plain.To != "orders" {
			t.Errorf("a plain message has the ID %v and To %q", plain.ID, plain.To)
		}
		ids[plain.ID] = true
		if own := pass(&oncemq.Message{ID: "mine", To: "first"}); own.ID != "mine" || own.To != "first" {
			t.Errorf("a named message has the ID %v and To %q", own.ID, own.To)
		}
		if checked := pass(&oncemq.Message{DuplicateID: fmt.Sprint(i)}); checked.ID != nil {
			t.Errorf("a message with a duplicate ID has the ID %v", checked.ID)
		}
	}
}

func TestRefusedSendLeavesTheClientUsable(t *testing.T) {
	cluster, c, _ := dialNode(t)
	for range 2 {
		if _, refused := errors.AsType[*oncemq.Error](c.Send(t.Context(), "$none", oncemq.NewText("x"))); !refused {
			t.Error("a reserved address is not refused")
		}
	}
	if c.Send(t.Context(), "orders", nil) == nil {
		t.Error("a nil message is not refused")
	}
	testkit.Must(t, c.Send(t.Context(), "orders", oncemq.NewText("pears")))
	wantDepth(t, cluster, "orders", 1)
	testkit.Must(t, c.Close(t.Context()))
	if err := c.Send(t.Context(), "orders", oncemq.NewText("late")); !errors.Is(err, oncemq.ErrClosed) {
		t.Errorf("after Close: %v", err)
	}
}

func TestSendsToMoreAddressesAtOnceThanASessionHasLinks(t *testing.T) {
	_, c, _ := dialNode(t)
	var wg sync.WaitGroup
	for i := range 1100 {
		wg.Go(func() {
			if err := c.Send(t.Context(), fmt.Sprint("device.", i), oncemq.NewText("on")); err != nil {
				t.Error(err)
			}
		})
	}
	wg.Wait()
}
