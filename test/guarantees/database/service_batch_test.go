package database

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/testing/testkit"
	"github.com/oncemq/oncemq/oncesql"
)

// batchShop is a service whose batch handler for the queue "sales" books each sale, and then calls a test's function.
type batchShop struct {
	*goService
	t  *testing.T
	b  *broker
	db database

	mu    sync.Mutex
	calls [][]int
}

type batchFunc = func(ctx context.Context, tx pgx.Tx, sales []int) error

func newBatchShop(t *testing.T) *batchShop {
	t.Parallel()
	b, db := newBroker(t), newDatabase(t, "pgx")
	b.setPolicy("%23", map[string]any{"max-failures": 1})
	return &batchShop{goService: newGoService(t, b.URLs(), db.DSN, oncesql.ServiceOptions{}), t: t, b: b, db: db}
}

// start has one worker unless options say otherwise. then may be nil.
func (s *batchShop) start(options oncesql.BatchOptions, then batchFunc) {
	options.Concurrency = max(options.Concurrency, 1)
	oncesql.HandleBatch(s.Service, "sales", &options, func(ctx context.Context, tx pgx.Tx, sales []int) error {
		s.mu.Lock()
		s.calls = append(s.calls, slices.Clone(sales))
		s.mu.Unlock()
		if _, err := tx.Exec(ctx, "INSERT INTO done SELECT unnest($1::int[])", sales); err != nil || then == nil {
			return err
		}
		return then(ctx, tx, sales)
	})
	check(s.Start(s.b.ctx))
}

// sell sends a sale to each group, with the numbers 0, 1 and so on.
func (s *batchShop) sell(groups ...string) {
	for n, group := range groups {
		s.b.send("sales", &oncemq.Message{ID: fmt.Sprint("sale-", n), Value: fmt.Sprint(n), GroupID: group})
	}
}

func (s *batchShop) awaitEnd(rows, deadLetters int) {
	s.t.Helper()
	until("the queue is empty", func() bool { return s.b.depth("sales") == 0 })
	want(s.t, "dead letters", s.b.depth("DLQ.sales"), deadLetters)
	want(s.t, "rows", s.db.count("done"), rows)
}

func (s *batchShop) seen() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return fmt.Sprint(s.calls)
}

// filling waits for longer than any test, so that its batches end only by their limits.
func filling(size int) oncesql.BatchOptions { return oncesql.BatchOptions{Size: size, Wait: time.Hour} }

func TestABatchFindsItsBadMessageByHalves(t *testing.T) {
	s := newBatchShop(t)
	s.sell("", "", "", "", "", "")
	s.start(filling(6), func(_ context.Context, _ pgx.Tx, sales []int) error {
		defer clear(sales)
		if slices.Contains(sales, 2) {
			return oncemq.Reject(errWork)
		}
		return nil
	})
	s.awaitEnd(5, 1)
	want(t, "calls", s.seen(), "[[0 1 2 3 4 5] [0 1 2] [0 1] [2] [3 4 5]]")
}

func TestOnlyTheGroupOfAPostponedMessageWaitsWithIt(t *testing.T) {
	s := newBatchShop(t)
	s.sell("a", "b", "a", "b", "a", "b")
	s.start(oncesql.BatchOptions{}, func(_ context.Context, _ pgx.Tx, sales []int) error {
		if slices.Contains(sales, 2) {
			return oncemq.RetryAfter(time.Hour)
		}
		return nil
	})
	until("the others are done", func() bool { return s.db.count("done") >= 4 })
	check(s.Stop(t.Context()))
	want(t, "rows", s.db.count("done"), 4)
	want(t, "rows of the waiting sales", s.db.count("done WHERE n IN (2, 4)"), 0)
	want(t, "dead letters", s.b.depth("DLQ.sales"), 0)
}

