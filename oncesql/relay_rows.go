package oncesql

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/oncemq/oncemq/internal/message"
)

// The limits of one batch. It has at most batchRows rows, and takes no more once it has batchBytes. Once a batch of new
// rows has been full on PostgreSQL, the next ones have up to backlogRows.
const (
	batchRows   = 256
	backlogRows = 2048
	batchBytes  = 4 << 20
)

// row is a row of the outbox table, and what a relay has done with it.
type row struct {
	seq, order, size   int64
	addedAt, ageMillis int64
	behind             bool // an earlier row of its group is blocked, and is not in the batch
	encoded            []byte

	sections message.Sections // of encoded
	address  string
	fate     fate
	reason   string // why it stays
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
	limit   int    // replaces batchRows
}

func (s selection) rows() int { return cmp.Or(s.limit, batchRows) }

// lockRelaySQL also rules out plans that read blocked rows, and limits how long the server waits for the relay. While
// it sends a large batch, only tcp_user_timeout applies, which works on Linux since PostgreSQL 12.
const lockRelaySQL = `SELECT current_setting('transaction_read_only') = 'on', pg_advisory_xact_lock(?)::text,
	concat(` + waitForDisk + `, set_config('enable_seqscan', 'off', true), set_config('enable_bitmapscan', 'off', true),
		set_config('idle_in_transaction_session_timeout', ms, true),
		CASE WHEN version() LIKE '%linux%' AND current_setting('tcp_user_timeout', true) IS NOT NULL
			THEN set_config('tcp_user_timeout', ms, true) END), ` + hasStandbySQL + `
FROM CAST(? AS text) AS ms`

// lock makes relays take turns until the lease ends. The next round trip sets isReadOnly and hasStandby.
func (l *lease) lock(ctx context.Context, t *table) error {
	if t.dialect == mysql {
		return t.lockSlots(ctx, l.conn, relayKey)
	}
	return runSoon(ctx, l.conn, statement{
		Text: t.sql(lockRelaySQL), Args: []any{t.advisory(relayKey), strconv.FormatInt(silenceLimit.Milliseconds(), 10)},
		Into: []any{&l.isReadOnly, new(any), new(any), &l.hasStandby}, Explain: t.wrap,
	})
}

// anyRowSQL finds a row if the table has one, or the connection cannot be trusted to see one. On PostgreSQL it has the
// floor in place of an argument, so that no plan is kept from the time when the table was small.
var anyRowSQL = [...]string{
	postgres: "SELECT 1 WHERE current_setting('transaction_read_only') = 'on' OR (SELECT seq FROM {table} " +
		"WHERE (blocked_address, seq) > ('', %d) ORDER BY blocked_address, seq LIMIT 1) IS NOT NULL",
	mysql: "SELECT 1 FROM DUAL WHERE @@read_only NOT IN ('0', 'OFF') OR NOT @@autocommit " +
		"OR EXISTS (SELECT 1 FROM {table})",
	sqlite: "SELECT 1 FROM {table} LIMIT 1",
}

// mayHaveRows is the poll of an idle relay.
func (t *table) mayHaveRows(ctx context.Context, q querier, floor int64) (bool, error) {
	query := t.sql(anyRowSQL[t.dialect])
	if t.dialect != postgres {
		return hasRow(ctx, q, query)
	}
	n, err := q.Exec(ctx, fmt.Sprintf(query, floor))
	return n > 0, err
}

// query returns the statement that lists the rows of s, and its arguments. A single statement sees each row together
// with all earlier rows of its group.
func (s selection) query(d dialect) (template string, args []any) {
	small := "NULL" // elsewhere, messages could make the server sort on its disk
	limit := " LIMIT " + strconv.Itoa(s.rows())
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
		small = fmt.Sprint("CASE WHEN length(message) <= ", batchBytes/s.rows(), " THEN message END")
	}
	return "SELECT seq, order_key, size, added_at, {now} - added_at, small, COALESCE((" + earlier + " LIMIT 1), 0) > 0 " +
		"FROM (SELECT seq, order_key, length(message) AS size, added_at, " + small + " AS small " +
		"FROM {table} {by address} WHERE " + where + limit + ") AS f ORDER BY seq", args
}

