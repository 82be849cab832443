package database

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"testing"

	"github.com/oncemq/oncemq"
)

// answerLostSends loses a function's sends to "ship" and "bill", lets the handler send to the answers at the repeat,
// and returns the number of dead letters.
func (w *worker) answerLostSends(answers ...string) int {
	queue := newName()
	w.send(queue, &oncemq.Message{ID: queue})
	running, stop := context.WithCancel(w.ctx)
	defer stop()
	handle := func(ctx context.Context, tx *oncemq.Tx, d *oncemq.Delivery) error {
		send := func(addresses ...string) {
			for _, address := range addresses {
				check(tx.Send(ctx, must(tx.Session().Sender(ctx, address)), &oncemq.Message{}))
			}
		}
		var failure error
		check(w.inbox.Handle(ctx, d, func(context.Context, *sql.Tx) error {
			send("ship", "bill", "ship")
			failure = errors.New("the handler fails after the database's commit")
			return nil
		}))
		send(answers...)
		return failure
	}
	stopped := make(chan error)
	go func() { stopped <- oncemq.Consume(running, w.client, queue, 1, handle) }()
	eventually(func() bool { return w.depth(queue) == 0 })
	stop()
	<-stopped
	w.receiver("DLQ." + queue) // which creates it
	return w.depth("DLQ." + queue)
}

func TestOnlySendsToTheSameAddressesMakeUpForLostOnes(t *testing.T) {
	t.Parallel()
	onEach(t, func(t *testing.T, b *broker, db database) {
		w := newWorker(b, db, "inbox")
		want(t, "dead letters with one address missing", w.answerLostSends("audit", "ship"), 1)
		want(t, "dead letters with none missing", w.answerLostSends("audit", "bill", "queue://ship"), 0)
	})
}

func TestAnInboxsKeyMayHaveATenantColumn(t *testing.T) {
	t.Parallel()
	db := newDatabase(t, "pgx")
	w := newWorker(newBroker(t), db, "inbox")
	wantError(t, w.inbox.Handle(w.ctx, w.next(), work), nil) // the same inbox may also meet the usual key
	must(db.Exec("DROP VIEW oncemq_inbox; DELETE FROM done"))
	must(db.Exec(`CREATE TABLE oncemq_inbox (tenant text DEFAULT current_user, consumer text COLLATE "C",
		id text COLLATE "C", handled_at bigint, PRIMARY KEY (tenant, consumer, id))`))
	for range 2 {
		w.send(w.queue, &oncemq.Message{ID: "1"})
		wantError(t, w.inbox.Handle(w.ctx, must(w.in.Receive(w.ctx)), work), nil)
	}
	want(t, "work done", db.count("done"), 1)
	want(t, "dead letters for lost sends", w.answerLostSends("audit"), 1)
	want(t, "markers", db.count(fmt.Sprint("oncemq_inbox WHERE handled_at >= ", int64(1)<<62)), 0)
}
