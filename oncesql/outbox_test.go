package oncesql_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/testkit"
	"github.com/oncemq/oncemq/oncesql"
)

func TestReceivedMessageIsSentBackThroughAnOutbox(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), testkit.Patience)
	defer cancel()
	outbox := &oncesql.Outbox{DB: db, Table: "put_off"}
	check(outbox.CreateTable(ctx))
	go func() { _ = outbox.Relay(ctx, client) }()
	check(must(session.Sender(ctx, "later")).Send(ctx, &oncemq.Message{To: "later", DuplicateID: "order-1"}))
	orders := must(session.NewReceiver(ctx, "later", nil))
	first := must(orders.Receive(ctx))

	tx := must(db.Begin())
	check(outbox.Add(ctx, tx, first.Message))
	check(tx.Commit())
	check(first.Accept(ctx))

	again, err := orders.Receive(ctx)
	if err != nil || again.Message.DuplicateID == "order-1" {
		t.Fatalf("got %+v, %v; want the order with a new ID", again, err)
	}
}

func TestMessageThatExpiresBeforeItIsDueIsNotAdded(t *testing.T) {
	outbox := &oncesql.Outbox{DB: db, Table: "never_due"}
	check(outbox.CreateTable(t.Context()))
	tx := must(db.Begin())
	defer func() { check(tx.Rollback()) }()
	for _, m := range []*oncemq.Message{
		{To: "q", TTL: time.Minute, DeliveryDelay: time.Hour},
		{To: "q", TTL: time.Minute, DeliveryTime: time.Now().Add(time.Hour)},
	} {
		if outbox.Add(t.Context(), tx, m) == nil {
			t.Errorf("%+v was added", m)
		}
	}
	check(outbox.Add(t.Context(), tx, &oncemq.Message{To: "q", TTL: time.Hour, DeliveryDelay: time.Minute}))
}

func TestRelayEndsWhenItsClientIsClosed(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), testkit.Patience)
	defer cancel()
	outbox := &oncesql.Outbox{DB: db, Table: "unsent"}
	check(outbox.CreateTable(ctx))
	tx := must(db.Begin())
	check(outbox.Add(ctx, tx, &oncemq.Message{To: "nowhere"}))
	check(tx.Commit())
	closed := must(oncemq.Dial(ctx, "amqp://"+client.Addr(), nil))
	check(closed.Close(ctx))
	if err := outbox.Relay(ctx, closed); !errors.Is(err, oncemq.ErrClosed) {
		t.Fatalf("got %v, want ErrClosed", err)
	}
}

func TestOnlyAnInventedIDIsMarkedAndItsPartsStaySo(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), testkit.Patience)
	defer cancel()
	outbox := &oncesql.Outbox{DB: db, Table: "marked"}
	check(outbox.CreateTable(ctx))
	go func() { _ = outbox.Relay(ctx, client) }()
	wholes, parts := must(session.NewReceiver(ctx, "wholes", nil)), must(session.NewReceiver(ctx, "parts", nil))
	for _, id := range []string{"", "own"} {
		rows := must(db.Begin())
		check(outbox.Add(ctx, rows, &oncemq.Message{To: "wholes", DuplicateID: id}))
		check(rows.Commit())
		whole := must(wholes.Receive(ctx))
		tx := must(session.Begin(ctx))
		for range 2 {
			check(tx.SendTo(ctx, "parts", whole.Message))
		}
		check(tx.Commit(ctx))
		for range 2 {
			m := must(parts.Receive(ctx)).Message
			if marked := m.Annotations["x-opt-oncemq-invented-id"] == m.DuplicateID; marked != (id == "") {
				t.Errorf("with the ID %q, a part has %q and %v", id, m.DuplicateID, m.Annotations)
			}
		}
	}
}