func TestABatchLeavesOutRepeatsAndWhatItCannotRead(t *testing.T) {
	s := newBatchShop(t)
	const odd = `a "\`
	for _, m := range [][2]string{{odd, "1"}, {"b", "2"}, {odd, "1"}, {"c", "{"}, {"b", "3"}, {"d", "4"}, {"b", "2"}} {
		s.b.send("sales", &oncemq.Message{ID: m[0], Value: m[1]})
	}
	s.start(filling(7), nil)
	s.awaitEnd(3, 2)
	want(t, "calls", s.seen(), "[[1 2] [4]]")
	want(t, "unfinished rows", s.db.count("oncemq.inbox WHERE handled_at >= 1::bigint << 62"), 0)
}

func TestABatchEndsAtItsBytes(t *testing.T) {
	s := newBatchShop(t)
	for n := range 4 {
		s.b.send("sales", &oncemq.Message{ID: fmt.Sprint(n), Value: fmt.Sprint(n, strings.Repeat(" ", 6000))})
	}
	s.start(oncesql.BatchOptions{Bytes: 10_000, Wait: time.Hour}, nil)
	s.awaitEnd(4, 0)
	want(t, "calls", s.seen(), "[[0 1] [2 3]]")
}

func TestABatchThatIsNotFullRunsAfterItsWait(t *testing.T) {
	s := newBatchShop(t)
	s.sell("", "")
	s.start(oncesql.BatchOptions{Wait: 50 * time.Millisecond}, nil)
	s.awaitEnd(2, 0)
	want(t, "calls", s.seen(), "[[0 1]]")
}

func TestTheMessagesOfASlowBatchComeAgainAloneWithoutAFailure(t *testing.T) {
	s := newBatchShop(t)
	s.sell("a", "a", "a")
	options := filling(3)
	options.Timeout, options.Wait = time.Second, 10*time.Millisecond
	s.start(options, func(ctx context.Context, _ pgx.Tx, sales []int) error {
		if len(sales) > 1 {
			<-ctx.Done()
		}
		return ctx.Err()
	})
	s.awaitEnd(3, 0)
	want(t, "calls", s.seen(), "[[0 1 2] [0] [1] [2]]")
}

func TestASendOfABatchNeedsItsCauseAndHeedsSavepoints(t *testing.T) {
	s := newBatchShop(t)
	s.sell("", "")
	s.start(filling(2), func(ctx context.Context, tx pgx.Tx, _ []int) error {
		send := func(ctx context.Context, body string) error { return s.Send(ctx, tx, "receipts", body, nil) }
		for _, unnamed := range []context.Context{ctx, oncesql.CausedBy(ctx, 2)} {
			if err := send(unnamed, "unnamed"); !strings.Contains(fmt.Sprint(err), "oncesql.CausedBy(ctx, i)") {
				return fmt.Errorf("a send without a cause: %w", err)
			}
		}
		second := oncesql.CausedBy(ctx, 1)
		check(send(second, fmt.Sprint(oncesql.AttemptOf(second).Message.ID)))
		for _, end := range []string{"ROLLBACK TO", "RELEASE", "ROLLBACK TO"} {
			must(tx.Exec(ctx, "SAVEPOINT own"))
			check(send(oncesql.CausedByBatch(ctx), end))
			must(tx.Exec(ctx, end+" own"))
		}
		return nil
	})
	s.awaitEnd(2, 0)
	until("the outbox is empty", func() bool { return s.db.count("oncemq.outbox") == 0 })
	want(t, "receipts", fmt.Sprint(bodiesOf(s.b, "receipts")), `["sale-1" "RELEASE"]`)
}

func bodiesOf(b *broker, queue string) (bodies []any) {
	count, r := b.depth(queue), b.receiver(queue)
	for range count {
		bodies = append(bodies, must(r.Receive(b.ctx)).Message.Value)
	}
	return bodies
}

func TestBatchesThatSendToTheSameGroupsDoNotDeadlock(t *testing.T) {
	s := newBatchShop(t)
	s.sell("", "")
	var halfWay sync.WaitGroup
	halfWay.Add(2)
	var count atomic.Int64
	options := filling(1)
	options.Concurrency = 2
	s.start(options, func(ctx context.Context, tx pgx.Tx, sales []int) error {
		send := func(group int) error {
			err := s.Send(oncesql.CausedBy(ctx, 0), tx, "receipts", group, &oncemq.Message{GroupID: fmt.Sprint(group)})
			return errors.Join(err, errorOf(tx.Exec(ctx, "SELECT 1")))
		}
		err := send(sales[0])
		if count.Add(1) <= 2 {
			halfWay.Done()
			halfWay.Wait()
		}
		return errors.Join(err, send(1-sales[0]))
	})
	s.awaitEnd(2, 0)
	want(t, "calls", count.Load(), 2)
	until("all receipts have arrived", func() bool { return s.b.depth("receipts") == 4 })
}

// Without turns, the second batch would lock its first group, and each would then wait for the other's.
func TestBatchesTakeTurnsAtTheGroupsOfMariaDB(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	b, db := newBroker(t), newDatabase(t, "mysql")
	s := must(oncesql.NewService("shop", b.URLs(), db.DB, &oncesql.ServiceOptions{NoRelay: true}))
	defer func() { check(s.Stop(t.Context())) }()
	var calls, halfWay atomic.Int64
	oncesql.HandleBatch(s, "sales", new(filling(1)), func(ctx context.Context, tx *sql.Tx, sales []int) error {
		calls.Add(1)
		send := func(group int) error {
			return s.Send(oncesql.CausedBy(ctx, 0), tx, "receipts", 0, &oncemq.Message{GroupID: fmt.Sprint(group)})
		}
		err := send(sales[0])
		halfWay.Add(1)
		until("the other has sent, or waits", func() bool {
			const locking = "information_schema.processlist WHERE db = DATABASE() AND info LIKE 'INSERT INTO %_locks%'"
			return halfWay.Load() >= 2 || db.count(locking+" AND time_ms > 100") > 0
		})
		return errors.Join(err, send(1-sales[0]))
	})
	for _, n := range []string{"0", "1"} {
		b.send("sales", &oncemq.Message{ID: n, Value: n})
	}
	check(s.Start(b.ctx))
	until("both are done", func() bool { return b.depth("sales") == 0 })
	want(t, "calls", calls.Load(), 2)
}

func TestBatchesWorkWithDatabaseSQL(t *testing.T) {
	t.Parallel()
	b, drivers := newBroker(t), []string{"pgx", "sqlite"}
	if testkit.Long() {
		drivers = append(drivers, "mysql")
	}
	for _, driver := range drivers {
		t.Run(driver, func(t *testing.T) {
			db, queue := newDatabase(t, driver), newName()
			s := must(oncesql.NewService("shop", b.URLs(), db.DB, &oncesql.ServiceOptions{OnError: func(error) {}}))
			t.Cleanup(func() { check(s.Stop(t.Context())) })
			options := filling(3)
			options.Concurrency = 1
			var calls atomic.Int64
			oncesql.HandleBatch(s, queue, &options, func(ctx context.Context, tx *sql.Tx, sales []int) (err error) {
				calls.Add(1)
				for i, n := range sales {
					err = errors.Join(err, errorOf(tx.ExecContext(ctx, fmt.Sprintf("INSERT INTO done VALUES (%d)", n))),
						s.Send(oncesql.CausedBy(ctx, i), tx, queue+".out", n, &oncemq.Message{GroupID: "g"}))
				}
				return err
			})
			for _, n := range []string{"1", "2", "3", "4", "2", "5", "3", "1", "5"} {
				b.send(queue, &oncemq.Message{ID: n, Value: n})
			}
			check(s.Start(b.ctx))
			until("all is done", func() bool { return b.depth(queue) == 0 && b.depth(queue+".out") >= 5 })
			want(t, "rows", db.count("done"), 5)
			want(t, "calls", calls.Load(), 2)
			want(t, "sends", fmt.Sprint(bodiesOf(b, queue+".out")), "[1 2 3 4 5]")
		})
	}
}

// messageTracer gives each send the ID of the message whose span is in its context.
type messageTracer struct{}

func (x messageTracer) StartProcess(ctx context.Context, _ string, m *oncemq.Message) (context.Context, func(error)) {
	return context.WithValue(ctx, x, fmt.Sprint(m.ID)), func(error) {}
}

func (x messageTracer) StartSend(ctx context.Context, _ string, m *oncemq.Message) (*oncemq.Message, func(error)) {
	traced := *m
	traced.Value = fmt.Sprint(ctx.Value(x))
	return &traced, func(error) {}
}

func TestASendOfABatchIsInTheSpanOfItsCause(t *testing.T) {
	s := newBatchShop(t)
	s.goService = newGoService(t, s.b.URLs(), s.db.DSN, oncesql.ServiceOptions{Tracing: messageTracer{}})
	s.sell("", "")
	s.start(filling(2), func(ctx context.Context, tx pgx.Tx, _ []int) (err error) {
		first := oncesql.CausedBy(ctx, 0)
		for _, caused := range []context.Context{oncesql.CausedBy(ctx, 1), first, oncesql.CausedByBatch(ctx)} {
			err = errors.Join(err, s.Send(caused, tx, "receipts", 0, nil))
		}
		return err
	})
	until("all receipts have arrived", func() bool { return s.b.depth("receipts") == 3 })
	want(t, "their spans", fmt.Sprint(bodiesOf(s.b, "receipts")), "[sale-1 sale-0 <nil>]")
}

func TestABatchTakesAsFewRoundTripsAsOneMessage(t *testing.T) {
	s := newBatchShop(t)
	m, dsn := startMeter(t, s.db.DSN)
	s.goService = newGoService(t, s.b.URLs(), dsn, oncesql.ServiceOptions{NoRelay: true})
	s.start(filling(10), nil)
	wantBetween(t, "a batch with one insert", leastCost(m.roundTrips.Load, 4, func() {
		for range 10 {
			s.b.send("sales", &oncemq.Message{ID: newName(), Value: "1"})
		}
		until("it is handled", func() bool { return s.b.depth("sales") == 0 })
	}), 3, 4) // after a pause, BEGIN goes alone
}

func TestABatchOfRepeatsWaitsForTheStandby(t *testing.T) {
	t.Parallel()
	b, db := newBroker(t), newCutOff(t)
	defer db.stopWaiting()
	s := newGoService(t, b.URLs(), db.userURL, oncesql.ServiceOptions{NoCreateTables: true, NoRelay: true})
	check(statements(must(s.DDL(oncesql.PostgreSQL))...)(t.Context(), db.owner))
	db.grant("USAGE ON SCHEMA oncemq")
	db.grant("ALL ON ALL TABLES IN SCHEMA oncemq")
	must(db.owner.Exec("INSERT INTO oncemq.inbox VALUES ('shop', 'a', 1), ('shop', 'b', 1)"))
	for _, id := range []string{"a", "b"} {
		b.send("sales", &oncemq.Message{ID: id, Value: "1"})
	}
	options := filling(2)
	options.Concurrency = 1
	oncesql.HandleBatch(s.Service, "sales", &options, func(context.Context, pgx.Tx, []int) error { return errWork })
	check(s.Start(b.ctx))
	db.cancelCommit(func() bool { return b.depth("sales") == 0 })
	s.awaitError("a batch of 2 has failed, and runs again in parts: oncesql: committing")
	want(t, "unconfirmed messages", b.depth("sales"), 2)
}

// The relay's first delete waits, so that the late rows commit before it reads its next batch.
func TestARelayThatReadsAheadFindsARowThatCommitsLate(t *testing.T) {
	s := newBatchShop(t)
	ctx, inGroup := s.b.ctx, &oncemq.Message{GroupID: "customer"}
	check(s.place(ctx, "warm-up", 0))
	must(s.db.Exec(`CREATE FUNCTION hold() RETURNS trigger LANGUAGE plpgsql
		AS 'BEGIN PERFORM pg_advisory_xact_lock_shared(1); RETURN NULL; END';
		CREATE TRIGGER hold AFTER DELETE ON oncemq.outbox EXECUTE FUNCTION hold()`))
	gate, late := must(s.db.Begin()), must(must(pgx.Connect(ctx, s.db.DSN)).Begin(ctx))
	defer func() { check(late.Conn().Close(ctx)) }()
	must(gate.Exec("SELECT pg_advisory_xact_lock(1)"))
	check(s.Send(ctx, late, "late", 1, inGroup))
	backlog, _ := manySends(300, false)
	check(s.Transaction(ctx, func(ctx context.Context, tx pgx.Tx) error { return s.SendAll(ctx, tx, backlog) }))
	check(s.Start(ctx))
	until("the delete waits", func() bool {
		return s.db.count("pg_stat_activity WHERE wait_event = 'advisory' AND datname = current_database()") == 1
	})
	check(late.Commit(ctx))
	check(s.Transaction(ctx, func(ctx context.Context, tx pgx.Tx) error { return s.Send(ctx, tx, "late", 2, inGroup) }))
	check(gate.Commit())
	until("the outbox is empty", func() bool { return s.db.count("oncemq.outbox") == 0 })
	want(t, "the group", fmt.Sprint(bodiesOf(s.b, "late")), "[1 2]")
}

func TestHandleBatchRefusesBadOptions(t *testing.T) {
	t.Parallel()
	s := newGoService(t, noBroker, "postgres://database.invalid/shop", oncesql.ServiceOptions{})
	for _, options := range []oncesql.BatchOptions{{Size: -1}, {Size: 1001}, {Bytes: -1}, {Wait: -1}} {
		func() {
			defer func() { wantErrorText(t, fmt.Errorf("%v", recover()), "BatchOptions.") }()
			oncesql.HandleBatch(s.Service, "sales", &options, func(context.Context, pgx.Tx, []int) error { return nil })
		}()
	}
}
