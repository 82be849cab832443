package database

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"testing"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/testing/testkit"
	"github.com/oncemq/oncemq/oncesql"
)

func TestARollbackAfterAnOutageCountsNoFailure(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	b, db := newBroker(t), newDatabase(t, "pgx")
	for _, mode := range []string{"inbox", "intx", "last"} {
		for statement, failures := range map[string]uint32{"SELECT * FROM missing": 0, "SELECT 1/0": 1} {
			_ = newWorker(b, db, mode).fails(t, func(ctx context.Context, s session) error {
				_, _ = s.ExecContext(ctx, statement)
				return s.(*sql.Tx).Rollback()
			}, failures)
		}
	}
}

func TestARecordedMessageMayGoBackAndIsNeverSkipped(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	b, db := newBroker(t), newDatabase(t, "sqlite")
	for _, c := range []struct{ bare, commits bool }{{false, false}, {false, true}, {true, false}, {true, true}} {
		w := newWorker(b, db, "inbox")
		record := func(tx *sql.Tx, d *oncemq.Delivery) (bool, error) {
			if c.bare {
				return w.inbox.Record(w.ctx, tx, d.Message.ID.(string))
			}
			return w.inbox.RecordDelivery(w.ctx, tx, d)
		}
		d, tx := w.next(), must(db.Begin())
		must(record(tx, d))
		w.send(w.queue, d.Message)
		if c.commits {
			check(tx.Commit())
		} else {
			check(tx.Rollback())
		}
		check(d.Accept(w.ctx))
		tx = must(db.Begin())
		fresh, err := record(tx, must(w.in.Receive(w.ctx)))
		check(tx.Rollback())
		want(t, fmt.Sprint(c, " is fresh"), fresh, !c.commits)
		want(t, fmt.Sprint(c, " is rejected"), errors.Is(err, oncemq.ErrRejected), c.commits)
	}
}

func TestADeadLetterWorkerWithItsOwnInboxSendsAMessageBack(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	w := newWorker(newBroker(t), newDatabase(t, "sqlite"), "inbox")
	check(w.next().Reject(w.ctx, "no"))
	until("it is a dead letter", func() bool { return w.depth("DLQ."+w.queue) == 1 })
	dead, log := must(w.receiver("DLQ."+w.queue).Receive(w.ctx)), &oncesql.Inbox{DB: w.db.DB, Consumer: "log"}
	check(log.Handle(w.ctx, dead, func(ctx context.Context, _ *sql.Tx) error {
		return must(w.session.Sender(ctx, w.queue)).Send(ctx, dead.Message)
	}))
	check(w.handle(must(w.in.Receive(w.ctx)), statements(insertDone)))
	want(t, "rows", w.db.count("done"), 1)
}

func TestAnOutboxTellsARepeatedTransactionFromAFurtherPart(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	on(t, func(t *testing.T, b *broker, db database) {
		outbox := &oncesql.Outbox{DB: db.DB}
		check(outbox.CreateTable(b.ctx))
		b.send("in", &oncemq.Message{DuplicateID: "1"})
		part := *must(b.receiver("in").Receive(b.ctx)).Message
		part.To = "parts"
		add := func(body string, result error) error {
			part.Value = body
			return oncesql.InTx(b.ctx, db.DB, func(ctx context.Context, tx *sql.Tx) error {
				return errors.Join(outbox.Add(ctx, tx, &part), result)
			})
		}
		wantError(t, add("a", errWork), errWork)
		check(add("b", nil))
		wantError(t, add("c", nil), oncemq.ErrRejected)
	}, "sqlite", "pgx", "mysql")
}

func TestAFunctionThatHasCommittedOnSQLiteWaitsForOtherWriters(t *testing.T) {
	t.Parallel()
	w := newWorker(newBroker(t), newDatabase(t, "sqlite"), "inbox")
	check(w.handle(w.next(), func(ctx context.Context, s session) error {
		check(s.(*sql.Tx).QueryRowContext(ctx, "SELECT 1").Scan(new(int)))
		check(statements("COMMIT", "BEGIN", "SELECT 1")(ctx, s))
		must(w.db.ExecContext(ctx, insertDone))
		return statements(insertDone)(ctx, s)
	}))
	want(t, "rows", w.db.count("done"), 2)
}

func commitsLast(ctx context.Context, tx *sql.Tx) error {
	return errors.Join(work(ctx, tx), tx.Commit())
}

func TestAFunctionOfInTxMayEndWithItsOwnCommit(t *testing.T) {
	t.Parallel()
	onEach(t, func(t *testing.T, b *broker, db database) {
		check(oncesql.InTx(b.ctx, db.DB, commitsLast))
		want(t, "rows", db.count("done"), 1)
	})
}

func TestAHandlersOwnCommitDoesNotHideALostSend(t *testing.T) {
	t.Parallel()
	b, db := newBroker(t), newDatabase(t, "sqlite")
	inbox := &oncesql.Inbox{DB: db.DB}
	check(inbox.CreateTable(b.ctx))
	b.send("in", &oncemq.Message{ID: "1"})
	ctx, stop := context.WithCancel(b.ctx)
	defer stop()
	_ = oncemq.Consume(ctx, b.client, "in", 1, func(ctx context.Context, tx *oncemq.Tx, d *oncemq.Delivery) error {
		check(inbox.Handle(ctx, d, func(ctx context.Context, _ *sql.Tx) error {
			return tx.Send(ctx, must(tx.Session().Sender(ctx, "out")), &oncemq.Message{})
		}))
		if !d.Redelivered() {
			return errWork
		}
		defer stop()
		return tx.Commit(ctx)
	})
	until("it is a dead letter", func() bool { return b.depth("DLQ.in") == 1 })
}
