package goclient

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/client"
	"github.com/oncemq/oncemq/internal/testing/testkit"
	"github.com/oncemq/oncemq/test/harness/cluster"
)

// relay is forward through the anonymous relay, whose refusals come only with the commit.
func relay(address string) oncemq.Handler {
	return func(ctx context.Context, tx *oncemq.Tx, d *oncemq.Delivery) error {
		d.Message.To = address
		return forward("")(ctx, tx, d)
	}
}

// flattened is forward in a program that formats its errors with %v.
func flattened(address string) oncemq.Handler {
	return func(ctx context.Context, tx *oncemq.Tx, d *oncemq.Delivery) error {
		if err := forward(address)(ctx, tx, d); err != nil {
			return errors.New("forwarding: " + err.Error())
		}
		return nil
	}
}

var senders = map[string]func(string) oncemq.Handler{"sender": forward, "relay": relay, "flattened": flattened}

// outlasts checks that a handler's obstacle is reported, costs no message, and keeps the order until repair removes it.
func (r *testClient) outlasts(opts oncemq.ConsumeOptions, fn oncemq.Handler, text string, repair func()) {
	r.Helper()
	r.fill(r.in, 5)
	p := r.start(opts, fn)
	for range 3 {
		if e := p.await(text); !oncemq.IsRetryLater(e) || e.Delivery == nil {
			r.Fatalf("%v: want an error for a message that is retried later", e)
		}
	}
	r.wantDepth("DLQ."+r.in, 0)
	repair()
	if got := bodies(r.take(r.out, 5)); got != "01234" {
		r.Errorf("forwarded %s", got)
	}
	p.stop()
	r.wantDepth("DLQ."+r.in, 0)
}

func TestMissingAddressDoesNotCount(t *testing.T) {
	t.Parallel()
	for name, handler := range senders {
		t.Run(name, func(t *testing.T) {
			r := newClient(t)
			r.cli("policy", "set", r.out, "auto-create=false")
			opts := oncemq.ConsumeOptions{Prefetch: len(name) % 2 * 10} // with and without a buffer
			r.outlasts(opts, handler(r.out), "amqp:not-found", func() { r.cli("queue", "create", r.out) })
		})
	}
}

func TestMissingPermissionDoesNotCount(t *testing.T) {
	t.Parallel()
	node := cluster.Start(t, 1)
	for name, handler := range senders {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newClientOn(t, node.Cluster)
			r.cli("user", "add", name, "--password-file", "-")
			r.cli("grant", "set", name, r.in+"=consume")
			r.client = r.dial(oncemq.Credentials{User: name, Password: "a long password"})
			r.outlasts(oncemq.ConsumeOptions{}, handler(r.out), "amqp:unauthorized-access", func() {
				r.cli("grant", "set", name, r.out+"=send,create")
			})
		})
	}
}

func TestFullAddressDoesNotCount(t *testing.T) {
	t.Parallel()
	for policy, text := range map[string]string{"refuse": "resource limit", "hold": "while waiting to send"} {
		t.Run(policy, func(t *testing.T) {
			r := newClient(t)
			r.cli("policy", "set", r.out, "max-messages=1", "when-full="+policy)
			r.fill(r.out, 1)
			var repaired atomic.Bool
			blocked := func(ctx context.Context, tx *oncemq.Tx, d *oncemq.Delivery) error {
				out, err := tx.Session().Sender(ctx, r.out)
				if err != nil {
					return err
				}
				if policy == "hold" && !repaired.Load() { // the send can only run into this limit
					var cancel context.CancelFunc
					ctx, cancel = context.WithTimeout(ctx, 200*time.Millisecond)
					defer cancel()
				}
				return tx.Send(ctx, out, d.Message)
			}
			r.outlasts(oncemq.ConsumeOptions{}, blocked, text, func() {
				repaired.Store(true)
				in := must(r.session.NewReceiver(r.ctx, r.out, &oncemq.ReceiverOptions{Prefetch: 1}))
				d := must(in.Receive(r.ctx))
				r.cli("policy", "rm", r.out)
				check(errors.Join(d.Accept(r.ctx), in.Close(r.ctx)))
			})
		})
	}
}

