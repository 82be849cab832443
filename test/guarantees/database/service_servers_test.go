package database

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/oncesql"
	"github.com/oncemq/oncemq/oncesql/oncepgx"
)

func TestGoServiceShortensOnlyTheLongerLimitsOfAServer(t *testing.T) {
	t.Parallel()
	b, db := newBroker(t), newDatabase(t, "pgx")
	dsn := db.DSN + "&idle_in_transaction_session_timeout=86400000&statement_timeout=50000"
	s := newGoService(t, b.URLs(), dsn, oncesql.ServiceOptions{})
	seen := make(chan string, 1)
	look := func(ctx context.Context, tx pgx.Tx) error {
		var limits string
		err := tx.QueryRow(ctx, "SELECT current_setting('idle_in_transaction_session_timeout') || ' ' || "+
			"current_setting('statement_timeout')").Scan(&limits)
		seen <- limits
		return err
	}
	oncesql.Handle(s.Service, "in", &oncesql.HandlerOptions{Timeout: 100 * time.Second},
		func(ctx context.Context, tx pgx.Tx, _ purchase) error { return look(ctx, tx) })
	check(s.Transaction(b.ctx, look))
	want(t, "a transaction's limits", <-seen, "35s 35s")
	check(s.Start(b.ctx))
	b.send("in", &oncemq.Message{ID: "1", Value: "{}"})
	want(t, "a slow handler's limits", <-seen, "105s 50s")
}

func TestGoServiceWorksInAnyEncoding(t *testing.T) {
	t.Parallel()
	b, db := newBroker(t), newDatabase(t, "pgx")
	for i, encoding := range []string{"SQL_ASCII", "LATIN1"} {
		name := newName()
		must(db.Exec("CREATE DATABASE " + name + " TEMPLATE template0 LOCALE 'C' ENCODING " + encoding))
		dsn := strings.Replace(postgres().URL, "/postgres?", "/"+name+"?", 1)
		other := openDatabase(t, source{"pgx", dsn})
		opened := must(oncepgx.Open(dsn))
		check(errors.Join(opened.Ping(), opened.Close()))
		s := newGoService(t, b.URLs(), dsn, oncesql.ServiceOptions{})
		oncesql.Handle(s.Service, name, nil, bookSale)
		check(s.Start(b.ctx))
		check(s.place(b.ctx, name, i))
		for range 2 {
			b.send(name, &oncemq.Message{ID: "größe-€", Value: "{}"})
		}
		until("all are handled", func() bool { return other.count("oncemq.outbox") == 0 && b.depth(name) == 0 })
		want(t, "rows in "+encoding, other.count("done"), 2)
	}
}

// The pool keeps no idle connection, so each transaction gets one that has the setting of the DSN.
func TestOurTransactionsOnSQLiteWaitForTheDisk(t *testing.T) {
	t.Parallel()
	b, db := newBroker(t), newDatabase(t, "sqlite")
	db = db.reopen(t, db.DSN+"&_pragma=synchronous(normal)")
	db.SetMaxIdleConns(0)
	const normal, extra = 1, 3
	for accept, wanted := range map[bool]int{false: extra, true: normal} {
		hasLevel := func(ctx context.Context, tx *sql.Tx) error {
			var level int
			check(tx.QueryRowContext(ctx, "PRAGMA synchronous").Scan(&level))
			want(t, fmt.Sprint("the level with AcceptCrashLoss ", accept), level, wanted)
			return nil
		}
		inbox := &oncesql.Inbox{DB: db.DB, AcceptCrashLoss: accept}
		last := &oncesql.LastResource{DB: db.DB, Client: b.client, Name: "n", AcceptCrashLoss: accept}
		s := newSQLService(t, noBroker, db, oncesql.ServiceOptions{AcceptCrashLoss: accept})
		queue := newName()
		b.send(queue, &oncemq.Message{ID: queue})
		check(errors.Join(inbox.CreateTable(b.ctx), last.CreateTable(b.ctx)))
		check(inbox.Handle(b.ctx, must(b.receiver(queue).Receive(b.ctx)), hasLevel))
		check(last.InTx(b.ctx, must(b.session.Begin(b.ctx)), hasLevel))
		check(s.Transaction(b.ctx, hasLevel))
		check(sendNumber(b.ctx, s, 1))
		if !accept {
			check(oncesql.InTx(b.ctx, db.DB, hasLevel))
		}
	}
}

func TestEachOwnTransactionOnSQLiteIsChecked(t *testing.T) {
	t.Parallel()
	db := newDatabase(t, "sqlite")
	db.SetMaxOpenConns(1)
	outbox, lenient := &oncesql.Outbox{DB: db.DB}, &oncesql.Outbox{DB: db.DB, AcceptCrashLoss: true}
	check(outbox.CreateTable(t.Context()))
	for _, c := range []struct {
		journal, level string
		isRefused      bool
	}{
		{"wal", "full", false},
		{"wal", "normal", true},
		{"delete", "normal", false},
		{"delete", "off", true},
		{"delete", "extra", false},
	} {
		must(db.Exec("PRAGMA journal_mode = " + c.journal + "; PRAGMA synchronous = " + c.level))
		tx, m := must(db.Begin()), &oncemq.Message{To: "out"}
		err := outbox.Add(t.Context(), tx, m)
		if c.isRefused != (err != nil) || err != nil && !strings.Contains(err.Error(), "PRAGMA synchronous = EXTRA") {
			t.Errorf("%+v: %v", c, err)
		}
		check(errors.Join(lenient.Add(t.Context(), tx, m), tx.Commit()))
	}
}

func TestRetryAfterIsNoWarning(t *testing.T) {
	t.Parallel()
	b, db := newBroker(t), newDatabase(t, "sqlite")
	postponeAndFail := func(m *oncemq.Message) error {
		if m.ID == "1" {
			return fmt.Errorf("not ripe: %w", oncemq.RetryAfter(time.Hour))
		}
		return oncemq.Reject(errWork)
	}
	logged := make(chan error, 10)
	config := oncemq.Config{Failover: patient, Logger: loggerOf(logged)}
	wantOnlyTheFailure := func(queue string) {
		b.send(queue, &oncemq.Message{ID: "1", Value: "{}"})
		b.send(queue, &oncemq.Message{ID: "2", Value: "{}"})
		wantError(t, <-logged, errWork)
	}

	s := must(oncesql.NewService("shop", b.URLs(), db.DB, &oncesql.ServiceOptions{Client: config}))
	oncesql.Handle(s, "served", &oncesql.HandlerOptions{Concurrency: 1},
		func(_ context.Context, _ *sql.Tx, m *oncemq.Message) error { return postponeAndFail(m) })
	check(s.Start(b.ctx))
	wantOnlyTheFailure("served")
	check(s.Stop(b.ctx))

	c, ended := must(oncemq.Dial(b.ctx, b.URLs(), &config)), make(chan error)
	go func() {
		ended <- oncemq.Consume(b.ctx, c, "consumed", 1, func(_ context.Context, _ *oncemq.Tx, d *oncemq.Delivery) error {
			return postponeAndFail(d.Message)
		})
	}()
	wantOnlyTheFailure("consumed")
	check(c.Close(b.ctx))
	wantError(t, <-ended, oncemq.ErrClosed)
}
