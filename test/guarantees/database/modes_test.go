package database

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"testing"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/oncesql"
)

// session is what a handler runs its statements on: a transaction, or the connection of an XA branch.
type session interface {
	ExecContext(ctx context.Context, query string, args ...any) (sql.Result, error)
	QueryContext(ctx context.Context, query string, args ...any) (*sql.Rows, error)
}

// handler is the database work for one message.
type handler func(ctx context.Context, s session) error

// statements is a handler that stops at the first error.
func statements(all ...string) handler {
	return func(ctx context.Context, s session) error {
		for _, statement := range all {
			if _, err := s.ExecContext(ctx, statement); err != nil {
				return err
			}
		}
		return nil
	}
}

// worker handles the messages of its own queue in one of the modes that oncesql offers.
type worker struct {
	*broker
	db          database
	mode, queue string
	in          *oncemq.Receiver
	inbox       oncesql.Inbox
	last        oncesql.LastResource
	xa          oncesql.XA
}

// eachMode runs a test for each mode and driver. The mode "commit" is LastResource.Commit with the caller's
// transaction.
func eachMode(t *testing.T, test func(t *testing.T, w *worker), drivers ...string) {
	on(t, func(t *testing.T, b *broker, db database) {
		for _, mode := range []string{"inbox", "intx", "last", "commit", "xa"} {
			if hasXA := db.source.Driver != "sqlite" && !db.isMySQL(); mode != "xa" || hasXA {
				t.Run(mode, func(t *testing.T) { test(t, newWorker(b, db, mode)) })
			}
		}
	}, drivers...)
}

func newWorker(b *broker, db database, mode string) *worker {
	w := &worker{broker: b, db: db, mode: mode, queue: newName()}
	w.in = b.receiver(w.queue)
	w.inbox = oncesql.Inbox{DB: db.DB, Consumer: w.queue}
	w.last = oncesql.LastResource{Client: b.client, DB: db.DB, Name: w.queue}
	w.xa = oncesql.XA{Client: b.client, Name: w.queue, Databases: map[string]*sql.DB{"a": db.DB}}
	check(errors.Join(w.inbox.CreateTable(b.ctx), w.last.CreateTable(b.ctx)))
	return w
}

// next sends a new message and receives it.
func (w *worker) next() *oncemq.Delivery {
	w.send(w.queue, &oncemq.Message{ID: newName()})
	return must(w.in.Receive(w.ctx))
}

// handle does the work and settles d.
func (w *worker) handle(d *oncemq.Delivery, h handler) error {
	inTx := func(ctx context.Context, tx *sql.Tx) error { return h(ctx, tx) }
	switch w.mode {
	case "inbox":
		return w.inbox.Handle(w.ctx, d, inTx)
	case "intx":
		if err := oncesql.InTx(w.ctx, w.db.DB, inTx); err != nil {
			return errors.Join(err, d.Fail(w.ctx, err))
		}
		return d.Accept(w.ctx)
	case "xa":
		return w.xa.InTx(w.ctx, w.session, func(tx *oncemq.Tx, db map[string]*sql.Conn) error {
			return cmp.Or(tx.Accept(d), h(w.ctx, db["a"]))
		})
	}
	tx := must(w.session.Begin(w.ctx))
	check(tx.Accept(d))
	if w.mode == "last" {
		return w.last.InTx(w.ctx, tx, inTx)
	}
	sqlTx := must(w.db.Begin())
	if err := oncesql.Classify(h(w.ctx, sqlTx)); err != nil {
		_ = sqlTx.Rollback()
		return errors.Join(err, tx.Fail(w.ctx, err))
	}
	return w.last.Commit(w.ctx, tx, sqlTx)
}

// fails handles a new message with h, and checks that it is redelivered with that many failures. It then
// consumes the message, and returns the error of the first attempt.
func (w *worker) fails(t *testing.T, h handler, failures uint32) error {
	t.Helper()
	err := w.handle(w.next(), h)
	if err == nil {
		t.Fatal("the message was handled without an error")
	}
	again := must(w.in.Receive(w.ctx))
	if again.DeliveryCount() != failures || oncemq.IsRetryLater(err) != (failures == 0) {
		t.Errorf("%d failures, want %d; retry later is %v for: %v",
			again.DeliveryCount(), failures, oncemq.IsRetryLater(err), err)
	}
	ran := false
	check(w.handle(again, func(context.Context, session) error { ran = true; return nil }))
	want(t, "the second attempt has run", ran, true)
	want(t, "messages", w.depth(w.queue), 0)
	return err
}
