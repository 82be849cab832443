// Command bookkeeper books the payments of a queue through an inbox. It also builds with the last release.
//
// Its arguments are the broker's URL, the queue, and the URL of the database.
package main

import (
	"context"
	"database/sql"
	"log"
	"os"

	_ "github.com/jackc/pgx/v5/stdlib"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/oncesql"
)

func main() {
	ctx := context.Background()
	client, err := oncemq.Dial(ctx, os.Args[1], nil)
	if err != nil {
		log.Fatal(err)
	}
	db, err := sql.Open("pgx", os.Args[3])
	if err != nil {
		log.Fatal(err)
	}
	inbox := &oncesql.Inbox{DB: db, Consumer: "books"}
	if err := inbox.CreateTable(ctx); err != nil {
		log.Fatal(err)
	}
	book := func(ctx context.Context, _ *oncemq.Tx, d *oncemq.Delivery) error {
		return inbox.Handle(ctx, d, func(ctx context.Context, tx *sql.Tx) error {
			_, err := tx.ExecContext(ctx, "INSERT INTO booked VALUES ($1)", d.Message.Value)
			return err
		})
	}
	log.Fatal(oncemq.Consume(ctx, client, os.Args[2], 1, book))
}
