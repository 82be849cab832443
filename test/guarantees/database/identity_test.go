package database

import (
	"context"
	"database/sql"
	"fmt"
	"strings"
	"testing"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/oncesql"
)

// sendParts sends a copy of m for each letter, in one transaction, which it leaves open.
func (b *broker) sendParts(queue string, m oncemq.Message, letters string) *oncemq.Tx {
	tx := must(b.session.Begin(b.ctx))
	for _, letter := range letters {
		m.Value = string(letter)
		check(tx.Send(b.ctx, must(b.session.Sender(b.ctx, queue)), &m))
	}
	return tx
}

func TestPartsOfOneTransactionAreStoredOnceInAnyOrder(t *testing.T) {
	t.Parallel()
	b := newBroker(t)
	b.send("in", &oncemq.Message{DuplicateID: "1"})
	in := b.receiver("in")
	for _, letters := range []string{"abc", "bca"} {
		d := must(in.Receive(b.ctx))
		check(b.sendParts("parts", *d.Message, "xy").Rollback(b.ctx))
		check(b.sendParts("parts", *d.Message, letters).Commit(b.ctx))
		check(d.Release(b.ctx))
	}
	want(t, "parts", b.depth("parts"), 3)
	want(t, "the first ID", must(b.receiver("parts").Receive(b.ctx)).Message.DuplicateID, "1")
}

func TestAFurtherPartOutsideATransactionIsRefusedButARepeatIsNot(t *testing.T) {
	t.Parallel()
	b, db := newBroker(t), newDatabase(t, "sqlite")
	outbox := &oncesql.Outbox{DB: db.DB}
	check(outbox.CreateTable(b.ctx))
	in, parts := b.receiver("in"), must(b.session.Sender(b.ctx, "parts"))
	for i, whole := range []*oncemq.Message{{DuplicateID: "1"}, {Properties: map[string]any{"_AMQ_DUPL_ID": int64(2)}}} {
		b.send("in", whole)
		d := must(in.Receive(b.ctx))
		part := *d.Message
		for _, span := range []string{"a", "b"} {
			part.Annotations = map[string]any{"x-opt-span": span}
			check(parts.Send(b.ctx, &part))
		}
		part.Value, part.To = "another", "parts"
		wantError(t, parts.Send(b.ctx, &part), oncemq.ErrRejected)
		if part.DuplicateID != "" {
			add := func(ctx context.Context, tx *sql.Tx) error { return outbox.Add(ctx, tx, &part) }
			wantError(t, oncesql.InTx(b.ctx, db.DB, add), oncemq.ErrRejected)
		}
		want(t, "parts", b.depth("parts"), i+1)
		check(d.Accept(b.ctx))
	}
}

func TestPartsWithOnlyAMessageIDAreAllStoredAndNoneIsSkippedByAnInbox(t *testing.T) {
	t.Parallel()
	w := newWorker(newBroker(t), newDatabase(t, "sqlite"), "inbox")
	in := w.receiver("in")
	for _, id := range []any{"1", uint64(1), oncemq.UUID{1}, []byte{1}} {
		w.send("in", &oncemq.Message{ID: id})
		d := must(in.Receive(w.ctx))
		check(w.sendParts(w.queue, *d.Message, "ab").Commit(w.ctx))
		w.send(w.queue, d.Message)
		check(d.Accept(w.ctx))
		for _, refused := range []bool{false, false, true} {
			err := w.handle(must(w.in.Receive(w.ctx)), statements(insertDone))
			want(t, fmt.Sprint(id, ": ", err), err != nil && strings.Contains(err.Error(), "shares its ID"), refused)
		}
	}
	want(t, "rows", w.db.count("done"), 8)
}

func TestABareIDDoesNotStandForASubscriptionNamedLikeItsTopic(t *testing.T) {
	t.Parallel()
	w := newWorker(newBroker(t), newDatabase(t, "sqlite"), "inbox")
	check(oncesql.InTx(w.ctx, w.db.DB, func(ctx context.Context, tx *sql.Tx) error {
		_, err := w.inbox.Record(ctx, tx, "1")
		return err
	}))
	named := &oncemq.Subscription{Name: "news", Durable: true, Shared: true, Global: true}
	options := &oncemq.ReceiverOptions{Subscription: named}
	news := must(w.session.NewReceiver(w.ctx, "topic://news", options))
	w.send("topic://news", &oncemq.Message{ID: "1"})
	wantError(t, w.handle(must(news.Receive(w.ctx)), statements()), oncemq.ErrRejected)
}

func TestAMessageThatGoesOnNamesItsNewAddress(t *testing.T) {
	t.Parallel()
	b := newBroker(t)
	b.send("placed", &oncemq.Message{DuplicateID: "1", To: "placed"})
	b.send("paid", must(b.receiver("placed").Receive(b.ctx)).Message)
	m := must(b.receiver("paid").Receive(b.ctx)).Message
	want(t, "To and the ID", m.To+" "+m.DuplicateID, "paid 1")
}

func TestAMessageThatAnInboxFunctionSendsBackIsForAnotherInbox(t *testing.T) {
	t.Parallel()
	w := newWorker(newBroker(t), newDatabase(t, "sqlite"), "inbox")
	for consumer, outcome := range map[string]error{w.queue: oncemq.ErrRejected, "another": nil} {
		d := w.next()
		check(w.handle(d, func(ctx context.Context, _ session) error {
			return must(w.session.Sender(ctx, w.queue)).Send(ctx, d.Message)
		}))
		next := &oncesql.Inbox{DB: w.db.DB, Consumer: consumer}
		wantError(t, next.Handle(w.ctx, must(w.in.Receive(w.ctx)), work), outcome)
	}
	want(t, "rows", w.db.count("done"), 1)
}

func TestQueuesThatShareAnInboxDoNotShareTheirIDs(t *testing.T) {
	t.Parallel()
	w := newWorker(newBroker(t), newDatabase(t, "sqlite"), "inbox")
	for range 2 {
		queue := newName()
		w.send(queue, &oncemq.Message{ID: "order-1"})
		check(w.inbox.Handle(w.ctx, must(w.receiver(queue).Receive(w.ctx)), work))
	}
	want(t, "work done", w.db.count("done"), 2)
}
