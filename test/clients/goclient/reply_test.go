package goclient

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/oncemq/oncemq"
)

// reply echoes each request of the input queue for which isBusy returns false, and retries the others later.
func (r *testClient) reply(opts oncemq.ConsumeOptions, isBusy func(*oncemq.Message) bool) {
	echo := func(_ context.Context, _ *oncemq.Tx, d *oncemq.Delivery) (*oncemq.Message, error) {
		if isBusy(d.Message) {
			return nil, oncemq.RetryLater(errors.New("busy"))
		}
		return d.Message, nil
	}
	r.launch(opts, func(ctx context.Context, opts *oncemq.ConsumeOptions) error {
		return oncemq.ReplyWith(ctx, r.client, r.in, opts, echo)
	})
}

// request sends the numbers from 0 to n-1 as requests, to each of the groups in turn.
func (r *testClient) request(n int, groups ...string) {
	in := must(r.session.Sender(r.ctx, r.in))
	check(r.session.InTx(r.ctx, func(tx *oncemq.Tx) error {
		for i := range n {
			for _, group := range groups {
				check(tx.Send(r.ctx, in, &oncemq.Message{GroupID: group, ReplyTo: r.out, Value: fmt.Sprint(i)}))
			}
		}
		return nil
	}))
}

// wantRepliesInOrder takes n replies, which must count from 0 in each group.
func (r *testClient) wantRepliesInOrder(n int) {
	r.Helper()
	next := map[string]int{}
	for _, d := range r.take(r.out, n) {
		group := d.Message.GroupID
		if d.Message.Value != fmt.Sprint(next[group]) {
			r.Fatalf("the group %s has the reply %v, want %d", group, d.Message.Value, next[group])
		}
		next[group]++
	}
}

func TestRequestThatWaitsHoldsUpOnlyItsGroup(t *testing.T) {
	r := newClient(t)
	r.request(5, "waiting", "other")
	var repaired atomic.Bool
	r.reply(oncemq.ConsumeOptions{MaxBackoff: time.Second}, func(m *oncemq.Message) bool {
		return m.GroupID == "waiting" && m.Value == "0" && !repaired.Load()
	})
	r.wantRepliesInOrder(5)
	repaired.Store(true)
	r.wantRepliesInOrder(5)
}

// The pauses are so short that they end while later requests are on their way.
func TestReplyKeepsTheOrderOfGroupsWithABacklog(t *testing.T) {
	t.Parallel()
	for _, prefetch := range []int{1, 10} {
		t.Run(fmt.Sprint(prefetch), func(t *testing.T) {
			r := newClient(t)
			r.request(60, "a", "b")
			var calls atomic.Int32
			opts := oncemq.ConsumeOptions{Prefetch: prefetch, MaxBackoff: 20 * time.Millisecond}
			r.reply(opts, func(*oncemq.Message) bool { return calls.Add(1)%7 == 0 })
			r.wantRepliesInOrder(120)
		})
	}
}