// The wait for a full address outlasts a limit that is meant for slow handlers.
func TestTimeoutsDoNotCountAWaitForCredit(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	for name, timeout := range map[string]time.Duration{"HandlerTimeout": 15 * time.Second, "settle-timeout": 0} {
		t.Run(name, func(t *testing.T) {
			r := newClient(t)
			r.cli("policy", "set", r.out, "max-messages=1", "when-full=hold")
			r.cli("policy", "set", r.in, "max-failures=1", "settle-timeout=30s")
			r.fill(r.out, 1)
			r.fill(r.in, 1)
			p := r.start(oncemq.ConsumeOptions{HandlerTimeout: timeout}, forward(r.out))
			e := p.await("")
			for strings.Contains(e.Error(), "still running") {
				e = p.await("")
			}
			p.stop()
			if !oncemq.IsRetryLater(e) || !strings.Contains(e.Error(), "full") {
				t.Errorf("reported %v, want a full address", e)
			}
			r.wantDepth(r.in, 1)
		})
	}
}

func TestNilPointerAsAnErrorCountsAsAPanic(t *testing.T) {
	r := newClient(t)
	r.fill(r.in, 1)
	r.start(oncemq.ConsumeOptions{}, func(context.Context, *oncemq.Tx, *oncemq.Delivery) error {
		var refusal *oncemq.Error
		return refusal
	})
	_ = r.take("DLQ."+r.in, 1)
}

func TestWaitingForARetryStaysWithinTheSettleTimeout(t *testing.T) {
	testkit.LongOnly(t)
	r := newClient(t)
	r.cli("policy", "set", r.in, "max-failures=1", "settle-timeout=19s")
	r.fill(r.in, 1)
	var runs atomic.Int32
	opts := oncemq.ConsumeOptions{MaxBackoff: time.Minute}
	p := r.start(opts, func(ctx context.Context, tx *oncemq.Tx, d *oncemq.Delivery) error {
		if runs.Add(1) <= 9 { // the last pause is at least 19.2 s
			return oncemq.RetryLater(errors.New("not yet"))
		}
		return forward(r.out)(ctx, tx, d)
	})
	r.take(r.out, 1)
	p.stop()
	r.wantDepth("DLQ."+r.in, 0)
}

func TestFullReplyQueueDoesNotStopOtherRequests(t *testing.T) {
	r := newClient(t)
	r.cli("policy", "set", r.out, "max-messages=1")
	r.fill(r.out, 1)
	check(must(r.session.Sender(r.ctx, r.in)).Send(r.ctx, &oncemq.Message{ReplyTo: r.out}))
	echo := func(_ context.Context, _ *oncemq.Tx, d *oncemq.Delivery) (*oncemq.Message, error) {
		return d.Message, nil
	}
	p := r.launch(oncemq.ConsumeOptions{}, func(ctx context.Context, opts *oncemq.ConsumeOptions) error {
		return oncemq.ReplyWith(ctx, r.client, r.in, opts, echo)
	})
	if full, ok := errors.AsType[*client.FullError](p.await("resource limit")); !ok || full.Address != r.out {
		t.Errorf("the error names the full address as %v", full)
	}
	if reply := must(must(r.client.NewRequester(r.ctx, r.in)).Request(r.ctx, oncemq.NewText("hi"))); reply.Value != "hi" {
		t.Errorf("the reply is %v", reply.Value)
	}
	r.take(r.out, 2)
}

