package oncesql

import (
	"context"
	"crypto/sha256"
	"database/sql"
	"errors"
	"fmt"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/oncemq/oncemq"
)

// ErrNoID is Handle's error for a message that nothing would recognise the next time. It has gone to the dead letters.
var ErrNoID = errors.New("oncesql: the message has neither a DuplicateID nor an ID: its sender has to give it one")

// Inbox is an idempotent consumer (S9): a message's id is stored in the same SQL transaction as its work, so that a repeat is recognised. Its table:
//
//	consumer, id  text of up to 255 bytes; the primary key
//	handled_at    ms since 1970, by the consumer's clock; with an index, for Clean
type Inbox struct {
	// DB has the table.
	DB *sql.DB
	// Consumer tells apart those who each have to handle the same message, and senders whose ids may meet. Workers that share a queue share it.
	Consumer string
	// Table is oncemq_inbox where empty.
	Table string

	lazy lazyTable
}

func (b *Inbox) table(ctx context.Context, q querier) (*table, error) {
	return b.lazy.get(ctx, q, b.Table, "oncemq_inbox")
}

// CreateTable makes the table where it isn't there.
func (b *Inbox) CreateTable(ctx context.Context) error {
	t, err := b.table(ctx, b.DB)
	if err != nil {
		return err
	}
	return t.create(ctx, b.DB,
		"CREATE TABLE IF NOT EXISTS {table} (consumer {key} NOT NULL, id {key} NOT NULL, handled_at BIGINT NOT NULL, PRIMARY KEY (consumer, id)) {engine}",
		"CREATE INDEX IF NOT EXISTS {index}_age ON {table} (consumer, handled_at)")
}

// Handle calls fn in a transaction, unless the message was handled before, commits, and then accepts d. A message is known by its DuplicateID or, without one, by its
// ID. nil: its work is committed, now or before, and it is consumed.
//
// With an error the message comes again, and that is right whether the commit took place or not. Only where fn fails by itself does that count towards the dead
// letters (C13): not while the database is away, so wait a little before the next one. ErrNoID: see there.
func (b *Inbox) Handle(ctx context.Context, d *oncemq.Delivery, fn func(context.Context, *sql.Tx) error) error {
	id := idOf(d.Message)
	if id == "" {
		return errors.Join(ErrNoID, d.Reject(ctx, ErrNoID.Error()))
	}
	failed := false
	err := inTx(ctx, b.DB, func(tx *sql.Tx) error {
		fresh, err := b.Record(ctx, tx, id)
		if fresh {
			err = fn(ctx, tx)
			failed = err != nil && ctx.Err() == nil && tx.Rollback() == nil // the database answers
		}
		return err
	})
	ctx, cancel := finishing(ctx)
	defer cancel()
	switch {
	case err == nil:
		return d.Accept(ctx)
	case failed:
		return errors.Join(err, d.Modify(ctx, oncemq.Modification{Failed: true}))
	}
	return errors.Join(err, d.Release(ctx))
}

// idOf is what a message is known by, empty where it has nothing.
func idOf(m *oncemq.Message) string {
	if m.DuplicateID != "" {
		return m.DuplicateID
	}
	switch id := m.ID.(type) {
	case string:
		return id
	case uint64:
		return fmt.Sprint("ulong:", id)
	case oncemq.UUID:
		return fmt.Sprintf("uuid:%x", id[:])
	case []byte:
		if len(id) > 0 {
			return fmt.Sprintf("binary:%x", id)
		}
	}
	return ""
}

// Record stores id, which is any bytes but none, in a transaction of the caller's; fresh says that the consumer didn't have it. While another transaction has the same
// id it waits for that. Accept the message only after the commit.
func (b *Inbox) Record(ctx context.Context, tx *sql.Tx, id string) (fresh bool, err error) {
	if id == "" {
		return false, ErrNoID
	}
	t, err := b.table(ctx, tx)
	if err != nil {
		return false, err
	}
	n, err := t.exec(ctx, tx, "INSERT {ignore} INTO {table} (consumer, id, handled_at) VALUES (?, ?, ?) {if new}", key(b.Consumer), key(id), time.Now().UnixMilli())
	return n == 1, err
}

// key is a text as a column can hold it: itself, or its hash.
func key(s string) string {
	const hashed = "sha256:"
	if len(s) > 255 || !utf8.ValidString(s) || strings.Contains(s, "\x00") || strings.HasPrefix(s, hashed) {
		return fmt.Sprintf("%s%x", hashed, sha256.Sum256([]byte(s)))
	}
	return s
}

// Clean forgets the consumer's ids that were handled before a moment, and counts them. A message with one of them would be handled again: leave days, more than any
// may wait in a queue or among dead letters. It deletes 1,000 rows at a time, and rests as long as that took, so that nobody waits for it.
func (b *Inbox) Clean(ctx context.Context, before time.Time) (forgotten int64, err error) {
	t, err := b.table(ctx, b.DB)
	if err != nil {
		return 0, err
	}
	const old = " FROM {table} WHERE consumer = ? AND handled_at < ? ORDER BY handled_at LIMIT 1000"
	template := "DELETE FROM {table} WHERE (consumer, id) IN (SELECT consumer, id" + old + ")"
	if t.dialect == mariadb {
		template = "DELETE" + old
	}
	for {
		began := time.Now()
		n, err := t.exec(ctx, b.DB, template, key(b.Consumer), before.UnixMilli())
		if forgotten += n; n == 0 {
			return forgotten, err
		}
		if err := pause(ctx, time.Since(began), nil); err != nil {
			return forgotten, err
		}
	}
}
