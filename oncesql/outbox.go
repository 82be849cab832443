package oncesql

import (
	"cmp"
	"context"
	"crypto/rand"
	"database/sql"
	"errors"
	"fmt"
	"hash/fnv"
	"log/slog"
	"time"

	"github.com/oncemq/oncemq"
)

// Outbox keeps messages in a table, in the same SQL transaction as the change that they tell of, until Relay has sent them. Its table:
//
//	seq        rises; the primary key
//	order_key  a hash of address and GroupID; without a GroupID, of the DuplicateID
//	message    its sections, as on the wire
//
// A row is deleted when it is sent. No offset is kept, so none can pass over a row whose transaction commits late. MariaDB has a second table, with _locks behind the
// name, of 65,537 rows.
type Outbox struct {
	// DB has the table.
	DB *sql.DB
	// Table is oncemq_outbox where empty.
	Table string
	// Poll is how often a relay looks into an empty table, and tries again what has failed; 0: 250 ms.
	Poll time.Duration
	// PollOnly leaves PostgreSQL's NOTIFY and LISTEN out: behind a pooler of transactions, or where commits are so many that NOTIFY's lock hurts.
	PollOnly bool
	// Logger is told what a relay tries again; nil: slog.Default().
	Logger *slog.Logger

	lazy lazyTable
}

func (o *Outbox) table(ctx context.Context, q querier) (*table, error) {
	return o.lazy.get(ctx, q, o.Table, "oncemq_outbox")
}

// CreateTable makes the table where it isn't there.
func (o *Outbox) CreateTable(ctx context.Context) error {
	t, err := o.table(ctx, o.DB)
	if err != nil {
		return err
	}
	templates := []string{"CREATE TABLE IF NOT EXISTS {table} (seq {serial}, order_key BIGINT NOT NULL, message {bytes} NOT NULL) {engine}"}
	if t.dialect == mariadb { // with all its rows: those who wait for one whose insert is rolled back meet a deadlock
		templates = append(templates, "CREATE TABLE IF NOT EXISTS {table}_locks (slot INT PRIMARY KEY) {engine} SELECT CAST(seq AS SIGNED) - 1 AS slot FROM seq_0_to_65536")
	}
	return t.create(ctx, o.DB, templates...)
}

// maxMessage is the broker's bound, in bytes.
const maxMessage = 64 << 20

// Add has m sent to m.To if tx commits. m isn't changed or kept; what is sent has a random DuplicateID where m has none.
//
// Messages with the same To and GroupID arrive in the order of their commits: Add locks that pair until tx ends, like a row, and may so wait, or meet a deadlock.
// Without a GroupID there is no lock and no order.
func (o *Outbox) Add(ctx context.Context, tx *sql.Tx, m *oncemq.Message) error {
	own := *m
	own.DuplicateID = cmp.Or(m.DuplicateID, rand.Text())
	encoded, err := own.MarshalBinary()
	if err != nil {
		return err
	}
	// By the bytes: a message of ParseMessage is sent as it came, whatever its fields say.
	if m, err = oncemq.ParseMessage(encoded); err != nil || m.To == "" || m.DuplicateID == "" {
		return errors.New("oncesql: a message of an outbox names its address in To; one of ParseMessage has that and a DuplicateID in its bytes")
	}
	if len(encoded) > maxMessage {
		return fmt.Errorf("oncesql: a message of %d bytes; the broker takes %d", len(encoded), maxMessage)
	}
	t, err := o.table(ctx, tx)
	if err != nil {
		return err
	}
	order := orderKey(m.To + "\x00" + cmp.Or(m.GroupID, m.DuplicateID))
	if m.GroupID != "" {
		if err := t.lock(ctx, tx, order); err != nil { // before seq is drawn
			return err
		}
	}
	template := "INSERT INTO {table} (order_key, message) VALUES (?, ?)"
	if t.dialect == postgres && !o.PollOnly {
		template += " RETURNING pg_notify('{index}', '')"
	}
	_, err = t.exec(ctx, tx, template, order, encoded)
	return err
}

// relayKey is what relays lock; no orderKey is negative.
const relayKey = -1

func orderKey(s string) int64 {
	h := fnv.New64a()
	h.Write([]byte(s))
	return int64(h.Sum64() >> 1)
}

// lock holds a key until tx ends. SQLite has one writer at a time anyway.
func (t *table) lock(ctx context.Context, tx *sql.Tx, key int64) (err error) {
	switch t.dialect {
	case postgres:
		_, err = t.exec(ctx, tx, "SELECT pg_advisory_xact_lock(?)", key^orderKey(t.name))
	case mariadb:
		_, err = t.exec(ctx, tx, "INSERT INTO {table}_locks VALUES (?) ON DUPLICATE KEY UPDATE slot = slot", key%(1<<16))
	case sqlite:
	}
	return err
}