func TestDeadLetterSaysWhy(t *testing.T) {
	t.Parallel()
	const limit, rejected = "max-failures", "rejected"
	type call struct {
		ctx context.Context
		tx  *oncemq.Tx
		d   *oncemq.Delivery
		out *oncemq.Sender
	}
	bad := errors.New("no such fruit")
	for name, test := range map[string]struct {
		reason, description string
		handle              func(c call) error
	}{
		"long-error": {limit, "no such fruit", func(call) error {
			return fmt.Errorf("\xff%s: %w", strings.Repeat("ü", 5000), bad)
		}},
		"panic":     {limit, "panicked: no such fruit", func(call) error { panic(bad) }},
		"rollback":  {limit, "rolled its transaction back", func(c call) error { return c.tx.Rollback(c.ctx) }},
		"tx.Reject": {rejected, "no such fruit", func(c call) error { return c.tx.Reject(c.d, bad.Error()) }},
		"tx.Fail":   {rejected, "no such fruit", func(c call) error { return c.tx.Fail(c.ctx, oncemq.Reject(bad)) }},
		"d.Fail":    {limit, "no such fruit", func(c call) error { return c.d.Fail(c.ctx, bad) }},
		"d.Reject-and-error": {rejected, "no such fruit", func(c call) error {
			return errors.Join(c.d.Reject(c.ctx, bad.Error()), errors.New("giving up"))
		}},
		"d.Accept-and-error": {limit, "no such fruit", func(c call) error { return errors.Join(c.d.Accept(c.ctx), bad) }},
		"duplicate": {limit, "duplicate", func(c call) error {
			m := &oncemq.Message{DuplicateID: "same"}
			return errors.Join(c.tx.Send(c.ctx, c.out, m), c.tx.Send(c.ctx, c.out, m))
		}},
		"too-large": {limit, "too large", func(c call) (err error) {
			for i := 0; i <= 100_000 && err == nil; i++ {
				err = c.tx.Send(c.ctx, c.out, c.d.Message)
			}
			return err
		}},
	} {
		t.Run(name, func(t *testing.T) {
			if name == "too-large" {
				testkit.LongOnly(t)
			}
			r := newClient(t)
			r.setInputPolicy(adminapi.Settings{"max-failures": 2})
			if name == "duplicate" {
				r.cli("policy", "set", r.out, "on-duplicate=reject")
			}
			r.fill(r.in, 1)
			p := r.start(oncemq.ConsumeOptions{}, func(ctx context.Context, tx *oncemq.Tx, d *oncemq.Delivery) error {
				return test.handle(call{ctx, tx, d, must(tx.Session().Sender(r.ctx, r.out))})
			})
			r.wantDeadLetter(test.reason, test.description)
			p.stop()
			r.wantDepth(r.out, 0)
		})
	}
}

func TestInTxTreatsErrorsAsConsumeDoes(t *testing.T) {
	r := newClient(t)
	r.cli("policy", "set", r.out, "auto-create=false")
	r.fill(r.in, 2)
	in := must(r.session.NewReceiver(r.ctx, r.in, &oncemq.ReceiverOptions{Prefetch: 1}))
	attempt := func(fn func(ctx context.Context, cancel func(), tx *oncemq.Tx, d *oncemq.Delivery) error) {
		d := must(in.Receive(r.ctx))
		ctx, cancel := context.WithCancel(r.ctx)
		defer cancel()
		if r.session.InTx(ctx, func(tx *oncemq.Tx) error { check(tx.Accept(d)); return fn(ctx, cancel, tx, d) }) == nil {
			t.Fatal("committed")
		}
	}
	for _, handler := range senders {
		attempt(func(ctx context.Context, _ func(), tx *oncemq.Tx, d *oncemq.Delivery) error {
			return handler(r.out)(ctx, tx, d)
		})
	}
	for _, result := range []error{nil, context.Canceled, oncemq.RetryLater(errors.New("down"))} {
		attempt(func(_ context.Context, cancel func(), _ *oncemq.Tx, _ *oncemq.Delivery) error {
			cancel()
			return result
		})
	}
	r.wantDepth("DLQ."+r.in, 0)
	bad := errors.New("bad")
	for reason, err := range map[string]error{"max-failures": bad, "rejected": oncemq.Reject(bad)} {
		attempt(func(context.Context, func(), *oncemq.Tx, *oncemq.Delivery) error { return err })
		r.wantDeadLetter(reason, "bad")
	}
}
