package oncesql_test

import (
	"context"
	"crypto/sha256"
	"database/sql"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/testing/testkit"
	"github.com/oncemq/oncemq/oncesql"
)

func TestReceivedMessageIsSentBackThroughAnOutbox(t *testing.T) {
	needDatabase(t)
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
	needDatabase(t)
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
	needDatabase(t)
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
	needDatabase(t)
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

func TestWhatAnInboxsWorkAddsNamesItsCause(t *testing.T) {
	needDatabase(t)
	ctx, cancel := context.WithTimeout(t.Context(), testkit.Patience)
	defer cancel()
	inbox := &oncesql.Inbox{DB: db, Consumer: "causes", Table: "causes"}
	outbox := &oncesql.Outbox{DB: db, Table: "effects"}
	check(errors.Join(inbox.CreateTable(ctx), outbox.CreateTable(ctx)))
	orders := must(session.NewReceiver(ctx, "causes", nil))
	order := func(id string) *oncemq.Delivery {
		check(client.Send(ctx, "causes", &oncemq.Message{ID: id}))
		return must(orders.Receive(ctx))
	}
	add := func(ctx context.Context, tx *sql.Tx) error {
		return outbox.Add(ctx, tx, &oncemq.Message{To: "effects"})
	}
	check(inbox.Handle(ctx, order("handled"), add))
	recorded := order("recorded")
	tx := must(db.Begin())
	must(inbox.RecordDelivery(ctx, tx, recorded))
	check(errors.Join(add(ctx, tx), tx.Commit()))
	for seq, id := range []string{"handled", "recorded"} {
		var encoded []byte
		check(db.QueryRow("SELECT message FROM effects WHERE seq = $1", seq+1).Scan(&encoded))
		cause := must(oncemq.ParseMessage(encoded)).Annotations["x-opt-oncemq-cause"]
		if want := fmt.Sprintf("%.8x causes", sha256.Sum256([]byte(id))); cause != want {
			t.Errorf("the cause of %s is %v, want %s", id, cause, want)
		}
	}
}
