// Command promotions has two workers and a relay for booking_services_test.go: promotions BROKER DATABASE.
package main

import (
	"context"
	"database/sql"
	"os"
	"strings"
	"time"

	_ "github.com/go-sql-driver/mysql"
	_ "github.com/jackc/pgx/v5/stdlib"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/oncesql"
)

func check(err error) {
	if err != nil {
		panic(err)
	}
}

func main() {
	ctx := context.Background()
	client, err := oncemq.Dial(ctx, os.Args[1], &oncemq.Config{Failover: oncemq.Failover{Silence: time.Hour}})
	check(err)
	driver, book := "mysql", "SELECT book(?)"
	if strings.HasPrefix(os.Args[2], "postgres:") {
		driver, book = "pgx", "SELECT book($1)"
	}
	db, err := sql.Open(driver, os.Args[2])
	check(err)
	inbox := &oncesql.Inbox{DB: db, Consumer: "go"}
	outbox := &oncesql.Outbox{DB: db, Table: "go.outbox"}
	check(inbox.CreateTable(ctx))
	check(outbox.CreateTable(ctx))
	go func() { check(outbox.Relay(ctx, client)) }()
	handle := func(ctx context.Context, _ *oncemq.Tx, order *oncemq.Delivery) error {
		ctx, cancel := context.WithTimeout(ctx, 30*time.Second)
		defer cancel()
		return inbox.Handle(ctx, order, func(ctx context.Context, tx *sql.Tx) error {
			var receipt string
			if err := tx.QueryRowContext(ctx, book, order.Message.Value).Scan(&receipt); err != nil {
				return err
			}
			m := &oncemq.Message{To: "receipts.go", Value: receipt, GroupID: order.Message.GroupID}
			return outbox.Add(ctx, tx, m)
		})
	}
	check(oncemq.ConsumeWith(ctx, client, "orders.go", &oncemq.ConsumeOptions{Workers: 2}, handle))
}
