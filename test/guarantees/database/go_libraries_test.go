package database

import (
	"context"
	"database/sql"
	"errors"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/jmoiron/sqlx"
	gormpostgres "gorm.io/driver/postgres"
	"gorm.io/gorm"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/testing/testkit"
	"github.com/oncemq/oncemq/oncesql"
	"github.com/oncemq/oncemq/oncesql/oncepgx"
)

// shop has the manual's recipes. Each books a sale, adds a receipt to the outbox, and then ends with result.
type shop struct {
	*worker
	outbox *oncesql.Outbox
	pool   *pgxpool.Pool
}

type sale struct{ N int }

func (sale) TableName() string { return "done" }

var receipt = &oncemq.Message{To: "receipts", GroupID: "customer-7"}

func newShop(t *testing.T) *shop {
	testkit.LongOnly(t)
	t.Parallel()
	w := newWorker(newBroker(t), newDatabase(t, "pgx"), "inbox")
	s := &shop{w, &oncesql.Outbox{DB: w.db.DB}, must(pgxpool.New(w.ctx, w.db.DSN))}
	t.Cleanup(s.pool.Close)
	check(s.outbox.CreateTable(s.ctx))
	return s
}

func (s *shop) withPgx(d *oncemq.Delivery, result error) error {
	return s.settle(d, pgx.BeginFunc(s.ctx, s.pool, func(tx pgx.Tx) error {
		if fresh, err := oncepgx.RecordDelivery(s.ctx, &s.inbox, tx, d); !fresh {
			return err
		}
		must(tx.Exec(s.ctx, insertDone))
		return errors.Join(oncepgx.Add(s.ctx, s.outbox, tx, receipt), result)
	}))
}

func (s *shop) withPgxHandle(d *oncemq.Delivery, result error) error {
	return oncepgx.Handle(s.ctx, &s.inbox, s.pool, d, func(ctx context.Context, tx pgx.Tx) error {
		must(tx.Exec(ctx, insertDone))
		nested := func(tx pgx.Tx) error { return oncepgx.Add(ctx, s.outbox, tx, receipt) }
		return errors.Join(pgx.BeginFunc(ctx, tx, nested), result)
	})
}

func (s *shop) withSqlx(d *oncemq.Delivery, result error) error {
	db := sqlx.NewDb(s.db.DB, "pgx")
	return s.inbox.Handle(s.ctx, d, func(ctx context.Context, tx *sql.Tx) error {
		query, args, err := db.BindNamed("INSERT INTO done VALUES (:n)", sale{1})
		check(err)
		extended := &sqlx.Tx{Tx: tx, Mapper: db.Mapper}
		must(extended.ExecContext(ctx, query, args...))
		var last sale
		check(extended.GetContext(ctx, &last, "SELECT n FROM done"))
		return errors.Join(s.outbox.Add(ctx, tx, receipt), result)
	})
}

func (s *shop) withOwnTransaction(d *oncemq.Delivery, result error) error {
	tx := must(s.db.BeginTx(s.ctx, nil))
	defer func() { _ = tx.Rollback() }()
	if fresh, err := s.inbox.RecordDelivery(s.ctx, tx, d); !fresh {
		return s.settle(d, err)
	}
	if err := errors.Join(work(s.ctx, tx), s.outbox.Add(s.ctx, tx, receipt), result); err != nil {
		return s.settle(d, err)
	}
	return s.settle(d, tx.Commit())
}

func (s *shop) withGORM(d *oncemq.Delivery, result error) error {
	orm := must(gorm.Open(gormpostgres.New(gormpostgres.Config{Conn: s.db.DB})))
	return s.inbox.Handle(s.ctx, d, func(ctx context.Context, tx *sql.Tx) error {
		session := orm.WithContext(ctx)
		session.Statement.ConnPool = tx
		check(session.Create(&sale{1}).Error)
		undone := session.Transaction(func(nested *gorm.DB) error {
			check(nested.Create(&sale{2}).Error)
			return errWork
		})
		if !errors.Is(undone, errWork) {
			return undone
		}
		return errors.Join(s.outbox.Add(ctx, tx, receipt), result)
	})
}

func (s *shop) settle(d *oncemq.Delivery, err error) error {
	if err == nil {
		return d.Accept(s.ctx)
	}
	return errors.Join(err, d.Fail(s.ctx, oncesql.Classify(err)))
}

func TestGoLibrariesCommitWorkInboxAndOutboxTogether(t *testing.T) {
	s := newShop(t)
	recipes := map[string]func(*oncemq.Delivery, error) error{
		"pgx": s.withPgxHandle, "sqlx": s.withSqlx, "GORM": s.withGORM,
		"pgx's own transaction": s.withPgx, "an own transaction": s.withOwnTransaction,
	}
	for name, handle := range recipes {
		check(statements("DELETE FROM done", "DELETE FROM oncemq_outbox")(s.ctx, s.db))
		s.send(s.queue, &oncemq.Message{ID: name})
		s.send(s.queue, &oncemq.Message{ID: name})
		for _, result := range []error{errWork, nil, nil} {
			wantError(t, handle(must(s.in.Receive(s.ctx)), result), result)
		}
		want(t, name+": sales", s.db.count("done"), 1)
		want(t, name+": receipts", s.db.count("oncemq_outbox"), 1)
		want(t, name+": messages", s.depth(s.queue), 0)
	}
}

// Two brokers give a message the same place, as a replay would.
func TestAnOutboxDerivesTheSameIDInPgxAsInDatabaseSQL(t *testing.T) {
	s := newShop(t)
	s.wantEqualReceipts(t, s.withPgx, s.withOwnTransaction)
	s.wantEqualReceipts(t, s.withPgxHandle, s.withSqlx)
}

func (s *shop) wantEqualReceipts(t *testing.T, handlers ...func(*oncemq.Delivery, error) error) {
	must(s.db.Exec("DELETE FROM oncemq_outbox"))
	for _, handle := range handlers {
		b := newBroker(t)
		b.send("in", &oncemq.Message{ID: "1"})
		check(handle(must(b.receiver("in").Receive(b.ctx)), nil))
		must(s.db.Exec("DELETE FROM oncemq_inbox"))
	}
	var first, second []byte
	check(s.db.QueryRow("SELECT a.message, b.message FROM oncemq_outbox a JOIN oncemq_outbox b ON a.seq < b.seq").
		Scan(&first, &second))
	want(t, "the second ID", must(oncemq.ParseMessage(second)).DuplicateID, must(oncemq.ParseMessage(first)).DuplicateID)
}

func TestPgxReportsATransactionThatCannotGoOn(t *testing.T) {
	s := newShop(t)
	tx := must(s.pool.Begin(s.ctx))
	defer func() { _ = tx.Rollback(s.ctx) }()
	want(t, "fresh", must(oncepgx.Record(s.ctx, &s.inbox, tx, "1")), true)
	want(t, "fresh again", must(oncepgx.Record(s.ctx, &s.inbox, tx, "1")), false)
	rows := must(tx.Query(s.ctx, "SELECT 1"))
	wantError(t, oncepgx.Add(s.ctx, s.outbox, tx, receipt), oncesql.ErrRowsOpen)
	rows.Close()
	_, _ = tx.Exec(s.ctx, "SELECT 1/0")
	wantError(t, oncepgx.Add(s.ctx, s.outbox, tx, receipt), oncesql.ErrTxEnded)
	check(tx.Rollback(s.ctx))
	err := oncepgx.Add(s.ctx, s.outbox, tx, receipt)
	wantError(t, err, pgx.ErrTxClosed)
	want(t, "retry later", oncemq.IsRetryLater(err), false)
}
