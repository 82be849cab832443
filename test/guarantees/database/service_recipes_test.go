package database

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/oncesql"
	"github.com/oncemq/oncemq/oncesql/oncepgx"
	"github.com/oncemq/oncemq/test/harness/cluster"
	"github.com/oncemq/oncemq/test/harness/manual"
)

// handleRuns is the manual's recipe for fan-out and fan-in, word for word.
func handleRuns(service *oncesql.Service[pgx.Tx], pay func(ctx context.Context, run, employee string) error) {
	type Run struct {
		ID        string
		Employees []string
	}
	type Payout struct{ Run, Employee string }

	// count adds to the parts that are open and that have failed, and announces the run's end.
	count := func(ctx context.Context, tx pgx.Tx, run string, open, failed int) error {
		const update = "UPDATE runs SET open = open + $2, failed = failed + $3 WHERE id = $1 RETURNING open, failed"
		if err := tx.QueryRow(ctx, update, run, open, failed).Scan(&open, &failed); err != nil || open > 0 {
			return err
		}
		return service.Send(ctx, tx, "runs.closed", map[string]any{"id": run, "failed": failed}, nil)
	}
	oncesql.Handle(service, "runs", nil, func(ctx context.Context, tx pgx.Tx, run Run) error {
		var parts []oncesql.Outgoing
		for _, employee := range run.Employees {
			fields := &oncemq.Message{GroupID: employee}
			parts = append(parts, oncesql.Outgoing{Address: "payouts", Value: Payout{run.ID, employee}, Fields: fields})
		}
		if _, err := tx.Exec(ctx, "INSERT INTO runs (id, open, failed) VALUES ($1, 0, 0)", run.ID); err != nil {
			return err
		}
		if err := service.SendAll(ctx, tx, parts); err != nil {
			return err
		}
		return count(ctx, tx, run.ID, len(parts), 0)
	})
	oncesql.Handle(service, "payouts", nil, func(ctx context.Context, tx pgx.Tx, p Payout) error {
		if err := pay(ctx, p.Run, p.Employee); err != nil {
			return err
		}
		return count(ctx, tx, p.Run, -1, 0)
	})
	oncesql.Handle(service, "DLQ.payouts", nil, func(ctx context.Context, tx pgx.Tx, p Payout) error {
		return count(ctx, tx, p.Run, -1, 1)
	})
}

// handleRefunds is its recipe for a changed schema.
func handleRefunds(service *oncesql.Service[pgx.Tx]) {
	type Refund struct {
		Cents  *int64 // the old field
		Amount *int64 // the new one
	}
	oncesql.Handle(service, "refunds", nil, func(ctx context.Context, tx pgx.Tx, r Refund) error {
		amount := cmp.Or(r.Amount, r.Cents)
		if amount == nil {
			return oncemq.Reject(errors.New("the refund has no amount"))
		}
		_, err := tx.Exec(ctx, "INSERT INTO refunds VALUES ($1)", *amount)
		return err
	})
}

// newBackfill is its recipe for a second outbox.
func newBackfill(brokerURL, databaseURL string) *oncesql.Service[pgx.Tx] {
	options := &oncesql.ServiceOptions{OutboxTable: "oncemq.backfill_outbox"}
	backfill, err := oncepgx.NewService("backfill", brokerURL, databaseURL, options)
	return must(backfill, err)
}

// handleSales is the manual's batch handler.
func handleSales(service *oncesql.Service[pgx.Tx]) {
	type Sale struct {
		Shop  string `json:"shop"`
		Cents int64  `json:"cents"`
	}
	oncesql.HandleBatch(service, "sales", nil, func(ctx context.Context, tx pgx.Tx, sales []Sale) error {
		const insert = "INSERT INTO sales SELECT * FROM json_populate_recordset(NULL::sales, $1)"
		if _, err := tx.Exec(ctx, insert, sales); err != nil {
			return err
		}
		for i, sale := range sales {
			if sale.Cents > 100_000 {
				if err := service.Send(oncesql.CausedBy(ctx, i), tx, "reviews", sale, nil); err != nil {
					return err
				}
			}
		}
		return nil
	})
}

func recipesPage() manual.Page { return must(manual.Read("../../..", "docs/messaging/recipes.md")) }

