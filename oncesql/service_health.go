package oncesql

import (
	"context"
	"database/sql"
	"slices"
	"time"
)

// Health is the state of a Service. It takes transactions while Database is true, even if Broker is not.
type Health struct {
	// Database is true if a transaction that sends would commit: the outbox exists, the user may insert into it, and the
	// server takes writes.
	Database bool
	// Broker is true if the service is connected, and all its handlers have attached.
	Broker bool
	// HandlersHang is true while all handlers of some queue have outlived their time limit, and have lost their
	// messages. The instance takes no message of that queue until one returns, so let a liveness probe restart it.
	HandlersHang bool
	// Outbox is zero unless the table can be read.
	Outbox OutboxStatus
}

const healthTimeout = 5 * time.Second

// Health returns the service's state within 5 s. It writes nothing, and reads every row of the outbox.
func (s *Service[Tx]) Health(ctx context.Context) (h Health) {
	ctx, cancel := context.WithTimeout(ctx, healthTimeout)
	defer cancel()
	if t, err := s.core.prepare(ctx); err == nil {
		h.Database = t.outbox.refusal.Load() == nil && t.outboxTable.takesRows(ctx, s.core.pool.DB())
		h.Outbox, _ = t.outbox.Status(ctx) // a user who only sends need not read the table
	}
	l := &s.core.life
	if c := l.client.Load(); c != nil && c.IsConnected() { // the handlers no longer change
		h.Broker = !slices.ContainsFunc(l.handlers, func(h *handler) bool { return !h.attached.Load() })
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	allHang := func(h *handler) bool { return h.hanging.Load() >= int64(h.workers) }
	h.HandlersHang = l.isStarted && slices.ContainsFunc(l.handlers, allHang)
	return h
}

// These pass all of a server's checks for an insert, and MySQL's for the lock of a group.
const (
	insertNothing = "INSERT INTO {table} (order_key, message) SELECT 0, '' FROM (SELECT 1) AS one WHERE 1 = 0"
	lockNothing   = "INSERT INTO {table}_locks SELECT 0 FROM DUAL WHERE 1 = 0 ON DUPLICATE KEY UPDATE slot = slot"
)

// takesRows reports whether the database would insert a row into an outbox.
func (t *table) takesRows(ctx context.Context, db *sql.DB) bool {
	if t.dialect == sqlite {
		return t.takesRowsInSQLite(ctx, db)
	}
	tx, err := begin(ctx, poolOf(db), t.dialect, txOptions{})
	if err != nil {
		return false
	}
	defer tx.rollback(ctx)
	_, err = tx.Exec(ctx, t.sql(insertNothing))
	if err == nil && t.dialect == mysql {
		_, err = tx.Exec(ctx, t.sql(lockNothing))
	}
	code, _ := codeOf(err)
	tx.spoiled = code.readOnly() // a new connection may reach the new primary
	return err == nil
}

// takesRowsInSQLite does not wait for the one writer, because its transaction reads first. SQLite reports a read-only
// database before a busy one.
func (t *table) takesRowsInSQLite(ctx context.Context, db *sql.DB) bool {
	const busy, locked = 5, 6
	conn, err := db.Conn(ctx)
	if err != nil {
		return false
	}
	defer func() {
		_, _ = conn.ExecContext(context.WithoutCancel(ctx), "ROLLBACK") // it fails if there is no transaction
		_ = conn.Close()
	}()
	if _, err := conn.ExecContext(ctx, t.sql("BEGIN; SELECT min(seq) FROM {table}")); err != nil {
		return false
	}
	_, err = conn.ExecContext(ctx, t.sql(insertNothing))
	code, _ := codeOf(err)
	return err == nil || code.number == busy || code.number == locked
}
