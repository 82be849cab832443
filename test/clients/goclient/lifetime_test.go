package goclient

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/localcluster"
	"github.com/oncemq/oncemq/internal/testing/testkit"
	"github.com/oncemq/oncemq/test/harness/cluster"
)

func TestLastErrorIsNotForwarded(t *testing.T) {
	r := newClient(t)
	r.cli("policy", "rm", r.in)
	r.fill(r.in, 1)
	r.start(oncemq.ConsumeOptions{}, func(ctx context.Context, tx *oncemq.Tx, d *oncemq.Delivery) error {
		if d.LastError() == "" {
			return errors.New("once")
		}
		return forward(r.out)(ctx, tx, d)
	})
	if got := r.take(r.out, 1)[0].LastError(); got != "" {
		t.Errorf("forwarded with the error %q", got)
	}
}

func TestHandlersContextEndsWithItsReceiver(t *testing.T) {
	t.Parallel()
	for _, cause := range []string{"settle-timeout", "deleted"} {
		t.Run(cause, func(t *testing.T) {
			r := newClient(t)
			if cause == "settle-timeout" {
				r.cli("policy", "set", r.in, "settle-timeout=1000")
			}
			r.fill(r.in, 1)
			var runs atomic.Int32
			p := r.start(oncemq.ConsumeOptions{}, func(ctx context.Context, tx *oncemq.Tx, d *oncemq.Delivery) error {
				if runs.Add(1) > 1 {
					return forward(r.out)(ctx, tx, d)
				}
				if cause == "deleted" {
					r.cli("queue", "rm", r.in, "--yes")
				}
				<-ctx.Done()
				return ctx.Err()
			})
			if e := p.await(cause); !errors.Is(e, oncemq.ErrDeliveryLost) {
				t.Errorf("reported %v", e)
			}
			r.cli("policy", "rm", r.in) // the next message has no time limit
			r.fill(r.in, 1)
			r.take(r.out, 1)
			p.stop()
		})
	}
}

func TestHandlerMayCommitItself(t *testing.T) {
	r := newClient(t)
	r.fill(r.in, 3)
	p := r.start(oncemq.ConsumeOptions{}, func(ctx context.Context, tx *oncemq.Tx, d *oncemq.Delivery) error {
		check(forward(r.out)(ctx, tx, d))
		if d.Message.Value == "0" {
			return tx.Commit(ctx)
		}
		xid := oncemq.XID(tx.ID().String())
		return errors.Join(tx.Prepare(ctx, xid), r.client.CommitPrepared(ctx, xid))
	})
	r.take(r.out, 3)
	p.stop()
	r.wantDepth(r.in, 0)
	if len(p.reported) > 0 {
		t.Errorf("reported %v", <-p.reported)
	}
}

func TestHandlerMayCloseItsSender(t *testing.T) {
	r := newClient(t)
	r.fill(r.in, 3)
	p := r.start(oncemq.ConsumeOptions{}, func(ctx context.Context, tx *oncemq.Tx, d *oncemq.Delivery) error {
		out := must(tx.Session().Sender(ctx, r.out))
		if err := errors.Join(tx.Send(ctx, out, d.Message), out.Close(ctx)); err != nil {
			return oncemq.Reject(err)
		}
		return nil
	})
	if got := bodies(r.take(r.out, 3)); got != "012" {
		t.Errorf("forwarded %s", got)
	}
	p.stop()
}

func TestWorkerOutlastsASessionThatItsHandlerCloses(t *testing.T) {
	r := newClient(t)
	r.fill(r.in, 2)
	var closed atomic.Bool
	p := r.start(oncemq.ConsumeOptions{}, func(ctx context.Context, tx *oncemq.Tx, d *oncemq.Delivery) error {
		if !closed.Swap(true) {
			return tx.Session().Close(ctx)
		}
		return forward(r.out)(ctx, tx, d)
	})
	if got := bodies(r.take(r.out, 2)); got != "01" {
		t.Errorf("forwarded %s", got)
	}
	p.stop()
}

func TestLongHandlers(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	flags := []string{"--tx-idle-timeout", "15s", "--tx-timeout", "40s"}
	node := cluster.StartWith(t, localcluster.Config{Dir: t.TempDir(), Nodes: 1, Flags: flags})
	waitAfterSending := func(r *testClient) oncemq.Handler {
		return func(ctx context.Context, tx *oncemq.Tx, m *oncemq.Delivery) error {
			check(forward(r.out)(ctx, tx, m))
			<-ctx.Done()
			return ctx.Err()
		}
	}
	t.Run("are-told-at-the-limit", func(t *testing.T) {
		t.Parallel()
		var rigs []*testClient
		for _, own := range []time.Duration{0, waitTimeout} { // told by the client's clock, and by the broker
			r := newClientOn(t, node.Cluster)
			r.in += own.String()
			r.cli("policy", "set", r.in, "max-failures=1")
			r.fill(r.in, 1)
			r.start(oncemq.ConsumeOptions{HandlerTimeout: own}, waitAfterSending(r))
			rigs = append(rigs, r)
		}
		rigs[0].wantDeadLetter("max-failures", "40s")
		rigs[1].wantDeadLetter("max-failures", "(tx-timeout)")
	})
}

func TestCloseWithAnEndedContextCountsNoFailure(t *testing.T) {
	r := newClient(t)
	r.fill(r.in, 1)
	c := r.dial(oncemq.Credentials{})
	must(must(must(c.OpenSession(r.ctx, nil)).NewReceiver(r.ctx, r.in, nil)).Receive(r.ctx))
	ended, cancel := context.WithCancel(r.ctx)
	cancel()
	_ = c.Close(ended) // on a busy machine the broker's answer may be late
	if d := r.take(r.in, 1)[0]; d.DeliveryCount() != 0 {
		t.Errorf("the delivery count is %d", d.DeliveryCount())
	}
}

func TestMessageThatExpiresInTheBufferIsNotReceived(t *testing.T) {
	t.Parallel()
	const life = time.Second
	for name, m := range map[string]func() *oncemq.Message{
		"TTL":       func() *oncemq.Message { return &oncemq.Message{TTL: life} },
		"ExpiresAt": func() *oncemq.Message { return &oncemq.Message{ExpiresAt: time.Now().Add(life)} },
		"policy":    func() *oncemq.Message { return &oncemq.Message{} },
	} {
		t.Run(name, func(t *testing.T) {
			r := newClient(t)
			policy := []string{"policy", "set", r.in, "expiry-address=" + r.out}
			if name == "policy" {
				policy = append(policy, fmt.Sprint("default-ttl=", life.Milliseconds()))
			}
			r.cli(policy...)
			in := must(r.session.NewReceiver(r.ctx, r.in, nil))
			out := must(r.session.Sender(r.ctx, r.in))
			check(out.Send(r.ctx, m()))
			check(out.Send(r.ctx, &oncemq.Message{Subject: "lasts", TTL: time.Hour}))
			// A second message, which is never delivered and has twice the TTL, shows when the first has
			// expired.
			r.cli("policy", "set", r.in+".clock", "expiry-address="+r.out+".clock")
			check(must(r.session.Sender(r.ctx, r.in+".clock")).Send(r.ctx, &oncemq.Message{TTL: 2 * life}))
			r.take(r.out+".clock", 1)
			if d := must(in.Receive(r.ctx)); d.Message.Subject != "lasts" {
				t.Fatalf("received %+v", d.Message)
			}
			r.take(r.out, 1) // in its expiry queue, it can be received
		})
	}
}