func TestThisFileHasTheRecipesOfTheManual(t *testing.T) {
	t.Parallel()
	words := func(text string) string { return strings.Join(strings.Fields(text), " ") }
	source := words(string(must(os.ReadFile("service_recipes_test.go"))))
	batches := must(manual.Read("../../..", "docs/messaging/batches.md"))
	for _, recipe := range append(recipesPage().In("go"), batches.In("go")...) {
		want(t, fmt.Sprint("it has the recipe in line ", recipe.Line), strings.Contains(source, words(recipe.Code)), true)
	}
}

func (b *broker) sendJSON(address, text string) {
	check(b.client.Send(b.ctx, address, oncemq.NewText(text)))
}

func TestRunClosesOnceAfterAllItsParts(t *testing.T) {
	t.Parallel()
	b, db := newBroker(t), newDatabase(t, "pgx")
	must(db.Exec("CREATE TABLE runs (id TEXT PRIMARY KEY, open INT, failed INT)"))
	s := newGoService(t, b.URLs(), db.DSN, oncesql.ServiceOptions{})
	handleRuns(s.Service, func(_ context.Context, run, employee string) error {
		if run == "may" && employee == "bob" {
			return oncemq.Reject(errors.New("no such account"))
		}
		return nil
	})
	check(s.Start(b.ctx))
	const staff = `["ann", "bob", "cy", "di", "ed", "flo"]`
	for id, employees := range map[string]string{"may": staff, "june": staff, "empty": "[]"} {
		b.sendJSON("runs", fmt.Sprintf(`{"ID": %q, "Employees": %s}`, id, employees))
	}
	var closed []string
	for ends := b.receiver("runs.closed"); len(closed) < 3; {
		closed = append(closed, must(ends.Receive(b.ctx)).Message.Value.(string))
	}
	slices.Sort(closed)
	want(t, "the ends", strings.Join(closed, " "),
		`{"failed":0,"id":"empty"} {"failed":0,"id":"june"} {"failed":1,"id":"may"}`)
	until("all is sent", func() bool { return b.depth("payouts")+db.count("oncemq.outbox") == 0 })
	want(t, "announcements", b.depth("runs.closed"), 3)
	want(t, "open runs", db.count("runs WHERE open <> 0"), 0)
}

func TestBatchOfTheManualStoresAllSalesButTheInvalidOne(t *testing.T) {
	t.Parallel()
	b, db := newBroker(t), newDatabase(t, "pgx")
	must(db.Exec("CREATE TABLE sales (shop TEXT, cents BIGINT CHECK (cents > 0))"))
	for _, cents := range []int{1, 200_000, 3, 4, 300_000, -6, 7, 8} {
		b.sendJSON("sales", fmt.Sprintf(`{"shop": "north", "cents": %d}`, cents))
	}
	s := newGoService(t, b.URLs(), db.DSN, oncesql.ServiceOptions{})
	handleSales(s.Service)
	check(s.Start(b.ctx))
	until("all but one are handled", func() bool { return b.depth("sales") == 1 && db.count("oncemq.outbox") == 0 })
	want(t, "sales", db.count("sales"), 7)
	want(t, "reviews", b.depth("reviews"), 2)
}

func TestBackfillWithItsOwnOutboxDelaysNoOtherSend(t *testing.T) {
	t.Parallel()
	b, db := newBroker(t), newDatabase(t, "pgx")
	shop, backfill := newGoService(t, b.URLs(), db.DSN, oncesql.ServiceOptions{}), newBackfill(b.URLs(), db.DSN)
	send := func(s *oncesql.Service[pgx.Tx], address string) {
		check(s.Transaction(b.ctx, func(ctx context.Context, tx pgx.Tx) error {
			return s.Send(ctx, tx, address, 1, nil)
		}))
	}
	check(shop.Start(b.ctx))
	send(backfill, "index") // its relay has not started
	send(shop.Service, "orders")
	until("the order is sent", func() bool { return b.depth("orders") == 1 })
	want(t, "rows of the backfill that wait", db.count("oncemq.backfill_outbox"), 1)
	check(backfill.Start(b.ctx))
	until("the backfill is sent", func() bool { return b.depth("index") == 1 })
	check(backfill.Stop(b.ctx))
}

