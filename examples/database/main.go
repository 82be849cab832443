// Command database books payments from a queue in PostgreSQL, each exactly once, without a broker transaction. It
// acknowledges a message only after the database has committed, and its SQL statements are idempotent. Payments.java
// does the same with JMS and JDBC. For statements that are not idempotent, use oncesql.Inbox.
//
//	psql "$DATABASE_URL" -f examples/database/schema.sql
//	go run ./examples/database amqp://127.0.0.1:5672
//
// A message in the queue "payments" has the properties id, account and amount. One that cannot be booked goes to the
// queue "DLQ.payments" after an hour. While the database is unusable, the payments wait in their queue.
package main

import (
	"context"
	"database/sql"
	"errors"
	"log"
	"os"
	"time"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/oncesql"
	"github.com/oncemq/oncemq/oncesql/oncepgx"
)

func main() {
	if len(os.Args) != 2 {
		log.Fatal("usage: DATABASE_URL=postgres://… database amqp://HOST:PORT,…")
	}
	log.Fatal(run(context.Background(), os.Args[1]))
}

func run(ctx context.Context, urls string) error {
	db, err := oncepgx.Open(os.Getenv("DATABASE_URL"))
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
		err = commit(ctx, db, d.Message.Properties)
		if err == nil {
			if err := d.Accept(ctx); err != nil {
				log.Print(err) // the redelivered message changes nothing
			}
			continue
		}
		// Fail counts a failure only if the message can be the cause. An hour of those makes it a dead letter.
		log.Print(errors.Join(err, d.Fail(ctx, err)))
		if oncemq.IsRetryLater(err) {
			time.Sleep(200 * time.Millisecond)
		}
	}
}

// commit books a payment within a time limit, because a database host that vanishes closes no connection.
func commit(ctx context.Context, db *sql.DB, payment map[string]any) error {
	ctx, cancel := context.WithTimeout(ctx, 30*time.Second)
	defer cancel()
	err := oncesql.InTx(ctx, db, func(ctx context.Context, tx *sql.Tx) error {
		return book(ctx, tx, payment["id"], payment["account"], payment["amount"])
	})
	if ctx.Err() != nil {
		return oncemq.RetryLater(errors.Join(ctx.Err(), err))
	}
	return err
}

// book is idempotent: it may be called any number of times for one payment.
func book(ctx context.Context, tx *sql.Tx, id, account, amount any) error {
	// A repeated insert is detected by its unique key. It still writes, so that its commit waits for a standby.
	const insert = "INSERT INTO payments VALUES ($1, $2, $3) ON CONFLICT (id) DO UPDATE SET booked = payments.booked"
	_, err := tx.ExecContext(ctx, insert, id, account, amount)
	if err != nil {
		return err
	}
	// A repeated update is detected by its WHERE clause, which then matches no row.
	result, err := tx.ExecContext(ctx, "UPDATE payments SET booked = true WHERE id = $1 AND NOT booked", id)
	if err != nil {
		return err
	}
	if n, err := result.RowsAffected(); n == 0 {
		return err
	}
	_, err = tx.ExecContext(ctx, "UPDATE accounts SET balance = balance + $1 WHERE name = $2", amount, account)
	return err
}
