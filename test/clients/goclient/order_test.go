package goclient

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"testing"
	"time"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/localcluster"
	"github.com/oncemq/oncemq/internal/transport/faultproxy"
)

var errBankIsDown = errors.New("the bank is down")

// waysBack has the ways in which a receive loop returns a message, with the failures that each counts.
var waysBack = map[string]struct {
	failures uint32
	giveBack func(*testClient, *oncemq.Delivery)
}{
	"Fail":    {1, func(r *testClient, d *oncemq.Delivery) { check(d.Fail(r.ctx, errBankIsDown)) }},
	"Release": {0, func(r *testClient, d *oncemq.Delivery) { check(d.Release(r.ctx)) }},
	"Modify": {1, func(r *testClient, d *oncemq.Delivery) {
		check(d.Modify(r.ctx, oncemq.Modification{Failed: true}))
	}},
	"RetryLater": {0, func(r *testClient, d *oncemq.Delivery) { check(d.Fail(r.ctx, oncemq.RetryLater(errBankIsDown))) }},
	"Rollback": {1, func(r *testClient, d *oncemq.Delivery) {
		tx := must(r.session.Begin(r.ctx))
		check(tx.Accept(d))
		check(tx.Rollback(r.ctx))
	}},
	"CommittedRelease": {0, func(r *testClient, d *oncemq.Delivery) {
		check(r.session.InTx(r.ctx, func(tx *oncemq.Tx) error { return tx.Release(d) }))
	}},
	"RefusedCommit": {0, func(r *testClient, d *oncemq.Delivery) {
		r.cli("policy", "set", r.out, "max-messages=1", "when-full=refuse")
		err := r.session.InTx(r.ctx, func(tx *oncemq.Tx) error {
			m := oncemq.NewText("one of two")
			return errors.Join(tx.Accept(d), tx.SendTo(r.ctx, r.out, m), tx.SendTo(r.ctx, r.out, m))
		})
		if !errors.Is(err, oncemq.ErrRolledBack) {
			r.Fatalf("the commit returned %v", err)
		}
	}},
}

// sendSteps sends messages that are numbered from first to last. Their size keeps some of a prefetch on the wire.
func (r *testClient) sendSteps(to, group string, first, last int) {
	check(r.session.InTx(r.ctx, func(tx *oncemq.Tx) error {
		for step := first; step <= last; step++ {
			m := &oncemq.Message{Subject: fmt.Sprint(step), GroupID: group, Value: make([]byte, 16<<10)}
			check(tx.SendTo(r.ctx, to, m))
		}
		return nil
	}))
}

func (r *testClient) wantStep(in *oncemq.Receiver, step int, failures uint32) *oncemq.Delivery {
	r.Helper()
	d := must(in.Receive(r.ctx))
	if d.Message.Subject != fmt.Sprint(step) || d.DeliveryCount() > failures {
		r.Fatalf("got step %s after %d failures, want step %d after %d", d.Message.Subject, d.DeliveryCount(), step, failures)
	}
	return d
}

// keepsOrder returns every tenth step once. It sends the later half just before the first one goes back.
func (r *testClient) keepsOrder(to, from, group string, failures uint32, giveBack func(*testClient, *oncemq.Delivery)) {
	const steps = 30
	in := must(r.session.NewReceiver(r.ctx, from, nil))
	r.sendSteps(to, group, 1, steps/2)
	for step := 1; step <= steps; step++ {
		d := r.wantStep(in, step, 0)
		if step == 1 {
			r.sendSteps(to, group, steps/2+1, steps)
		}
		if step%10 == 1 {
			giveBack(r, d)
			d = r.wantStep(in, step, max(failures, 1)) // a rollback at a full queue raises the count too
		}
		check(d.Accept(r.ctx))
	}
}

func TestNoPrefetchedMessageOvertakesOneThatGoesBack(t *testing.T) {
	t.Parallel()
	for name, way := range waysBack {
		t.Run(name+"InGroup", func(t *testing.T) {
			r := newClient(t)
			r.setInputPolicy(adminapi.Settings{"max-failures": way.failures + 1})
			r.keepsOrder(r.in, r.in, "alice", way.failures, way.giveBack)
		})
		t.Run(name+"InExclusiveQueue", func(t *testing.T) {
			r := newClient(t)
			r.setInputPolicy(adminapi.Settings{"exclusive": true, "max-failures": way.failures + 1})
			r.keepsOrder(r.in, r.in, "", way.failures, way.giveBack)
		})
	}
}

func TestGroupWaitsForRetryAfterInAQueueAndInAPrivateSubscription(t *testing.T) {
	t.Parallel()
	for name, prefix := range map[string]string{"Queue": "", "Topic": "topic://"} {
		t.Run(name, func(t *testing.T) {
			r := newClient(t)
			address := prefix + r.out // it has no policy
			r.keepsOrder(address, address, "alice", 0, func(r *testClient, d *oncemq.Delivery) {
				check(d.Fail(r.ctx, oncemq.RetryAfter(50*time.Millisecond)))
			})
		})
	}
}

func TestFailureLeavesThePrefetchOfUnorderedMessagesAlone(t *testing.T) {
	r := newClient(t)
	r.cli("policy", "set", r.in, "max-failures=2")
	r.sendSteps(r.in, "", 1, 3)
	in := must(r.session.NewReceiver(r.ctx, r.in, nil))
	first, second := r.wantStep(in, 1, 0), r.wantStep(in, 2, 0)
	check(errors.Join(first.Fail(r.ctx, errBankIsDown), second.Accept(r.ctx)))
	if r.wantStep(in, 3, 0).Redelivered() {
		t.Error("the third message has gone back too")
	}
}

// The broker learns of the failure only after the resume, when the group has a new message for the new credit.
func TestGroupKeepsItsOrderIfItsMessageFailsDuringAFailover(t *testing.T) {
	r := newClient(t)
	r.cli("policy", "set", r.in, "max-failures=2")
	proxy := &faultproxy.Proxy{Addr: must(localcluster.FreeAddrs(1))[0], Target: shared.Nodes()[0].AMQP}
	check(proxy.Listen())
	t.Cleanup(proxy.Close)
	client := must(oncemq.Dial(r.ctx, "amqp://"+proxy.Addr, &oncemq.Config{
		Logger:   slog.New(slog.DiscardHandler),
		Failover: oncemq.Failover{IgnoreServerList: true, MaxBackoff: 20 * time.Millisecond, Silence: waitTimeout},
	}))
	t.Cleanup(func() { _ = client.Close(context.Background()) })
	in := must(must(client.OpenSession(r.ctx, nil)).NewReceiver(r.ctx, r.in, nil))
	r.sendSteps(r.in, "alice", 1, 5)
	first := r.wantStep(in, 1, 0)

	proxy.StopListening()
	proxy.Cut()
	brief, cancel := context.WithTimeout(r.ctx, 100*time.Millisecond)
	defer cancel()
	if err := first.Fail(brief, errBankIsDown); !errors.Is(err, context.DeadlineExceeded) {
		t.Fatalf("Fail returned %v without a connection", err)
	}
	r.sendSteps(r.in, "alice", 6, 6)
	check(proxy.Listen())
	for step := 1; step <= 6; step++ {
		check(r.wantStep(in, step, 1).Accept(r.ctx))
	}
}
