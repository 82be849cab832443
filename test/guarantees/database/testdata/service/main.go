// Command service does the work of ../promotions with a service: service BROKER DATABASE NAME INBOX-TABLE.
package main

import (
	"context"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/oncesql"
	"github.com/oncemq/oncemq/oncesql/oncepgx"
)

func main() {
	name := os.Args[3]
	service, err := oncepgx.NewService(name, os.Args[1], os.Args[2], &oncesql.ServiceOptions{
		InboxTable:  os.Args[4],
		OutboxTable: name + ".outbox",
		Client:      oncemq.Config{Failover: oncemq.Failover{Silence: time.Hour}},
	})
	if err != nil {
		panic(err)
	}
	book := func(ctx context.Context, tx pgx.Tx, order *oncemq.Message) error {
		var receipt string
		if err := tx.QueryRow(ctx, "SELECT book($1)", order.Value).Scan(&receipt); err != nil {
			return err
		}
		return service.Send(ctx, tx, "receipts."+name, &oncemq.Message{Value: receipt, GroupID: order.GroupID}, nil)
	}
	oncesql.Handle(service, "orders."+name, &oncesql.HandlerOptions{Concurrency: 2}, book)
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	if err := service.Run(ctx); err != nil {
		panic(err)
	}
}
