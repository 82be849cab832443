package oncesql

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"log/slog"
	"reflect"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/oncemq/oncemq"
)

// The limits of one batch. A relay sends at most batchRows rows in a transaction, and adds no more once it has
// batchBytes.
const (
	batchRows  = 256
	batchBytes = 4 << 20
)

// maxBlocked is how many blocked order keys a relay skips before it tries them all again.
const maxBlocked = 10_000

// relay is one call of Relay.
type relay struct {
	*Outbox
	client  *oncemq.Client
	session *oncemq.Session // nil before the first message, and after an error
	blocked []int64         // order keys whose first message was refused, so that the later ones must wait
	retryAt time.Time       // when to try the blocked keys again
}

// row is a row of the outbox table.
type row struct {
	seq, order int64
	message    []byte
}

// Relay sends the table's messages, including new ones, until ctx ends or c is closed, and returns that error. It logs
// and retries all other errors. Several relays may run at once and take turns; with SQLite, one is enough.
//
// If a relay sends a message but cannot delete its row, it sends the message again, and the broker discards the repeat
// by its DuplicateID. The address must therefore remember IDs (by default 20,000 for 24 h) until a relay runs again. A
// message that the broker refuses stays in the table and blocks later messages with the same GroupID.
//
// With PostgreSQL and the pgx driver, Relay keeps one of DB's connections to wait with LISTEN. Otherwise it polls.
func (o *Outbox) Relay(ctx context.Context, c *oncemq.Client) error {
	ctx, cancel := context.WithCancel(ctx)
	var listening sync.WaitGroup
	defer listening.Wait()
	defer cancel()
	r, wake := &relay{Outbox: o, client: c}, make(chan struct{}, 1)
	defer r.closeSession(ctx)
	listening.Go(func() { r.listen(ctx, wake) })
	for ctx.Err() == nil {
		switch found, err := r.pass(ctx); {
		case ctx.Err() != nil:
		case errors.Is(err, oncemq.ErrClosed):
			return err
		case err != nil:
			r.warn("the outbox relay will try again", err)
			r.closeSession(ctx)
			_ = pause(ctx, r.poll(), nil)
		case found == 0:
			_ = pause(ctx, r.poll(), wake)
		}
	}
	return ctx.Err()
}

func (r *relay) poll() time.Duration { return cmp.Or(max(r.Poll, 0), 250*time.Millisecond) }

func (r *relay) warn(what string, err error) { cmp.Or(r.Logger, slog.Default()).Warn(what, "err", err) }

func (r *relay) closeSession(ctx context.Context) {
	if r.session != nil {
		_ = r.session.Close(ctx) // if ctx has ended, the client finishes closing in the background
		r.session = nil
	}
}

// pass sends the oldest rows and deletes them. It always reads from the start of the table, so it never sees a
// row without the earlier rows of the same order key.
func (r *relay) pass(ctx context.Context) (found int, err error) {
	t, err := r.table(ctx, r.DB)
	if err != nil {
		return 0, err
	}
	if len(r.blocked) >= maxBlocked || time.Now().After(r.retryAt) {
		r.blocked = nil
	}
	move := func(q querier) error {
		rows, err := r.read(ctx, t, q)
		if found = len(rows); err != nil || found == 0 {
			return t.wrap(err)
		}
		sent, err := r.send(ctx, rows)
		if err != nil {
			return err
		}
		return t.wrap(deleteRows(ctx, t, q, sent))
	}
	if t.dialect == sqlite { // a transaction would lock out all writers while the relay waits for the broker
		err = move(r.DB)
		return found, err
	}
	err = inTx(ctx, r.DB, func(tx *sql.Tx) error {
		if err := t.lock(ctx, tx, relayKey); err != nil {
			return err
		}
		return move(tx)
	})
	return found, err
}

// read returns the next batch.
func (r *relay) read(ctx context.Context, t *table, q querier) ([]row, error) {
	first := fmt.Sprintf("SELECT seq, length(message) AS size FROM %s WHERE order_key NOT IN %s ORDER BY seq LIMIT %d",
		t.name, sqlList(append(r.blocked, relayKey)), batchRows)
	return queryAll(ctx, q, func(x *row) []any { return []any{&x.seq, &x.order, &x.message} }, fmt.Sprintf(
		"SELECT o.seq, order_key, message FROM (SELECT seq, SUM(size) OVER (ORDER BY seq) - size AS ahead FROM (%s) AS f) AS s JOIN %s AS o ON o.seq = s.seq WHERE ahead < %d ORDER BY o.seq",
		first, t.name, batchBytes))
}

