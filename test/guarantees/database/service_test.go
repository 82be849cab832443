package database

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/localcluster"
	"github.com/oncemq/oncemq/oncesql"
	"github.com/oncemq/oncemq/oncesql/oncepgx"
)

// noBroker is for a service that never starts, and so dials nothing.
const noBroker = "amqp://broker.invalid"

type purchase struct{ N int }

// goService is a service on pgx, with the errors that it has reported.
type goService struct {
	*oncesql.Service[pgx.Tx]
	mu     sync.Mutex
	errors []string
}

func newGoService(t *testing.T, urls, database string, options oncesql.ServiceOptions) *goService {
	s := new(goService)
	options.Client.Failover = patient
	options.OnError = func(err error) {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.errors = append(s.errors, err.Error())
	}
	s.Service = must(oncepgx.NewService("shop", urls, database, &options))
	t.Cleanup(func() { want(t, "the service's end", s.Stop(t.Context()), nil) })
	return s
}

func (s *goService) awaitError(text string) {
	until("the service reports "+text, func() bool {
		s.mu.Lock()
		defer s.mu.Unlock()
		return strings.Contains(strings.Join(s.errors, "\n"), text)
	})
}

func (s *goService) place(ctx context.Context, address string, n int) error {
	return s.Transaction(ctx, func(ctx context.Context, tx pgx.Tx) error {
		return s.Send(ctx, tx, address, purchase{n}, &oncemq.Message{GroupID: "customer"})
	})
}

func bookSale(ctx context.Context, tx pgx.Tx, x purchase) error {
	_, err := tx.Exec(ctx, "INSERT INTO done VALUES ($1)", x.N)
	return err
}

func wantErrorText(t *testing.T, err error, text string) {
	t.Helper()
	if !strings.Contains(fmt.Sprint(err), text) {
		t.Fatalf("error %v, want one with %q", err, text)
	}
}

func TestGoServiceCommitsRowsAndSendsTogetherOnce(t *testing.T) {
	t.Parallel()
	b, db := newBroker(t), newDatabase(t, "pgx")
	s := newGoService(t, b.URLs(), db.DSN, oncesql.ServiceOptions{})
	var failed sync.Once
	oncesql.Handle(s.Service, "topic://sales", nil, func(ctx context.Context, tx pgx.Tx, x purchase) (err error) {
		check(bookSale(ctx, tx, x))
		check(s.Send(ctx, tx, "receipts", x, nil))
		failed.Do(func() { err = errWork })
		return err
	})
	check(s.Start(b.ctx))
	until("the service is attached", func() bool { return s.Health(b.ctx).Broker })
	check(s.place(b.ctx, "topic://sales", 1))
	repeated := &oncemq.Message{ID: "2", Value: `{"N": 2}`}
	for _, m := range []*oncemq.Message{repeated, repeated, {ID: "3", Value: "{"}} {
		b.send("topic://sales", m)
	}
	until("all is done", func() bool { return b.depth("sales::shop") == 0 && b.depth("receipts") >= 2 })
	want(t, "dead letters", b.depth("DLQ.sales"), 1)
	want(t, "sales", db.count("done"), 2)
	until("the outbox is empty", func() bool { return s.Health(b.ctx).Outbox.Rows == 0 })
	want(t, "receipts", b.depth("receipts"), 2)
	want(t, "our tables among the program's", db.count("pg_tables WHERE schemaname = 'public'"), 1)
}

func TestGoServiceCountsTheBanksTimeButNotTheDatabases(t *testing.T) {
	t.Parallel()
	b, db := newBroker(t), newDatabase(t, "pgx")
	b.setPolicy("%23", map[string]any{"max-failures": 1})
	s := newGoService(t, b.URLs(), db.DSN, oncesql.ServiceOptions{})
	short := &oncesql.HandlerOptions{Concurrency: 1, Timeout: 200 * time.Millisecond}
	closed := must(localcluster.FreeAddrs(1))[0]
	counted := map[string]func(context.Context, pgx.Tx) error{
		"slow": func(ctx context.Context, _ pgx.Tx) error {
			<-ctx.Done()
			return ctx.Err()
		},
		"late": func(ctx context.Context, _ pgx.Tx) error {
			<-ctx.Done()
			return nil
		},
		"refused": func(context.Context, pgx.Tx) error {
			_, err := net.Dial("tcp", closed)
			return err
		},
		"second": func(ctx context.Context, _ pgx.Tx) error { return s.place(ctx, "never", 0) },
	}
	for queue, callBank := range counted {
		options := *short
		if queue == "refused" || queue == "second" {
			options.Timeout = 0
		}
		oncesql.Handle(s.Service, queue, &options, func(ctx context.Context, tx pgx.Tx, x purchase) error {
			check(bookSale(context.WithoutCancel(ctx), tx, x))
			return callBank(ctx, tx)
		})
		check(s.place(b.ctx, queue, 1))
	}
	var attempts atomic.Int64
	oncesql.Handle(s.Service, "stalled", short, func(ctx context.Context, tx pgx.Tx, _ purchase) error {
		attempts.Add(1)
		_, err := tx.Exec(ctx, "SELECT pg_sleep(3)")
		return err
	})
	check(s.place(b.ctx, "stalled", 1))
	check(s.Start(b.ctx))
	until("the stalled statement is tried again", func() bool { return attempts.Load() > 1 })
	for queue := range counted {
		until(queue+" is a dead letter", func() bool { return b.depth("DLQ."+queue) == 1 })
	}
	s.awaitError("cannot begin inside a handler")
	want(t, "sales", db.count("done"), 0)
}

