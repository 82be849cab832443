package goclient

import (
	"errors"
	"strconv"
	"strings"
	"testing"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/testing/testkit"
	"github.com/oncemq/oncemq/test/harness/cluster"
)

// acceptInTx accepts the input queue's first n messages in a new transaction, and checks that they come in order.
func (r *testClient) acceptInTx(in *oncemq.Receiver, n int) *oncemq.Tx {
	r.Helper()
	tx := must(r.session.Begin(r.ctx))
	for i := range n {
		d := must(in.Receive(r.ctx))
		if got := d.Message.Value; got != strconv.Itoa(i) {
			r.Fatalf("message %d is %q", i, got)
		}
		check(tx.Accept(d))
	}
	return tx
}

func TestBatchJobMovesFiftyThousandMessagesInOneTransaction(t *testing.T) {
	testkit.LongOnly(t)
	const n = 50_000
	r := newClient(t)
	r.fill(r.in, n)
	tx := r.acceptInTx(must(r.session.NewReceiver(r.ctx, r.in, nil)), n)
	out := must(r.session.Sender(r.ctx, r.out))
	for range n {
		check(tx.Send(r.ctx, out, oncemq.NewText("done")))
	}
	check(tx.Commit(r.ctx))
	r.wantDepth(r.in, 0)
	r.wantDepth(r.out, n)
}

func TestBatchJobPastTheLimitGetsNoMessageTwice(t *testing.T) {
	testkit.LongOnly(t)
	const limit, extra = 100_000, 3000
	r := newClient(t)
	r.cli("policy", "set", r.in, "max-failures=2")
	r.fill(r.in, limit)
	r.fill(r.in, extra)
	in := must(r.session.NewReceiver(r.ctx, r.in, nil))
	tx := r.acceptInTx(in, limit)
	for i := range extra {
		d := must(in.Receive(r.ctx))
		if got := d.Message.Value; got != strconv.Itoa(i) {
			t.Fatalf("message %d past the limit is %q", i, got)
		}
		check(tx.Accept(d))
	}
	if err := tx.Commit(r.ctx); !errors.Is(err, oncemq.ErrRolledBack) || !strings.Contains(err.Error(), "100,000") {
		t.Fatalf("the commit returned %v", err)
	}
	check(r.acceptInTx(in, extra).Commit(r.ctx))
	r.wantDepth(r.in, limit)
}

// The receiver holds more deliveries than one frame can list.
func TestBatchJobIsRolledBackByAFailoverAndCanBeRepeated(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	const n = 50_000
	c := cluster.Start(t, 1)
	r := newClientOn(t, c.Cluster)
	r.fill(r.in, n)
	in := must(r.session.NewReceiver(r.ctx, r.in, nil))
	tx := r.acceptInTx(in, n)
	c.Nodes[0].Kill()
	c.Nodes[0].StartAndWait()
	if err := tx.Commit(r.ctx); !errors.Is(err, oncemq.ErrRolledBack) {
		t.Fatalf("the commit returned %v", err)
	}
	check(r.acceptInTx(in, n).Commit(r.ctx))
	r.wantDepth(r.in, 0)
	r.wantDepth("DLQ."+r.in, 0)
}
