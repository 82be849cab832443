package oncesql

import (
	"cmp"
	"context"
	"crypto/sha256"
	"database/sql"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/oncemq/oncemq"
)

// ErrNoID is returned by Handle for a message that has no ID by which to detect a repeat. Handle has dead-lettered the
// message.
var ErrNoID = errors.New("oncesql: the message has neither a DuplicateID nor an ID: its sender must set one")

// Inbox is an idempotent consumer. It stores each message's ID in the same SQL transaction as the message's work, so
// that it can detect a redelivery. Its table has these columns:
//
//	consumer, id  text of up to 255 bytes each; together the primary key
//	handled_at    Unix time in ms, by the consumer's clock; indexed, for Clean
//
// On MariaDB, handled_at is 2^62 or more until the work is complete.
type Inbox struct {
	// DB is the database that contains the table.
	DB *sql.DB
	// Consumer is a namespace for message IDs. Use different values for consumers that must each handle the same
	// message, and for sources whose IDs could collide. Workers that share a queue must use the same value.
	Consumer string
	// Table is the table's name. The default is oncemq_inbox.
	Table string

	lazy    lazyTable
	backoff backoff
}

func (b *Inbox) table(ctx context.Context, q querier) (*table, error) {
	return b.lazy.get(ctx, q, b.Table, "oncemq_inbox")
}

// CreateTable creates the table if it does not exist. If it exists, CreateTable takes no lock and needs no permission
// to create tables, so every worker can call it at startup.
func (b *Inbox) CreateTable(ctx context.Context) error {
	t, err := b.table(ctx, b.DB)
	if err != nil {
		return err
	}
	return t.create(ctx, b.DB,
		object{ddl: "CREATE TABLE IF NOT EXISTS {table} (consumer {key} NOT NULL, id {key} NOT NULL, " +
			"handled_at BIGINT NOT NULL, PRIMARY KEY (consumer, id)) {engine}"},
		object{suffix: "_age", index: true, ddl: "CREATE INDEX IF NOT EXISTS {index}_age ON {table} (consumer, handled_at)"})
}

// Handle calls fn in a database transaction unless the message was handled before. It then commits and accepts d. A
// message is identified by its DuplicateID, or by its ID if it has none; with neither, Handle returns ErrNoID. A nil
// result means that the work is committed, by this call or an earlier one, and the message is consumed.
//
// After any other error the message is redelivered, which is safe whether or not the commit happened. An error of fn or
// of the commit counts towards the redelivery limit, unless ctx has ended or [Classify] finds that it is not the
// message's fault. In that case Handle pauses before it returns: for 10 ms at first, and for up to 1 s if such errors
// continue. fn can also mark its error with oncemq.RetryLater or oncemq.Reject.
//
// fn must return the error of a failed statement. If it continues after its transaction has ended, Handle returns
// ErrTxEnded, as [InTx] does. fn should also close its sql.Rows. On MariaDB, Handle otherwise needs a second connection
// to the same server, and returns ErrRowsOpen without one.
func (b *Inbox) Handle(ctx context.Context, d *oncemq.Delivery, fn func(context.Context, *sql.Tx) error) error {
	id := idOf(d.Message)
	if id == "" {
		return errors.Join(ErrNoID, d.Reject(ctx, ErrNoID.Error()))
	}
	err := b.once(ctx, id, fn)
	if ctx.Err() != nil && !errors.Is(err, oncemq.ErrRejected) {
		err = oncemq.RetryLater(err)
	}
	settling, cancel := cleanupContext(ctx)
	defer cancel()
	if b.backoff.after(ctx, err) == nil {
		return d.Accept(settling)
	}
	return errors.Join(err, d.Fail(settling, err))
}

// once commits fn's work together with id, unless id is already stored.
func (b *Inbox) once(ctx context.Context, id string, fn func(context.Context, *sql.Tx) error) error {
	t, err := b.table(ctx, b.DB)
	if err != nil {
		return err
	}
	tx, err := begin(ctx, b.DB, t.dialect)
	if err != nil {
		return err
	}
	defer tx.rollback(ctx)
	if t.dialect == mariadb {
		return b.onceOnMariaDB(ctx, t, tx, id, fn)
	}
	if fresh, err := b.insert(ctx, t, tx.Tx, id, time.Now().UnixMilli()); err != nil || !fresh {
		return oncemq.RetryLater(err)
	}
	if err := tx.run(ctx, fn); err != nil {
		return err
	}
	return tx.commit(ctx)
}

// unfinished is the lowest value of handled_at that marks a row whose function has not returned yet.
const unfinished int64 = 1 << 62

