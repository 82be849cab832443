// This application uses every public package. It receives an order, records the sale in PostgreSQL, and
// then accepts the order and sends a receipt in one transaction. Its argument is the URL of the database.
package main

import (
	"context"
	"database/sql"
	"fmt"
	"os"
	"strings"

	_ "github.com/jackc/pgx/v5/stdlib"
	"go.opentelemetry.io/otel/trace"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/onceotel"
	"github.com/oncemq/oncemq/oncesql"
	"github.com/oncemq/oncemq/oncetest"
)

func main() {
	span := trace.NewSpanContext(trace.SpanContextConfig{TraceID: trace.TraceID{7}, SpanID: trace.SpanID{1}})
	ctx := trace.ContextWithSpanContext(context.Background(), span)

	db := must(sql.Open("pgx", os.Args[1]))
	must(db.Exec("CREATE TABLE sales (fruit TEXT)"))
	inbox := &oncesql.Inbox{DB: db, Consumer: "sales"}
	check(inbox.CreateTable(ctx))

	cluster := must(oncetest.Start(1))
	client := must(oncemq.Dial(ctx, cluster.URLs(), nil))
	session := must(client.OpenSession(ctx, nil))
	check(must(session.Sender(ctx, "orders")).Send(ctx, &oncemq.Message{ID: "order-1", Value: "pears"}))

	var tracer onceotel.Tracer
	order := must(must(session.NewReceiver(ctx, "orders", nil)).Receive(ctx))
	tx, sqlTx := must(session.Begin(ctx)), must(db.Begin())
	if must(inbox.Record(ctx, sqlTx, "order-1")) {
		must(sqlTx.Exec("INSERT INTO sales VALUES ($1)", order.Message.Value))
	}
	check(sqlTx.Commit())
	check(tx.Accept(order))
	text := fmt.Sprint("receipt for ", order.Message.Value)
	check(tracer.Send(ctx, tx, must(session.Sender(ctx, "receipts")), oncemq.NewText(text)))
	check(tracer.Commit(ctx, tx))

	receipt := must(must(session.NewReceiver(ctx, "receipts", nil)).Receive(ctx)).Message
	traced := strings.Contains(fmt.Sprint(receipt.Properties["traceparent"]), span.TraceID().String())
	var sales int
	check(db.QueryRow("SELECT count(*) FROM sales").Scan(&sales))
	left := must(cluster.Depth(ctx, "orders"))
	fmt.Printf("%v; traced: %v; sales: %d; orders left: %d\n", receipt.Value, traced, sales, left)
	check(client.Close(ctx))
	check(cluster.Close())
}

func must[T any](v T, err error) T {
	check(err)
	return v
}

func check(err error) {
	if err != nil {
		panic(err)
	}
}
