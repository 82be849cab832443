package demo

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"sync"
	"time"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/oncesql"
)

// databaseVariable passes the database's URL to a bookkeeper. The URL has a password, and a process's arguments
// are visible to all users.
const databaseVariable = "ONCEMQ_DEMO_DATABASE"

// bookingSessions is how many entries a bookkeeper works on at a time.
const bookingSessions = 4

// bookkeeper moves the entries of one ledger queue into the table.
type bookkeeper struct {
	queue, schema string
	inbox         oncesql.Inbox
	commits       oncesql.LastResource
}

// Book is the main function of a bookkeeper process, which the demo starts and kills. It runs until ctx ends.
// It writes errors to log, which must be safe for concurrent use.
func Book(ctx context.Context, urls, queue, schema string, log io.Writer) error {
	db, err := sql.Open("pgx", os.Getenv(databaseVariable))
	if err != nil {
		return err
	}
	defer func() { _ = db.Close() }()
	db.SetMaxIdleConns(2 * bookingSessions)
	client, err := oncemq.Dial(ctx, urls, &oncemq.Config{
		ClientID: "bookkeeper of " + queue, Logger: slog.New(slog.DiscardHandler),
	})
	if err != nil {
		return err
	}
	b := &bookkeeper{
		queue: queue, schema: schema, inbox: oncesql.Inbox{DB: db, Consumer: "ledger", Table: schema + ".inbox"},
		commits: oncesql.LastResource{Client: client, DB: db, Name: "ledger", Table: schema + ".commits"},
	}
	retry := func(f func() error) {
		for err := f(); err != nil && wait(ctx, 200*time.Millisecond) == nil; err = f() {
			fmt.Fprintln(log, time.Now().Format(time.RFC3339), err)
		}
	}
	retry(func() error { return errors.Join(b.inbox.CreateTable(ctx), b.commits.CreateTable(ctx)) })
	var working sync.WaitGroup
	for range bookingSessions {
		working.Go(func() { retry(func() error { return b.work(ctx, client) }) })
	}
	for wait(ctx, time.Second) == nil {
		retry(func() error { return b.commits.Recover(ctx) })
	}
	working.Wait()
	return client.Close(context.WithoutCancel(ctx))
}

// work books entries until an error occurs.
func (b *bookkeeper) work(ctx context.Context, client *oncemq.Client) error {
	s, err := client.OpenSession(ctx, nil)
	if err != nil {
		return err
	}
	defer func() { _ = s.Close(ctx) }()
	entries, err := s.NewReceiver(ctx, b.queue, &oncemq.ReceiverOptions{Prefetch: 16})
	for err == nil {
		var d *oncemq.Delivery
		d, err = entries.Receive(ctx)
		switch {
		case err != nil:
		case b.queue == debitQueue:
			err = b.inbox.Handle(ctx, d, func(ctx context.Context, tx *sql.Tx) error { return b.insert(ctx, tx, Debit, d) })
		default:
			err = b.credit(ctx, s, d)
		}
	}
	return err
}

func (b *bookkeeper) credit(ctx context.Context, s *oncemq.Session, d *oncemq.Delivery) error {
	sqlTx, err := b.commits.DB.BeginTx(ctx, nil)
	if err != nil {
		return err
	}
	defer func() { _ = sqlTx.Rollback() }()
	if err := b.insert(ctx, sqlTx, Credit, d); err != nil {
		return err
	}
	tx, err := s.Begin(ctx)
	if err != nil {
		return err
	}
	if err := tx.Accept(d); err != nil {
		return err
	}
	return b.commits.Commit(ctx, tx, sqlTx)
}

func (b *bookkeeper) insert(ctx context.Context, tx *sql.Tx, side Side, d *oncemq.Delivery) error {
	r, err := readRecord(d.Message)
	if err == nil {
		_, err = tx.ExecContext(ctx, "INSERT INTO "+b.schema+".ledger VALUES ($1, $2, $3, $4)", int(side), r.id.Producer,
			r.id.Number, r.amount)
	}
	return err
}