func TestGoServiceEndsTheTransactionOfAHandlerThatHangs(t *testing.T) {
	t.Parallel()
	b, db := newBroker(t), newDatabase(t, "pgx")
	s := newGoService(t, b.URLs(), db.DSN, oncesql.ServiceOptions{})
	backend, goOn, result := make(chan uint32, 1), make(chan struct{}), make(chan error, 1)
	b.setPolicy("sales", map[string]any{"max-failures": 1})
	options := &oncesql.HandlerOptions{Timeout: 100 * time.Millisecond}
	oncesql.Handle(s.Service, "sales", options, func(ctx context.Context, tx pgx.Tx, x purchase) error {
		backend <- tx.Conn().PgConn().PID()
		<-goOn
		result <- bookSale(context.WithoutCancel(ctx), tx, x)
		return nil
	})
	check(s.place(b.ctx, "sales", 1))
	check(s.Start(b.ctx))
	session := fmt.Sprint("pg_stat_activity WHERE pid = ", <-backend)
	until("the session has ended", func() bool { return db.count(session) == 0 })
	close(goOn)
	want(t, "the late statement fails", <-result != nil, true)
	until("the failure has counted", func() bool { return b.depth("DLQ.sales") == 1 })
	want(t, "sales", db.count("done"), 0)
}

// The handler ignores its context in a statement that waits, and hangs after that has been interrupted.
func TestGoServiceCountsNoFailureForAHangingHandlerWhoseStatementWaited(t *testing.T) {
	t.Parallel()
	b, db := newBroker(t), newDatabase(t, "pgx")
	b.setPolicy("sales", map[string]any{"max-failures": 1})
	holder := must(db.Begin())
	must(holder.Exec("LOCK TABLE done"))
	s := newGoService(t, b.URLs(), db.DSN, oncesql.ServiceOptions{})
	var isHanging atomic.Bool
	goOn := make(chan struct{})
	options := &oncesql.HandlerOptions{Concurrency: 2, Timeout: 2 * time.Second}
	oncesql.Handle(s.Service, "sales", options, func(ctx context.Context, tx pgx.Tx, x purchase) error {
		if isHanging.Swap(true) {
			t.Error("a second handler was called")
		}
		defer isHanging.Store(false)
		err := bookSale(context.WithoutCancel(ctx), tx, x)
		<-goOn
		return err
	})
	check(s.place(b.ctx, "sales", 1))
	check(s.Start(b.ctx))
	s.awaitError("a statement waited for the database; it is still running")
	until("the other worker has returned the message twice", func() bool { return b.state("sales").Redelivered > 2 })
	check(holder.Rollback())
	close(goOn)
	until("the sale is booked", func() bool { return b.depth("sales") == 0 })
	want(t, "sales", db.count("done"), 1)
}

func TestGoServiceWhoseHandlerHangsGivesUpAnExclusiveQueue(t *testing.T) {
	t.Parallel()
	b, db := newBroker(t), newDatabase(t, "pgx")
	b.setPolicy("sales", map[string]any{"exclusive": true})
	hanging := newGoService(t, b.URLs(), db.DSN, oncesql.ServiceOptions{})
	goOn := make(chan struct{})
	defer close(goOn)
	options := &oncesql.HandlerOptions{Concurrency: 1, Timeout: time.Second}
	oncesql.Handle(hanging.Service, "sales", options, func(context.Context, pgx.Tx, purchase) error {
		<-goOn
		return nil
	})
	check(hanging.place(b.ctx, "sales", 1))
	check(hanging.Start(b.ctx))
	hanging.awaitError("all handlers hang")
	healthy := newGoService(t, b.URLs(), db.DSN, oncesql.ServiceOptions{})
	oncesql.Handle(healthy.Service, "sales", nil, bookSale)
	check(healthy.Start(b.ctx))
	until("the other instance has booked the sale", func() bool { return db.count("done") == 1 })
}

