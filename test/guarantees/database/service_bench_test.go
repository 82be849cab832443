package database

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/jackc/pgx/v5/stdlib"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/oncesql"
	"github.com/oncemq/oncemq/oncesql/oncepgx"
	"github.com/oncemq/oncemq/test/bench/interleave"
)

const benchWorkers, benchMessages = 8, 3000

// benchProgram books the purchases of the queue "in", and sends each on. It calls handled for each, until ctx ends.
type benchProgram func(ctx context.Context, urls, dsn string, handled func())

// BenchmarkGoService compares the rate of a service with that of the separate calls.
func BenchmarkGoService(b *testing.B) {
	node := newBrokerFor(b, time.Hour)
	programs := []benchProgram{bookWithSeparateCalls, bookWithService}
	var separate, ratios []float64
	for round := range benchPairs {
		var rates [2]float64
		for _, i := range interleave.Order(round, []int{0, 1}) {
			rates[i] = rateOf(node, newDatabase(b, "pgx"), programs[i])
		}
		separate = append(separate, rates[0])
		ratios = append(ratios, rates[1]/rates[0])
	}
	b.ReportMetric(0, "ns/op")
	b.ReportMetric(median(separate), "messages/s-separate")
	b.ReportMetric(median(ratios), "ratio")
	b.Logf("ratios: %.2f", ratios)
}

// rateOf returns a program's messages a second. The first tenth is its warm-up.
func rateOf(node *broker, db database, program benchProgram) float64 {
	tx := must(node.session.Begin(node.ctx))
	for n := range benchMessages {
		check(tx.SendTo(node.ctx, "in", must(oncemq.NewJSON(purchase{n}))))
	}
	check(tx.Commit(node.ctx))
	ctx, stop := context.WithCancel(node.ctx)
	defer stop()
	var handled atomic.Int64
	marks := make(chan time.Time, 2)
	program(ctx, node.URLs(), db.DSN, func() {
		switch handled.Add(1) {
		case benchMessages / 10:
			marks <- time.Now()
		case benchMessages:
			marks <- time.Now()
			stop()
		}
	})
	began := <-marks
	return 0.9 * benchMessages / (<-marks).Sub(began).Seconds()
}

func bookWithService(ctx context.Context, urls, dsn string, handled func()) {
	s := must(oncepgx.NewService("shop", urls, dsn, nil))
	oncesql.Handle(s, "in", &oncesql.HandlerOptions{Concurrency: benchWorkers},
		func(ctx context.Context, tx pgx.Tx, x purchase) error {
			defer handled()
			check(bookSale(ctx, tx, x))
			return s.Send(ctx, tx, "out", x, nil)
		})
	check(s.Run(ctx))
}

func bookWithSeparateCalls(ctx context.Context, urls, dsn string, handled func()) {
	config := must(pgxpool.ParseConfig(dsn))
	config.MaxConns = 20
	config.ConnConfig.OnNotice = oncepgx.OnNotice
	pool := must(pgxpool.NewWithConfig(ctx, config))
	defer pool.Close()
	db := stdlib.OpenDBFromPool(pool)
	inbox, outbox := &oncesql.Inbox{DB: db, Consumer: "shop"}, &oncesql.Outbox{DB: db}
	check(inbox.CreateTable(ctx))
	check(outbox.CreateTable(ctx))
	client := must(oncemq.Dial(ctx, urls, nil))
	defer func() { _ = client.Close(ctx) }()
	var relay sync.WaitGroup
	defer relay.Wait()
	relay.Go(func() { _ = outbox.Relay(ctx, client) })
	_ = oncemq.Consume(ctx, client, "in", benchWorkers, func(ctx context.Context, _ *oncemq.Tx, d *oncemq.Delivery) error {
		var x purchase
		check(d.Message.ReadJSON(&x))
		ctx, cancel := context.WithTimeout(ctx, 30*time.Second)
		defer cancel()
		return oncepgx.Handle(ctx, inbox, pool, d, func(ctx context.Context, tx pgx.Tx) error {
			defer handled()
			check(bookSale(ctx, tx, x))
			m := must(oncemq.NewJSON(x))
			m.To = "out"
			return oncepgx.Add(ctx, outbox, tx, m)
		})
	})
}
