// Command database books payments from a queue in PostgreSQL, each once, without a transaction of the broker (rule S9): it acknowledges only after the database's
// commit, and its statements recognise what they have done before. Payments.java is the same with JMS and JDBC; oncesql.Inbox is for statements that can't.
//
//	psql "$DATABASE_URL" -f examples/database/schema.sql
//	go run ./examples/database amqp://127.0.0.1:5672
//
// A message in the queue "payments" has the properties id, account and amount.
package main

import (
	"context"
	"database/sql"
	"errors"
	"log"
	"os"
	"time"

	_ "github.com/jackc/pgx/v5/stdlib"

	"github.com/oncemq/oncemq"
)

func main() {
	if len(os.Args) != 2 {
		log.Fatal("usage: DATABASE_URL=postgres://… database amqp://HOST:PORT,…")
	}
	log.Fatal(run(context.Background(), os.Args[1]))
}

func run(ctx context.Context, urls string) error {
	db, err := sql.Open("pgx", os.Getenv("DATABASE_URL"))
	if err != nil {
		return err
	}
	c, err := oncemq.Dial(ctx, urls, nil)
	if err != nil {
		return err
	}
	s, err := c.OpenSession(ctx, nil)
	if err != nil {
		return err
	}
	payments, err := s.NewReceiver(ctx, "payments", nil)
	if err != nil {
		return err
	}
	for {
		d, err := payments.Receive(ctx)
		if err != nil {
			return err
		}
		p := d.Message.Properties
		if err = book(ctx, db, p["id"], p["account"], p["amount"]); err == nil {
			err = d.Accept(ctx) // if this is lost the message comes again, and changes nothing
		} else {
			for db.PingContext(ctx) != nil { // ten failures make a dead letter, and an outage is to count as one
				time.Sleep(200 * time.Millisecond)
			}
			err = errors.Join(err, d.Modify(ctx, oncemq.Modification{Failed: true}))
		}
		if err != nil {
			log.Print(err)
		}
	}
}

// book may be called any number of times for one payment.
func book(ctx context.Context, db *sql.DB, id, account, amount any) error {
	tx, err := db.BeginTx(ctx, nil)
	if err != nil {
		return err
	}
	defer func() { _ = tx.Rollback() }()
	// An insert is recognised by its unique key …
	if _, err := tx.ExecContext(ctx, "INSERT INTO payments VALUES ($1, $2, $3) ON CONFLICT DO NOTHING", id, account, amount); err != nil {
		return err
	}
	// … and an update by its where clause, which finds no row the second time.
	result, err := tx.ExecContext(ctx, "UPDATE payments SET booked = true WHERE id = $1 AND NOT booked", id)
	if err != nil {
		return err
	}
	if n, err := result.RowsAffected(); n == 0 {
		return err
	}
	if _, err := tx.ExecContext(ctx, "UPDATE accounts SET balance = balance + $1 WHERE name = $2", amount, account); err != nil {
		return err
	}
	return tx.Commit()
}
