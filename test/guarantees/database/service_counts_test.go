package database

import (
	"context"
	"database/sql"
	"fmt"
	"math"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/testing/testkit"
	"github.com/oncemq/oncemq/oncesql"
	"github.com/oncemq/oncemq/test/harness/cluster"
)

// leastCost returns the fewest round trips of several calls. Others prepare statements, follow a pause, or overlap with
// background work.
func leastCost(count func() int64, calls int, call func()) float64 {
	least := int64(math.MaxInt64)
	for range calls {
		before := count()
		call()
		least = min(least, count()-before)
	}
	return float64(least)
}

func TestGoServiceSharesItsRoundTrips(t *testing.T) {
	t.Parallel()
	b, db := newBroker(t), newDatabase(t, "pgx")
	m, dsn := startMeter(t, db.DSN)
	s := newGoService(t, b.URLs(), dsn, oncesql.ServiceOptions{NoRelay: true})
	listener := must(pgx.Connect(b.ctx, db.DSN))
	defer func() { check(listener.Close(b.ctx)) }()
	must(listener.Exec(b.ctx, "LISTEN oncemq_outbox"))
	cost := func(calls int, fn func(context.Context, pgx.Tx) error) float64 {
		least := math.Inf(1)
		for range calls {
			least = min(least, leastCost(m.roundTrips.Load, 1, func() { check(s.Transaction(b.ctx, fn)) }))
			// On a slow machine, each commit's notification would otherwise count for the next call.
			limited, cancel := context.WithTimeout(b.ctx, time.Second)
			_, _ = listener.WaitForNotification(limited) // the service gives it up if it takes longer
			cancel()
		}
		return least
	}
	for group, most := range map[string]float64{"": 2, "g": 3} {
		wantBetween(t, "a row and a send", cost(50, func(ctx context.Context, tx pgx.Tx) error {
			check(bookSale(ctx, tx, purchase{1}))
			return s.Send(ctx, tx, "out", 1, &oncemq.Message{GroupID: group})
		}), 2, most)
	}
	for _, inGroups := range []bool{false, true} {
		all, _ := manySends(2000, inGroups)
		wantBetween(t, "2,000 sends", cost(2, func(ctx context.Context, tx pgx.Tx) error {
			for _, x := range all {
				check(s.Send(ctx, tx, x.Address, x.Value, x.Fields))
			}
			return nil
		}), 2, 20)
	}

	oncesql.Handle(s.Service, "sales", nil, bookSale)
	check(s.Start(b.ctx))
	wantBetween(t, "a message with one insert", leastCost(m.roundTrips.Load, 10, func() {
		b.send("sales", &oncemq.Message{ID: newName(), Value: "{}"})
		until("it is handled", func() bool { return b.depth("sales") == 0 })
	}), 3, 3)
}

func TestSendAllTakesFewRoundTripsWithDatabaseSQL(t *testing.T) {
	onServers(t, func(t *testing.T, b *broker, db database) {
		n, through := newNetwork(t, db)
		s := must(oncesql.NewService("shop", noBroker, db.reopen(t, through.DSN).DB, nil))
		all, _ := manySends(2000, true)
		count, most := n.roundTrips.Load, 30.0
		if db.source.Driver == "pgx" {
			m, dsn := startMeter(t, db.DSN)
			s, count, most = must(oncesql.NewService("shop", noBroker, db.reopen(t, dsn).DB, nil)), m.roundTrips.Load, 20
		}
		wantBetween(t, "round trips", leastCost(count, 2, func() {
			check(s.Transaction(b.ctx, func(ctx context.Context, tx *sql.Tx) error { return s.SendAll(ctx, tx, all) }))
		}), 2, most)
	})
}

// It polls four times a second, and reads the claim on its outbox once.
func TestAnIdleGoServiceRunsOneStatementForEachPoll(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	b, db := newBroker(t), newDatabase(t, "pgx")
	m, dsn := startMeter(t, db.DSN)
	s := newGoService(t, b.URLs(), dsn, oncesql.ServiceOptions{})
	check(s.Start(b.ctx))
	check(s.place(b.ctx, "out", 1))
	until("it is sent", func() bool { return db.count("oncemq.outbox") == 0 })
	cluster.Hold(2 * time.Second)
	before, began := m.statements.Load(), time.Now()
	cluster.Hold(10 * time.Second)
	wantBetween(t, "statements a second", float64(m.statements.Load()-before)/time.Since(began).Seconds(), 0.1, 5+1)
}

func TestGoServiceNotifiesOnlyAfterItsCommitAndWithoutARelay(t *testing.T) {
	t.Parallel()
	b, db := newBroker(t), newDatabase(t, "pgx")
	listener := must(pgx.Connect(b.ctx, db.DSN))
	defer func() { check(listener.Close(b.ctx)) }()
	must(listener.Exec(b.ctx, "LISTEN oncemq_outbox"))
	relaying := newGoService(t, b.URLs(), db.DSN, oncesql.ServiceOptions{})
	check(relaying.Start(b.ctx))
	until("the service is connected", func() bool { return relaying.Health(b.ctx).Broker })
	check(relaying.place(b.ctx, "out", 1))
	must(db.Exec("NOTIFY oncemq_outbox, 'first'"))
	want(t, "the first notification", must(listener.WaitForNotification(b.ctx)).Payload, "first")

	sender := newGoService(t, noBroker, db.DSN, oncesql.ServiceOptions{NoRelay: true})
	check(sender.place(b.ctx, "out", 2))
	check(sender.Stop(b.ctx))
	want(t, "the next", must(listener.WaitForNotification(b.ctx)).Payload, "")
}

// A relay that only polled would need a poll for each step.
func TestGoServiceWakesItsRelay(t *testing.T) {
	const steps, poll = 40, 250 * time.Millisecond
	onEach(t, func(t *testing.T, b *broker, db database) {
		options := &oncesql.ServiceOptions{Client: oncemq.Config{Failover: patient}}
		s := must(oncesql.NewService("shop", b.URLs(), db.DB, options))
		check(s.Start(b.ctx))
		defer func() { check(s.Stop(b.ctx)) }()
		in, least := b.receiver("out"), time.Hour
		for i := 0; i < steps && least > poll/4; i++ {
			cluster.Hold(poll / 10) // the relay has finished its pass, and its next poll is far off
			check(s.Transaction(b.ctx, func(ctx context.Context, tx *sql.Tx) error { return s.Send(ctx, tx, "out", i, nil) }))
			began := time.Now()
			check(must(in.Receive(b.ctx)).Accept(b.ctx))
			if i > 2 {
				least = min(least, time.Since(began))
			}
		}
		want(t, fmt.Sprint("the fastest step, of ", least, ", needs no poll"), least <= poll/4, true)
	})
}