// deleteRows deletes rows by seq. On MariaDB it deletes them one by one, because a list can cause a table scan,
// which waits for uncommitted rows.
func deleteRows(ctx context.Context, t *table, q querier, seqs []int64) error {
	size := batchRows
	if t.dialect == mariadb {
		size = 1
	}
	for some := range slices.Chunk(seqs, size) {
		if _, err := q.ExecContext(ctx, t.sql("DELETE FROM {table} WHERE seq IN ")+sqlList(some)); err != nil {
			return err
		}
	}
	return nil
}

// sqlList formats at least one number as an SQL list.
func sqlList(all []int64) string {
	b := []byte{'('}
	for _, n := range all {
		b = append(strconv.AppendInt(b, n, 10), ',')
	}
	return string(b[:len(b)-1]) + ")"
}

// send sends rows, and returns the seq of those that the broker has stored. It uses a transaction, because with
// pipelined sends a later message could be stored although an earlier one is refused. If the transaction is
// rolled back, it sends the rows one by one to find the cause.
func (r *relay) send(ctx context.Context, rows []row) (sent []int64, err error) {
	if r.session == nil {
		if r.session, err = r.client.OpenSession(ctx, nil); err != nil {
			return nil, err
		}
	}
	out, err := r.session.Sender(ctx, "")
	if err != nil {
		return nil, err
	}
	err = r.session.InTx(ctx, func(tx *oncemq.Tx) error {
		for _, x := range rows {
			m, err := oncemq.ParseMessage(x.message)
			if err != nil {
				return errors.Join(oncemq.ErrRolledBack, err)
			}
			if err := tx.Send(ctx, out, m); err != nil {
				return err
			}
			sent = append(sent, x.seq)
		}
		return nil
	})
	if errors.Is(err, oncemq.ErrRolledBack) {
		return r.sendEach(ctx, out, rows)
	}
	return sent, err
}

// condDuplicate is the condition with which an address with "on-duplicate: reject" refuses a repeat.
const condDuplicate = "amqp:precondition-failed"

func (r *relay) sendEach(ctx context.Context, out *oncemq.Sender, rows []row) (sent []int64, err error) {
	for _, x := range rows {
		if slices.Contains(r.blocked, x.order) {
			continue
		}
		var refused *oncemq.Error
		m, err := oncemq.ParseMessage(x.message)
		if err == nil {
			if err = out.Send(ctx, m); err != nil && (!errors.As(err, &refused) || errors.Is(err, oncemq.ErrOutcomeUnknown)) {
				return nil, err
			}
		}
		if err == nil || refused != nil && refused.Condition == condDuplicate {
			sent = append(sent, x.seq)
			continue
		}
		r.warn("a message stays in the outbox and blocks the rest of its group", fmt.Errorf("row %d: %w", x.seq, err))
		r.blocked, r.retryAt = append(r.blocked, x.order), time.Now().Add(4*r.poll())
	}
	return sent, nil
}

// listen wakes the relay at each NOTIFY. It returns when ctx ends, or if the database or driver does not
// support notifications.
func (r *relay) listen(ctx context.Context, wake chan<- struct{}) {
	if r.PollOnly || r.DB.Stats().MaxOpenConnections == 1 {
		return
	}
	for r.listenOnce(ctx, wake) != nil {
		if pause(ctx, min(r.poll(), time.Second), nil) != nil {
			return
		}
	}
}

// listenOnce listens on one connection until that fails. It returns nil if notifications are not supported.
func (r *relay) listenOnce(ctx context.Context, wake chan<- struct{}) error {
	t, err := r.table(ctx, r.DB)
	if err != nil || t.dialect != postgres {
		return err
	}
	conn, err := r.DB.Conn(ctx)
	if err != nil {
		return err
	}
	defer discard(conn)
	if _, err := t.exec(ctx, conn, "LISTEN {index}"); err != nil {
		return err
	}
	return conn.Raw(func(driverConn any) (err error) {
		for wait := notifications(driverConn); wait != nil && err == nil; err = wait(ctx) {
			select { // the first pass covers rows that were added before the LISTEN
			case wake <- struct{}{}:
			default:
			}
		}
		return err
	})
}

// notifications returns pgx's Conn().WaitForNotification, or nil for another driver. database/sql has no
// equivalent. It uses reflection, so that programs with another driver need not link pgx.
func notifications(driverConn any) func(context.Context) error {
	conn := reflect.ValueOf(driverConn).MethodByName("Conn")
	if !conn.IsValid() || conn.Type().String() != "func() *pgx.Conn" {
		return nil
	}
	wait := conn.Call(nil)[0].MethodByName("WaitForNotification")
	return func(ctx context.Context) error {
		err, _ := wait.Call([]reflect.Value{reflect.ValueOf(ctx)})[1].Interface().(error)
		return err
	}
}
