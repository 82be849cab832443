package history

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/message/forward"
	"github.com/oncemq/oncemq/internal/testing/testkit"
)

// booking is what a worker knows of the commit that consumed an order.
type booking struct {
	client string
	tx     oncemq.TxID
}

// ledger has the workers' own account of their commits, for which they ask the broker nothing.
type ledger struct {
	byOrder             sync.Map // of booking
	commits, rolledBack atomic.Int64
}

// work turns orders into receipts, one for each token from allowed. It rolls back the first attempt at some orders.
func (l *ledger) work(ctx context.Context, client *oncemq.Client, allowed <-chan struct{}) error {
	session := must(client.OpenSession(ctx, nil))
	orders := must(session.NewReceiver(ctx, "orders", &oncemq.ReceiverOptions{Prefetch: 4}))
	receipts := must(session.Sender(ctx, "receipts"))
	for {
		d, err := orders.Receive(ctx)
		if err != nil {
			return err
		}
		n := numberOf(d.Message)
		tx := must(session.Begin(ctx))
		err = errors.Join(tx.Accept(d), tx.Send(ctx, receipts, &oncemq.Message{ID: fmt.Sprint("receipt-", n), Value: n}))
		if err != nil || n%50 == 0 && !d.Redelivered() {
			err = errors.Join(oncemq.ErrRolledBack, tx.Rollback(ctx))
		} else {
			err = tx.Commit(ctx)
		}
		if errors.Is(err, oncemq.ErrRolledBack) {
			l.rolledBack.Add(1)
			continue
		} else if err != nil {
			return err
		}
		if _, twice := l.byOrder.Swap(n, booking{client.ClientID(), tx.ID()}); twice {
			return fmt.Errorf("order %d was committed twice", n)
		}
		l.commits.Add(1)
		select {
		case <-allowed:
		case <-ctx.Done():
		}
	}
}

func TestEachOrderHasOneRecordAndItsChainThroughKills(t *testing.T) {
	orders, kills := testkit.Count(400, 4000, 100_000), testkit.Count(1, 4, 20)
	s := newSite(t, 3)
	s.send("orders", 1, orders, order)

	var l ledger
	var workers sync.WaitGroup
	allowed := make(chan struct{}, orders)
	ctx, stop := context.WithCancel(s.ctx)
	defer workers.Wait()
	defer stop()
	for i := range testkit.ByForm(6, 30) {
		client := s.Dial("amqp://"+s.Nodes[i%3].AMQP+","+s.URLs(), &oncemq.Config{ClientID: fmt.Sprint("billing-", i)})
		workers.Go(func() {
			if err := l.work(ctx, client, allowed); ctx.Err() == nil {
				t.Error(err)
			}
		})
	}
	share := orders / kills
	for kill := range kills {
		victim := s.victim(kill)
		for range share {
			allowed <- struct{}{}
		}
		s.Await("the workers are busy", func() bool { return int(l.commits.Load()) >= kill*share+share/4 })
		victim.Kill()
		victim.StartAndWait()
	}
	s.Await("all orders are consumed", func() bool { return int(l.commits.Load()) == orders })
	s.consume("receipts", orders)

	consumed, sent := s.records("orders", orders), s.records("receipts", orders)
	commits := map[uint64]bool{}
	for _, n := range numbers(1, orders) {
		r, want := consumed[n], l.bookingOf(n)
		if r.Reason != forward.Consumed || r.Client != want.client || r.Transaction != want.tx.String() ||
			r.Sent != 1 || r.Commit != sent[n].SentBy || commits[r.Commit] || n%50 == 0 && r.Attempts < 2 {
			t.Fatalf("order %d: %+v\nits receipt: %+v\nthe ledger: %s in %s", n, r, sent[n], want.client, want.tx)
		}
		commits[r.Commit] = true
	}
	traced := 0
	for n := 1; n <= orders; n += orders / testkit.ByNight(2, 20) {
		s.wantChain(fmt.Sprint("order-", n), n, l.bookingOf(n))
		s.wantChain(fmt.Sprint("receipt-", n), n, l.bookingOf(n))
		traced++
	}
	t.Logf("%d orders, %d kills, %d rollbacks: one record each, and all chains agree with the ledger; %d traced both ways",
		orders, kills, l.rolledBack.Load(), traced)
}

func (l *ledger) bookingOf(n int) booking {
	found, _ := l.byOrder.Load(n)
	return found.(booking)
}

func (s *site) wantChain(id string, n int, want booking) {
	steps := must(s.api().Chain(s.ctx, adminapi.ChainQuery{ID: id}, nil)).Steps
	if len(steps) != 2 || *steps[0].Message.ID != fmt.Sprint("order-", n) || steps[0].Client != want.client ||
		steps[0].Transaction != want.tx.String() || *steps[1].Message.ID != fmt.Sprint("receipt-", n) {
		s.t.Fatalf("the trace of %s: %+v\nthe ledger: %s in %s", id, steps, want.client, want.tx)
	}
}
