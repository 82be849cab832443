package database

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/oncesql"
	"github.com/oncemq/oncemq/test/harness/manual"
)

// Order is what the manual's recipe for an unpaid order sends.
type Order struct{ ID string }

// handleDeadlines is that recipe, word for word.
func handleDeadlines(service *oncesql.Service[pgx.Tx]) {
	// advance changes the state and announces that, if the state is still from.
	advance := func(ctx context.Context, tx pgx.Tx, o Order, from, to string) error {
		const update = "UPDATE orders SET state = $1 WHERE id = $2 AND state = $3"
		changed, err := tx.Exec(ctx, update, to, o.ID, from)
		if err != nil || changed.RowsAffected() == 0 {
			return err
		}
		return service.Send(ctx, tx, "orders."+to, o, nil)
	}
	onDeadline := func(ctx context.Context, tx pgx.Tx, o Order) error {
		return advance(ctx, tx, o, "open", "cancelled")
	}
	onPayment := func(ctx context.Context, tx pgx.Tx, o Order) error {
		if err := advance(ctx, tx, o, "open", "paid"); err != nil {
			return err
		}
		return advance(ctx, tx, o, "cancelled", "refund") // the payment is late
	}
	oncesql.Handle(service, "deadlines", nil, onDeadline)
	oncesql.Handle(service, "payments.received", nil, onPayment)
}

// placeWithDeadline stores an open order together with its delayed message.
func (s *goService) placeWithDeadline(ctx context.Context, id string, delay time.Duration) {
	check(s.Transaction(ctx, func(ctx context.Context, tx pgx.Tx) error {
		must(tx.Exec(ctx, "INSERT INTO orders VALUES ($1, 'open')", id))
		return s.Send(ctx, tx, "deadlines", Order{id}, &oncemq.Message{DeliveryDelay: delay})
	}))
}

func TestOrderIsEitherPaidOrCancelledAndRefunded(t *testing.T) {
	t.Parallel()
	words := func(text string) string { return strings.Join(strings.Fields(text), " ") }
	recipe := must(manual.Read("../../..", "docs/messaging/service.md")).In("go")[0].Code
	source := string(must(os.ReadFile("deadline_test.go")))
	want(t, "this file has the page's recipe", strings.Contains(words(source), words(recipe)), true)

	b, db := newBroker(t), newDatabase(t, "pgx")
	must(db.Exec("CREATE TABLE orders (id TEXT PRIMARY KEY, state TEXT)"))
	s := newGoService(t, b.URLs(), db.DSN, oncesql.ServiceOptions{})
	handleDeadlines(s.Service)
	check(s.Start(b.ctx))
	until("the service is attached", func() bool { return s.Health(b.ctx).Broker })
	pay := func(id string) { check(b.client.Send(b.ctx, "payments.received", must(oncemq.NewJSON(Order{id})))) }
	has := func(id, state string) func() bool {
		return func() bool { return db.count(fmt.Sprintf("orders WHERE id = '%s' AND state = '%s'", id, state)) == 1 }
	}
	pause := func(method string) {
		check(adminapi.Call(b.ctx, b.Nodes[0].Admin, method, "/api/v1/queues/deadlines/pause", nil, nil))
	}

	s.placeWithDeadline(b.ctx, "waiting", 15*time.Minute)
	s.placeWithDeadline(b.ctx, "unpaid", time.Millisecond)
	s.placeWithDeadline(b.ctx, "late", time.Millisecond)
	until("the late order is cancelled", has("late", "cancelled"))
	pay("late")
	pause(http.MethodPut) // so that the payment comes first, however slow it is
	s.placeWithDeadline(b.ctx, "prompt", time.Millisecond)
	pay("prompt")
	until("the prompt order is paid", has("prompt", "paid"))
	pause(http.MethodDelete)
	const races = 20
	for n := range races {
		id := fmt.Sprint("race-", n)
		s.placeWithDeadline(b.ctx, id, 0)
		pay(id)
	}
	until("all payments are handled", func() bool { return b.depth("payments.received") == 0 })
	outboxIsEmpty := func() bool { return db.count("oncemq.outbox") == 0 }
	until("all deadlines are sent", outboxIsEmpty)
	until("only the waiting order's deadline is left", func() bool { return b.depth("deadlines") == 1 })
	until("all announcements are sent", outboxIsEmpty)

	states := map[string]string{"waiting": "open", "unpaid": "cancelled", "late": "refund", "prompt": "paid"}
	for id, state := range states {
		want(t, "the "+id+" order's state is "+state, has(id, state)(), true)
	}
	paid, refunds := db.count("orders WHERE state = 'paid'"), db.count("orders WHERE state = 'refund'")
	want(t, "payments that were kept or refunded", paid+refunds, races+2)
	want(t, "announced payments", b.depth("orders.paid"), paid)
	want(t, "announced refunds", b.depth("orders.refund"), refunds)
	want(t, "announced cancellations", b.depth("orders.cancelled"), refunds+1)
	t.Logf("the payment has won %d of %d races", paid-1, races)
}