// onceOnMariaDB uses the inbox row instead of a savepoint, because MariaDB can end a transaction in two ways that a
// savepoint cannot tell apart. A deadlock rolls it back, and the rest of the work must not be committed. DDL commits
// it, with the inbox row, and the rest of the work must follow.
func (b *Inbox) onceOnMariaDB(
	ctx context.Context, t *table, tx *transaction, id string, fn func(context.Context, *sql.Tx) error,
) error {
	const row = " WHERE consumer = ? AND id = ? AND handled_at"
	consumer, marker := key(b.Consumer), unfinished+rand.Int64N(unfinished)
	fresh, err := b.insert(ctx, t, tx.Tx, id, marker)
	if err != nil {
		return oncemq.RetryLater(err)
	}
	if !fresh {
		partial, err := hasRow(ctx, tx, t.sql("SELECT 1 FROM {table}"+row+" >= ?"), consumer, key(id), unfinished)
		if partial {
			return oncemq.Reject(fmt.Errorf("oncesql: an earlier attempt was committed in part, by DDL or a table "+
				"without transactions: repair the data, delete the message's row in %s, and retry", t.name))
		}
		return oncemq.RetryLater(t.wrap(err))
	}
	if err := tx.call(ctx, fn); err != nil {
		return err
	}
	finish := func(ctx context.Context, q querier) error {
		result, err := q.ExecContext(ctx, t.sql("UPDATE {table} SET handled_at = ?"+row+" = ?"),
			time.Now().UnixMilli(), consumer, key(id), marker)
		if err != nil {
			return t.checkError(ctx, err)
		}
		if n, err := result.RowsAffected(); err != nil || n == 0 {
			return cmp.Or(err, t.ended())
		}
		return nil
	}
	if !rowsOpen(tx.Tx) {
		if err := finish(ctx, tx); err != nil {
			return err
		}
		return tx.commit(ctx)
	}
	// Only the commit can close the rows, so the transaction is checked from outside, and its row finished afterwards.
	if !seesUncommitted(ctx, b.DB, t.sql("SELECT 1 FROM {table}"+row+" = ?"), consumer, key(id), marker) {
		return ErrRowsOpen
	}
	if err := tx.commit(ctx); err != nil {
		return err
	}
	ctx, cancel := cleanupContext(ctx)
	defer cancel()
	return inTx(ctx, b.DB, func(tx *sql.Tx) error { return finish(ctx, tx) })
}

// seesUncommitted reports whether another connection finds a row, committed or not. The pool may have no connection to
// spare, so it waits only for a short time.
func seesUncommitted(ctx context.Context, db *sql.DB, query string, args ...any) bool {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	tx, err := db.BeginTx(ctx, &sql.TxOptions{Isolation: sql.LevelReadUncommitted})
	if err != nil {
		return false
	}
	defer func() { _ = tx.Rollback() }()
	found, err := hasRow(ctx, tx, query, args...)
	return found && err == nil
}

// idOf returns the ID by which a repeat of m is detected, or "" if it has none.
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

// Record stores id, which must not be empty, in the caller's transaction. fresh reports whether the ID is new for this
// consumer. If another open transaction has recorded the same ID, Record waits for it. Accept the message only after tx
// has committed. Record returns ErrTxEnded if tx is no longer open; begin tx with [InTx] to check that at its end too.
func (b *Inbox) Record(ctx context.Context, tx *sql.Tx, id string) (fresh bool, err error) {
	if id == "" {
		return false, ErrNoID
	}
	t, err := b.table(ctx, tx)
	if err != nil {
		return false, err
	}
	if err := t.checkOpen(ctx, tx); err != nil {
		return false, err
	}
	return b.insert(ctx, t, tx, id, time.Now().UnixMilli())
}

func (b *Inbox) insert(ctx context.Context, t *table, tx *sql.Tx, id string, handledAt int64) (fresh bool, err error) {
	n, err := t.exec(ctx, tx, "INSERT {ignore} INTO {table} (consumer, id, handled_at) VALUES (?, ?, ?) {if new}",
		key(b.Consumer), key(id), handledAt)
	return n == 1, err
}

// key returns s if a key column can hold it, and otherwise its hash.
func key(s string) string {
	const hashed = "sha256:"
	if len(s) > 255 || !utf8.ValidString(s) || strings.Contains(s, "\x00") || strings.HasPrefix(s, hashed) {
		return fmt.Sprintf("%s%x", hashed, sha256.Sum256([]byte(s)))
	}
	return s
}

// Clean deletes the consumer's IDs that were handled before the given time, and returns their number. A message with a
// deleted ID would be handled again, so keep IDs for days: longer than any message can wait in a queue or a dead-letter
// queue. To avoid blocking other work, Clean deletes 1,000 rows at a time and pauses after each batch for as long as
// the batch took.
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
		forgotten += n
		if n == 0 {
			return forgotten, err
		}
		if err := pause(ctx, time.Since(began), nil); err != nil {
			return forgotten, err
		}
	}
}
