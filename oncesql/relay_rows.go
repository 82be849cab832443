package oncesql

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// The limits of one batch. It has at most batchRows rows, and takes no more once it has batchBytes.
const (
	batchRows  = 256
	batchBytes = 4 << 20
)

// row is a row of the outbox table, and what a relay has done with it.
type row struct {
	seq, order, size, ageMillis int64
	behind                      bool // an earlier row of its group is blocked, and is not in the batch
	encoded                     []byte

	address string
	fate    fate
	reason  string // why it stays
}

// fate is what has become of a row.
type fate uint8

const (
	pending  fate = iota
	done          // it is to be deleted
	refused       // the broker has refused it, or it is unreadable
	followed      // it waits for an earlier row of its group
	untried       // it waits because the broker has refused another row for its address
)

// selection says which rows a batch starts with. The zero value selects those that have never been blocked.
type selection struct {
	address string // as in the column blocked_address
	after   int64  // a seq
}

// lockRelaySQL also rules out plans that read blocked rows, and limits how long the server waits for the relay. While
// it sends a large batch, only tcp_user_timeout applies, which works on Linux since PostgreSQL 12.
const lockRelaySQL = `SELECT current_setting('transaction_read_only') = 'on', pg_advisory_xact_lock(?)::text,
	concat(` + waitForDisk + `, set_config('enable_seqscan', 'off', true), set_config('enable_bitmapscan', 'off', true),
		set_config('idle_in_transaction_session_timeout', ms, true),
		CASE WHEN version() LIKE '%linux%' AND current_setting('tcp_user_timeout', true) IS NOT NULL
			THEN set_config('tcp_user_timeout', ms, true) END), ` + hasStandbySQL + `
FROM CAST(? AS text) AS ms`

// lockRelay makes relays take turns until tx ends. It reports whether PostgreSQL has a synchronous standby.
func (t *table) lockRelay(ctx context.Context, tx querier) (hasStandby bool, err error) {
	if t.dialect != postgres {
		return false, t.lock(ctx, tx, relayKey)
	}
	var readOnly bool
	limit := strconv.FormatInt(silenceLimit.Milliseconds(), 10)
	err = queryRow(ctx, tx, t.sql(lockRelaySQL), t.advisory(relayKey), limit)(&readOnly, new(any), new(any), &hasStandby)
	if readOnly { // it could send rows but not delete them, and a standby's lock keeps nobody out
		err = errReadOnly
	}
	return hasStandby, t.wrap(err)
}

// query returns the statement that lists the rows of s, and its arguments. A single statement sees each row together
// with all earlier rows of its group.
func (s selection) query(d dialect) (template string, args []any) {
	const columns = "SELECT seq, order_key, length(message) AS size"
	limit := " LIMIT " + strconv.Itoa(batchRows)
	earlier := "SELECT 1 FROM {table} AS b {by group} WHERE b.blocked_group = f.order_key"
	if s.address != "" && s.after > 0 {
		earlier += " AND b.seq <= ?"
		args = append(args, s.after)
	} else if s.address != "" {
		earlier = "SELECT 0" // nothing comes before them, and MariaDB would read whole groups to find that out
	}
	where := "blocked_address = ? AND seq > ? ORDER BY seq"
	args = append(args, s.address, s.after)
	if d == postgres { // with the other form, it may scan the primary key
		where = "(blocked_address, seq) > (?, ?) AND blocked_address <= ? ORDER BY blocked_address, seq"
		args = append(args, s.address)
	}
	return "SELECT seq, order_key, size, {now} - added_at, COALESCE((" + earlier + " LIMIT 1), 0) FROM (" +
		columns + ", added_at FROM {table} {by address} WHERE " + where + limit +
		") AS f ORDER BY seq", args
}

// readBatch returns the first rows of s.
func (t *table) readBatch(ctx context.Context, q querier, s selection) (batch []*row, err error) {
	template, args := s.query(t.dialect)
	found, err := queryAll(ctx, q, func(x *row) []any { return []any{&x.seq, &x.order, &x.size, &x.ageMillis, &x.behind} },
		t.outboxSQL(template), args...)
	if err != nil || len(found) == 0 {
		return nil, err
	}
	bySeq := make(map[int64]*row)
	for i, size := 0, int64(0); i < len(found) && size < batchBytes; i++ {
		batch = append(batch, &found[i])
		bySeq[found[i].seq] = &found[i]
		size += found[i].size
	}
	messages, err := queryAll(ctx, q, func(x *row) []any { return []any{&x.seq, &x.encoded} },
		t.outboxSQL("SELECT seq, message FROM {table} {by seq} WHERE seq IN ")+seqList(batch)+" ORDER BY seq")
	batch = batch[:0] // on SQLite, another relay may have deleted some meanwhile
	for _, m := range messages {
		bySeq[m.seq].encoded = m.encoded
		batch = append(batch, bySeq[m.seq])
	}
	return batch, err
}