func TestGoServiceTakesTransactionsWhileTheBrokerIsDown(t *testing.T) {
	t.Parallel()
	b, db := newBroker(t), newDatabase(t, "pgx")
	b.Nodes[0].Kill()
	s := newGoService(t, b.URLs(), db.DSN, oncesql.ServiceOptions{CleanAfter: time.Millisecond})
	oncesql.Handle(s.Service, "sales", nil, bookSale)
	check(s.Start(b.ctx))
	check(s.place(b.ctx, "sales", 1))
	health := s.Health(b.ctx)
	want(t, "the health", fmt.Sprint(health.Database, health.Broker, health.Outbox.Rows), "true false 1")
	check(b.Nodes[0].Start())
	until("the sale is booked", func() bool { return db.count("done") == 1 })
	until("the inbox is cleaned", func() bool { return db.count(handledRows) == 0 })
}

func TestGoServiceChecksATransactionBeforeItsCommit(t *testing.T) {
	t.Parallel()
	db := newDatabase(t, "pgx")
	must(db.Exec("ALTER TABLE done ADD UNIQUE (n) DEFERRABLE INITIALLY DEFERRED"))
	s := newGoService(t, noBroker, db.DSN, oncesql.ServiceOptions{})
	run := func(statement string) error {
		return s.Transaction(t.Context(), func(ctx context.Context, tx pgx.Tx) error {
			check(bookSale(ctx, tx, purchase{1}))
			check(s.Send(ctx, tx, "sales", purchase{1}, nil))
			_, _ = tx.Exec(ctx, statement)
			return nil
		})
	}
	wantError(t, run("SELECT 1/0"), oncesql.ErrTxEnded)
	wantError(t, run("ROLLBACK"), oncesql.ErrTxEnded)
	refused := run("INSERT INTO done VALUES (1)")
	wantErrorText(t, refused, "23505")
	want(t, "a refused commit is unknown", errors.Is(refused, oncesql.ErrCommitUnknown), false)
	want(t, "rows", db.count("done")+db.count("oncemq.outbox"), 0)

	pool := must(pgxpool.New(t.Context(), db.DSN))
	defer pool.Close()
	check(pgx.BeginFunc(t.Context(), pool, func(tx pgx.Tx) error { return s.Send(t.Context(), tx, "sales", 1, nil) }))
	want(t, "rows of the caller's own transaction", db.count("oncemq.outbox"), 1)
}

func TestGoServiceConfirmsNoReadThatTheStandbyLacks(t *testing.T) {
	t.Parallel()
	db := newCutOff(t)
	defer db.stopWaiting()
	s := newGoService(t, noBroker, db.userURL, oncesql.ServiceOptions{NoCreateTables: true})
	wantErrorText(t, s.Start(t.Context()), "run the statements of DDL")
	check(statements(must(s.DDL(oncesql.PostgreSQL))...)(t.Context(), db.owner))
	db.grant("USAGE ON SCHEMA oncemq")
	db.grant("ALL ON ALL TABLES IN SCHEMA oncemq")
	result := make(chan error, 1)
	go func() { result <- s.Transaction(t.Context(), func(context.Context, pgx.Tx) error { return nil }) }()
	db.cancelCommit(func() bool { return len(result) > 0 })
	wantError(t, <-result, oncesql.ErrCommitUnknown)

	var reported error
	options := &oncesql.ServiceOptions{NoCreateTables: true, OnError: func(err error) { reported = err }}
	plain := must(oncesql.NewService("shop", noBroker, db.owner.DB, options))
	want(t, "the database answers", plain.Health(t.Context()).Database, true)
	wantErrorText(t, reported, "oncepgx.OnNotice")
}

func TestGoServiceNeverBeginsEmptyBesideReleasedTables(t *testing.T) {
	t.Parallel()
	db := newDatabase(t, "pgx")
	use := func(options oncesql.ServiceOptions) error {
		return newGoService(t, noBroker, db.DSN, options).place(t.Context(), "sales", 1)
	}
	must(db.Exec("CREATE SCHEMA shop"))
	check((&oncesql.Inbox{DB: db.DB, Table: "shop.seen"}).CreateTable(t.Context()))
	check((&oncesql.Outbox{DB: db.DB}).CreateTable(t.Context()))
	wantErrorText(t, use(oncesql.ServiceOptions{}), "shop.seen")
	wantErrorText(t, use(oncesql.ServiceOptions{InboxTable: "shop.seen"}), "oncemq_outbox")
	check(use(oncesql.ServiceOptions{InboxTable: "shop.seen", OutboxTable: "oncemq_outbox"}))
	want(t, "rows in the released outbox", db.count("oncemq_outbox"), 1)
	want(t, "our schemas", db.count("pg_namespace WHERE nspname = 'oncemq'"), 0)
	check(use(oncesql.ServiceOptions{InboxTable: "oncemq.inbox", OutboxTable: "oncemq.outbox"}))
	check(use(oncesql.ServiceOptions{})) // its own tables are in use now
}

