package database

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"os"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/jackc/pgx/v5/stdlib"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/testing/testkit"
	"github.com/oncemq/oncemq/oncesql"
	"github.com/oncemq/oncemq/oncesql/oncepgx"
)

// The way pgx/oncepgx plays only the failovers, so it knows only the steps "book" and "run".
func init() {
	handleWithPgx = func(ctx context.Context, w *goWorker, d *oncemq.Delivery, p payment, steps []string) error {
		book := fmt.Sprintf("INSERT INTO bookings (account, n) VALUES ('%s', %d)", p.Account, p.N)
		return oncepgx.Handle(ctx, &w.inbox, w.pool, d, func(ctx context.Context, tx pgx.Tx) error {
			_, err := tx.Exec(ctx, strings.NewReplacer("run ", "", "book", book).Replace(strings.Join(steps, ";")))
			return err
		})
	}
}

// singlePool returns a pool with one connection, so that a leak stops the test.
func singlePool(t *testing.T, db database) *pgxpool.Pool {
	pool := must(pgxpool.New(t.Context(), db.DSN+"&pool_max_conns=1"))
	t.Cleanup(pool.Close)
	return pool
}

func TestPgxHandleCountsOnlyTheMessagesOwnErrors(t *testing.T) {
	s := newShop(t)
	pool := singlePool(t, s.db)
	type function = func(context.Context, pgx.Tx) error
	run := func(statement string) function {
		return func(ctx context.Context, tx pgx.Tx) error {
			_, err := tx.Exec(ctx, statement)
			return err
		}
	}
	leaveRows := func(result error) function {
		return func(ctx context.Context, tx pgx.Tx) error {
			must(tx.Query(ctx, "SELECT generate_series(1, 3)")).Next()
			return result
		}
	}
	var interrupt context.CancelFunc
	for _, c := range []struct {
		name   string
		fn     function
		counts bool
	}{
		{"a truncated body", func(context.Context, pgx.Tx) error {
			return json.NewDecoder(strings.NewReader(`{"item": "pl`)).Decode(new(any))
		}, true},
		{"an invalid value", run("SELECT 1/0"), true},
		{"a swallowed error", func(ctx context.Context, tx pgx.Tx) error {
			_ = run("SELECT 1/0")(ctx, tx)
			return nil
		}, true},
		{"a rollback", func(ctx context.Context, tx pgx.Tx) error { return tx.Rollback(ctx) }, true},
		{"open rows", leaveRows(nil), true},
		{"open rows and an error", leaveRows(errWork), true},
		{"a missing table", run("DELETE FROM missing"), false},
		{"a terminated session", run("SELECT pg_terminate_backend(pg_backend_pid())"), false},
		{"a lost connection", func(_ context.Context, tx pgx.Tx) error {
			check(tx.Conn().PgConn().Conn().Close())
			return io.ErrUnexpectedEOF
		}, false},
		{"an ended context", func(ctx context.Context, tx pgx.Tx) error {
			interrupt()
			return run("SELECT 1")(context.WithoutCancel(ctx), tx)
		}, false},
	} {
		must(s.db.Exec("DELETE FROM done"))
		s.send(s.queue, &oncemq.Message{ID: c.name})
		var ctx context.Context
		ctx, interrupt = context.WithCancel(s.ctx)
		err := oncepgx.Handle(ctx, &s.inbox, pool, must(s.in.Receive(s.ctx)), func(ctx context.Context, tx pgx.Tx) error {
			must(tx.Exec(ctx, insertDone))
			return c.fn(ctx, tx)
		})
		interrupt()
		want(t, c.name+" fails", err != nil, true)
		again := must(s.in.Receive(s.ctx))
		want(t, fmt.Sprint(c.name, " counts: ", err), again.DeliveryCount() == 1, c.counts)
		check(oncepgx.Handle(s.ctx, &s.inbox, pool, again, run(insertDone)))
		want(t, c.name+": sales", s.db.count("done"), 1)
	}
}

func TestAFunctionOfPgxHandleMayCommitButNotFailAfterwards(t *testing.T) {
	s := newShop(t)
	pool := singlePool(t, s.db)
	handle := func(result error) error {
		return oncepgx.Handle(s.ctx, &s.inbox, pool, must(s.in.Receive(s.ctx)), func(ctx context.Context, tx pgx.Tx) error {
			must(tx.Exec(ctx, insertDone))
			check(tx.Commit(ctx))
			return result
		})
	}
	for _, id := range []string{"1", "1", "2"} {
		s.send(s.queue, &oncemq.Message{ID: id})
	}
	check(handle(nil))
	check(handle(nil))
	wantError(t, handle(errWork), errWork)
	wantError(t, handle(nil), oncemq.ErrRejected)
	want(t, "sales", s.db.count("done"), 2)
}

func TestAProgramsOwnTransactionLeavesAReadOnlyConnection(t *testing.T) {
	s := newShop(t)
	pool := singlePool(t, s.db)
	db := stdlib.OpenDBFromPool(pool)
	for name, record := range map[string]func(id string) error{
		"pgx": func(id string) error {
			return pgx.BeginFunc(s.ctx, pool, func(tx pgx.Tx) error {
				_, err := oncepgx.Record(s.ctx, &s.inbox, tx, id)
				return err
			})
		},
		"InTx": func(string) error { return oncesql.InTx(s.ctx, db, work) },
	} {
		must(pool.Exec(s.ctx, "SET default_transaction_read_only = on"))
		want(t, name+": retry later", oncemq.IsRetryLater(record(name)), true)
		want(t, name+": the next attempt", record(name), nil)
	}
}

func TestARelayGivesBackAPoolsOnlyConnectionAndSaysSo(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	b, db := newBroker(t), newDatabase(t, "pgx")
	log := must(os.Create(t.TempDir() + "/log"))
	t.Cleanup(func() { check(log.Close()) })
	s := outboxSite{t, b, db, "oncemq_outbox"}
	pool := singlePool(t, db)
	relay := s.goProgram(0)
	relay.DB = stdlib.OpenDBFromPool(pool)
	relay.Logger = slog.New(slog.NewTextHandler(log, nil))
	relay.create()
	relay.relay()
	until("the relay warns", relayProcess{log: log.Name()}.hasLogged("only free connection"))
	relay.add("open", "g", 0, 3)
	s.wantInOrder("open", 3)
	want(t, "listeners", database{DB: relay.DB}.count("pg_listening_channels()"), 0)
}