// readBatch returns the first rows of s, and whether they have reached a limit of a batch.
func (t *table) readBatch(ctx context.Context, q querier, s selection) (batch []*row, isFull bool, err error) {
	template, args := s.query(t.dialect)
	found, err := queryAll(ctx, q, func(x *row) []any {
		return []any{&x.seq, &x.order, &x.size, &x.addedAt, &x.ageMillis, &x.encoded, &x.behind}
	}, t.outboxSQL(template), args...)
	unread, size := make(map[int64]*row), int64(0)
	for i := 0; i < len(found) && size < batchBytes; i++ {
		x := &found[i]
		batch, size = append(batch, x), size+x.size
		if x.encoded == nil {
			unread[x.seq] = x
		}
	}
	isFull = len(batch) == s.rows() || size >= batchBytes
	if err != nil || len(unread) == 0 {
		return batch, isFull, err
	}
	isRead := func(x *row) bool { return unread[x.seq] == nil }
	missing := slices.DeleteFunc(slices.Clone(batch), isRead)
	read := t.withSeqs("SELECT seq, message FROM {table} {by seq} WHERE ", s, missing)
	messages, err := queryAll(ctx, q, func(x *row) []any { return []any{&x.seq, &x.encoded} }, read.Text, read.Args...)
	for _, m := range messages {
		unread[m.seq].encoded = m.encoded
		delete(unread, m.seq)
	}
	isGone := func(x *row) bool { return unread[x.seq] != nil } // on SQLite, another relay may have deleted it
	return slices.DeleteFunc(batch, isGone), isFull, err
}

// amongSeqs suits both of PostgreSQL's indexes. If the table was last analyzed empty, "seq = ANY" can scan all of the
// wrong one for each row. IS TRUE makes the list a hash table instead of a join.
const amongSeqs = "blocked_address = ? AND seq BETWEEN ? AND ? " +
	"AND (seq IN (SELECT unnest(string_to_array(?, ',')::bigint[]))) IS TRUE"

// withSeqs completes a template with a condition for at least one row of s, in their order. PostgreSQL gets the same
// text for any rows, because a driver may prepare it.
func (t *table) withSeqs(template string, s selection, rows []*row) statement {
	if t.dialect != postgres {
		return statement{Text: t.outboxSQL(template) + "seq IN (" + seqList(rows) + ")"}
	}
	args := []any{s.address, rows[0].seq, rows[len(rows)-1].seq, seqList(rows)}
	return statement{Text: t.outboxSQL(template + amongSeqs), Args: args}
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
func (t *table) confirmBatch(ctx context.Context, q querier, s selection, batch []*row) error {
	if t.dialect == postgres {
		const first = "blocked_address = %s AND seq = %d"
		return writeAndUndo(ctx, q, t.sql(deleteWhere)+fmt.Sprintf(first, t.literal(s.address), batch[0].seq))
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
	for m, rows := range marks {
		update := t.withSeqs("UPDATE {table} {by seq} SET blocked_address = ?, blocked_reason = ?, "+
			"blocked_group = order_key WHERE blocked_reason <> ? AND ", s, rows)
		update.Args = append([]any{m.address, m.reason, m.reason}, update.Args...)
		if err := runSoon(ctx, q, update); err != nil {
			return err
		}
	}
	if len(sent) == 0 {
		return nil
	}
	if t.dialect == mysql {
		return t.deleteByKey(ctx, q, sent)
	}
	return runSoon(ctx, q, t.withSeqs(deleteWhere, s, sent))
}

const deleteWhere = "DELETE FROM {table} WHERE "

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
		if err := runSoon(ctx, q, t.withSeqs(deleteWhere, selection{}, one)); err != nil {
			return err
		}
	}
	return nil
}

// mysqlUnsafeUpdate is how a session with sql_safe_updates refuses that join.
const mysqlUnsafeUpdate = 1175

func seqList(rows []*row) string {
	seqs := make([]int64, len(rows))
	for i, x := range rows {
		seqs[i] = x.seq
	}
	return joined(seqs, ",")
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