func TestReaderOfTwoSchemasBooksBothAndRejectsAThird(t *testing.T) {
	t.Parallel()
	b, db := newBroker(t), newDatabase(t, "pgx")
	must(db.Exec("CREATE TABLE refunds (cents BIGINT)"))
	for _, body := range []string{`{"Cents": 5}`, `{"Amount": 5}`, `{"Total": 5}`} {
		b.sendJSON("refunds", body)
	}
	s := newGoService(t, b.URLs(), db.DSN, oncesql.ServiceOptions{})
	handleRefunds(s.Service)
	check(s.Start(b.ctx))
	until("all are handled", func() bool { return b.depth("refunds") == 0 })
	want(t, "refunds of 5", db.count("refunds WHERE cents = 5"), 2)
	want(t, "all refunds", db.count("refunds"), 2)
	want(t, "dead letters", b.depth("DLQ.refunds"), 1)
}

func TestLaterReaderGetsEachEventOnce(t *testing.T) {
	t.Parallel()
	b := newBroker(t)
	run := func(line string) string {
		words, selector, _ := strings.Cut(strings.TrimPrefix(line, "$ oncemq "), " '")
		args := strings.Fields(words)
		if selector != "" {
			args = append(args, strings.TrimSuffix(selector, "'"))
		}
		return cluster.CLI(t, b.Nodes[0].Admin, "", args...)
	}
	read := func(name string) database {
		db := newDatabase(t, "pgx")
		must(db.Exec("CREATE TABLE seen (event INT)"))
		s := newGoService(t, b.URLs(), db.DSN, oncesql.ServiceOptions{})
		oncesql.Handle(s.Service, "topic://closed::"+name, nil, func(ctx context.Context, tx pgx.Tx, event int) error {
			_, err := tx.Exec(ctx, "INSERT INTO seen VALUES ($1)", event)
			return err
		})
		check(s.Start(b.ctx))
		return db
	}
	run("topic create closed history=1h")
	run("sub create closed ledger")
	read("ledger")
	publish := func(event int) {
		b.sendJSON("topic://closed", fmt.Sprint(event))
		until("the ledger has consumed it", func() bool { return run("msg count $history.closed") == fmt.Sprintln(event) })
	}
	publish(1)
	publish(2)
	steps := strings.Split(recipesPage().Code("console"), "\n")
	run(steps[0])
	publish(3)
	want(t, "the first position is 3", strings.Contains(run(steps[1]), "\n3 "), true)
	publish(4)
	run(steps[2])
	publish(5)
	db := read("audit")
	until("all are handled", func() bool { return b.depth("closed") == 0 })
	want(t, "events of the later reader", db.count("seen"), 5)
	want(t, "different ones", db.count("(SELECT DISTINCT event FROM seen) AS d"), 5)
	want(t, "there are dead letters", strings.Contains(run("dlq ls"), "DLQ.closed"), false)
}

func TestServiceThatGetsItsNameBackHandlesEachEventOnce(t *testing.T) {
	t.Parallel()
	b, db := newBroker(t), newDatabase(t, "pgx")
	must(db.Exec("CREATE TABLE seen (event INT)"))
	start := func(name string) *oncesql.Service[pgx.Tx] {
		s := must(oncepgx.NewService(name, b.URLs(), db.DSN, nil))
		oncesql.Handle(s, "topic://paid", nil, func(ctx context.Context, tx pgx.Tx, event int) error {
			_, err := tx.Exec(ctx, "INSERT INTO seen VALUES ($1)", event)
			return err
		})
		check(s.Start(b.ctx))
		return s
	}
	run := func(args ...string) string { return cluster.CLI(t, b.Nodes[0].Admin, "", args...) }
	events := 0
	publish := func() {
		for range 3 {
			events++
			b.sendJSON("topic://paid", fmt.Sprint(events))
		}
	}
	for i, name := range []string{"billing", "invoicing"} {
		s := start(name)
		until(name+" has subscribed", func() bool { return strings.Contains(run("sub", "ls"), name) })
		publish()
		until(name+" has handled its events", func() bool { return db.count("seen") == 3*(i+1) })
		check(s.Stop(b.ctx))
		publish()
	}
	must(db.Exec(recipesPage().Code("sql")))
	s := start("billing")
	run("sub", "rm", "paid", "invoicing", "--yes")
	until("all are handled", func() bool { return b.depth("paid") == 0 })
	check(s.Stop(b.ctx))
	want(t, "rows", db.count("seen"), events)
	want(t, "different ones", db.count("(SELECT DISTINCT event FROM seen) AS d"), events)
	want(t, "there are dead letters", strings.Contains(run("dlq", "ls"), "paid"), false)
}