// nextBlocked returns the first address after the given one that has blocked rows, or "".
func (t *table) nextBlocked(ctx context.Context, q querier, after string) (string, error) {
	found, err := queryAll(ctx, q, oneText, t.outboxSQL(
		"SELECT blocked_address FROM {table} {by address} WHERE blocked_address > ? ORDER BY blocked_address LIMIT 1"), after)
	if len(found) == 0 {
		return "", t.wrap(err)
	}
	return found[0], t.wrap(err)
}

// flipGroup changes a row, and a second one restores it.
const flipGroup = "UPDATE {table} SET blocked_group = IF(blocked_group IS NULL, order_key, NULL) WHERE seq = ?"

// confirmBatch makes the commit wait until a standby has the batch, and leaves its rows as they are.
func (t *table) confirmBatch(ctx context.Context, q querier, batch []*row) error {
	if t.dialect == postgres {
		return writeAndUndo(ctx, q, t.sql(deleteList)+seqList(batch))
	}
	for range 2 {
		if _, err := q.Exec(ctx, t.sql(flipGroup), batch[0].seq); err != nil {
			return err
		}
	}
	return nil
}

// settleBatch deletes the rows that are done, and marks the others as blocked.
func (t *table) settleBatch(ctx context.Context, q querier, s selection, batch []*row) error {
	type mark struct{ address, reason string }
	var sent []*row
	marks := make(map[mark][]*row)
	for _, x := range batch {
		if x.fate == done {
			sent = append(sent, x)
		} else if s.address == "" || x.fate == refused {
			m := mark{label(x.address), label(x.reason)}
			marks[m] = append(marks[m], x)
		}
	}
	update := t.outboxSQL("UPDATE {table} {by seq} SET blocked_address = ?, blocked_reason = ?, " +
		"blocked_group = order_key WHERE blocked_reason <> ? AND seq IN ")
	for m, rows := range marks {
		if _, err := q.Exec(ctx, update+seqList(rows), m.address, m.reason, m.reason); err != nil {
			return err
		}
	}
	if len(sent) == 0 {
		return nil
	}
	if t.dialect == mysql {
		return t.deleteByKey(ctx, q, sent)
	}
	_, err := q.Exec(ctx, t.sql(deleteList)+seqList(sent))
	return err
}

const deleteList = "DELETE FROM {table} WHERE seq IN "

// deleteByKey looks up each row. With a list, even after FORCE INDEX, MariaDB may scan the table, and so wait for
// uncommitted rows.
func (t *table) deleteByKey(ctx context.Context, q querier, rows []*row) error {
	const join = "DELETE {table} FROM (%s) AS sent STRAIGHT_JOIN {table} {by seq} WHERE seq = sent.n"
	var selects []string
	for _, x := range rows {
		selects = append(selects, fmt.Sprintf("SELECT %d AS n", x.seq))
	}
	_, err := q.Exec(ctx, fmt.Sprintf(t.outboxSQL(join), strings.Join(selects, " UNION ALL ")))
	if code, _ := codeOf(err); code.number != mysqlUnsafeUpdate {
		return err
	}
	for one := range slices.Chunk(rows, 1) {
		if _, err := q.Exec(ctx, t.sql(deleteList)+seqList(one)); err != nil {
			return err
		}
	}
	return nil
}

// mysqlUnsafeUpdate is how a session with sql_safe_updates refuses that join.
const mysqlUnsafeUpdate = 1175

// seqList formats the seq of at least one row as an SQL list.
func seqList(rows []*row) string {
	b := []byte{'('}
	for _, x := range rows {
		b = append(strconv.AppendInt(b, x.seq, 10), ',')
	}
	return string(b[:len(b)-1]) + ")"
}

// maxLabel is the length in bytes of the columns blocked_address and blocked_reason.
const maxLabel = 255

// label returns text in a form that those columns can hold in any character set. Python's relay must get the same.
func label(text string) string {
	b := make([]byte, 0, len(text))
	for _, c := range []byte(text) {
		if c < ' ' || c > '~' {
			b = fmt.Appendf(b, "%%%02X", c)
		} else {
			b = append(b, c)
		}
	}
	return string(b[:min(len(b), maxLabel)])
}