func TestGoServiceLeavesThePoolsLastConnection(t *testing.T) {
	t.Parallel()
	b, db := newBroker(t), newDatabase(t, "pgx")
	db.SetMaxOpenConns(4)
	greedy := must(oncesql.NewService("shop", b.URLs(), db.DB, nil))
	oncesql.Handle(greedy, "sales", &oncesql.HandlerOptions{Concurrency: 3},
		func(context.Context, *sql.Tx, purchase) error { return nil })
	wantErrorText(t, greedy.Start(b.ctx), "need 5")

	options := &oncesql.ServiceOptions{Client: oncemq.Config{Failover: patient}}
	s := must(oncesql.NewService("shop", b.URLs(), db.DB, options))
	began, goOn := make(chan struct{}, 9), make(chan struct{})
	oncesql.Handle(s, "sales", nil, func(context.Context, *sql.Tx, purchase) error {
		began <- struct{}{}
		<-goOn
		return nil
	})
	check(s.Start(b.ctx))
	for n := range 9 {
		check(s.Transaction(b.ctx, func(ctx context.Context, tx *sql.Tx) error {
			return s.Send(ctx, tx, "sales", purchase{n}, nil)
		}))
		if n < 2 {
			<-began
		}
	}
	until("the relay has sent all", func() bool { return b.depth("sales") == 9 })
	want(t, "further handlers", len(began), 0)
	close(goOn)
	check(s.Stop(t.Context()))
}

func TestGoServiceRefusesBadArguments(t *testing.T) {
	const broker, database = noBroker, "postgres://database.invalid/shop"
	for text, c := range map[string]struct {
		name, broker, database string
		options                oncesql.ServiceOptions
	}{
		"needs a name": {"", broker, database, oncesql.ServiceOptions{}},
		"htp":          {"shop", "htp://mq", database, oncesql.ServiceOptions{}},
		"URL is empty": {"shop", broker, "", oncesql.ServiceOptions{}},
		"lower-case":   {"shop", broker, database, oncesql.ServiceOptions{InboxTable: "Inbox"}},
		"negative":     {"shop", broker, database, oncesql.ServiceOptions{Timeout: -1}},
	} {
		_, err := oncepgx.NewService(c.name, c.broker, c.database, &c.options)
		wantErrorText(t, err, text)
	}
}

func TestGoServiceRefusesOneSubscriptionNameForTwoTopics(t *testing.T) {
	s := must(oncepgx.NewService("shop", noBroker, "postgres://database.invalid/shop", nil))
	oncesql.Handle(s, "topic://paid", nil, bookSale)
	oncesql.Handle(s, "topic://refunded::refunds", nil, bookSale)
	defer func() { wantErrorText(t, fmt.Errorf("%v", recover()), "give each its own name") }()
	oncesql.Handle(s, "topic://cancelled", nil, bookSale)
}

func TestGoServiceReadsNoTopicWithoutASubscription(t *testing.T) {
	t.Parallel()
	b, db := newBroker(t), newDatabase(t, "pgx")
	b.send("topic://sales", oncemq.NewText("creates the topic"))
	s := newGoService(t, b.URLs(), db.DSN, oncesql.ServiceOptions{})
	oncesql.Handle(s.Service, "sales", nil, bookSale)
	check(s.Start(b.ctx))
	s.awaitError("topic://TOPIC::NAME")
	want(t, "the health of the broker's side", s.Health(b.ctx).Broker, false)
}

func TestGoServiceIsUnhealthyOnAReadOnlyFileButNotBesideAWriter(t *testing.T) {
	t.Parallel()
	for _, journal := range []string{"delete", "wal"} {
		file := "file:" + t.TempDir() + "/shop.db?_pragma=busy_timeout(60000)"
		db, readOnly := must(sql.Open("sqlite", file)), must(sql.Open("sqlite", file+"&mode=ro"))
		must(db.Exec("PRAGMA journal_mode = " + journal))
		s := must(oncesql.NewService("shop", noBroker, db, nil))
		reader := must(oncesql.NewService("shop", noBroker, readOnly, nil))
		health := func() string { return fmt.Sprint(s.Health(t.Context()).Database, reader.Health(t.Context()).Database) }
		want(t, "the health", health(), "true false")
		check(s.Transaction(t.Context(), func(ctx context.Context, tx *sql.Tx) error {
			check(s.Send(ctx, tx, "sales", 1, nil))
			want(t, "the health beside a writer", health(), "true false")
			return nil
		}))
		want(t, "rows", reader.Health(t.Context()).Outbox.Rows, 1)
		check(errors.Join(db.Close(), readOnly.Close()))
	}
}
