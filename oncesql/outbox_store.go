package oncesql

import (
	"cmp"
	"context"
	"database/sql"
	"fmt"
	"strconv"
	"strings"
)

const (
	// smallInsert is the size in bytes up to which messages are assumed to fit into a MariaDB packet.
	smallInsert = 4 << 10
	// packetOverhead is the space in a MariaDB packet that is left for the rest of the statement, and rowOverhead that
	// for each further row.
	packetOverhead, rowOverhead = 1 << 10, 32
	// maxValues is the most rows in a list of values. Older versions of SQLite take only 999 arguments.
	maxValues = 499
)

// store locks the groups of at least one row, and inserts the rows.
func (o *Outbox) store(ctx context.Context, tx querier, rows []newRow) error {
	t, err := o.table(ctx, tx)
	if err != nil {
		return err
	}
	lender := lenderOf(tx)
	var own *sends // nil unless the service sees the commit
	if lender != nil && lender.sends != nil && lender.sends.service == o.owner {
		own = lender.sends
	}
	if own != nil && own.isOver {
		return ErrTxEnded
	}
	if (own == nil || pipelineOf(tx) == nil) && !lender.checksAtEnd() {
		if err := t.checkOpen(ctx, tx); err != nil {
			return err
		}
	}
	maxBytes, err := t.insertLimit(ctx, tx, rows)
	if err != nil {
		return err
	}
	for _, x := range rows {
		if err := t.replaceRivals(ctx, tx, x.part); err != nil {
			return err
		}
	}
	if own != nil && own.isBatch && t.dialect == postgres {
		own.deferred.outbox, own.deferred.table = o, t
		return own.deferred.add(ctx, tx, rows)
	}
	return o.insert(ctx, t, tx, own, rows, maxBytes)
}

// insert is store after its checks. own may be nil.
func (o *Outbox) insert(
	ctx context.Context, t *table, tx querier, own *sends, rows []newRow, maxBytes int,
) (err error) {
	var groups []int64
	for _, x := range rows {
		if x.hasGroup {
			groups = append(groups, x.order)
		}
	}
	if len(groups) > 0 {
		if err := o.locks.once(ctx, t, tx, o.SingleWriter); err != nil {
			return err
		}
		if own != nil && own.isBatch && t.dialect == mysql {
			groups = append(groups, firstSlot)
		}
	}
	groups = t.lockOrder(groups)
	if own != nil && pipelineOf(tx) != nil {
		err = own.hold(ctx, t, lenderOf(tx), groups, rows)
	} else if err = t.lockGroups(ctx, tx, groups); err == nil { // before the insert assigns seq
		err = t.insertAll(ctx, tx, t.splitForInsert(rows, maxBytes), own == nil && !o.PollOnly)
	}
	if err == nil && own != nil {
		own.note(rows)
	}
	return err
}

// checksAtEnd reports whether a send in tx, which may be nil, can do without checkOpen.
func (tx *transaction) checksAtEnd() bool {
	if tx == nil || tx.dialect == sqlite {
		return false
	}
	return (tx.ids != nil && tx.dialect == postgres) || (tx.sends != nil && tx.std != nil)
}

func sizeOf(rows []newRow) (bytes int) {
	for _, x := range rows {
		bytes += len(x.encoded) + rowOverhead
	}
	return bytes
}

// insertLimit returns the most bytes for one insert of several rows. It refuses a message that MariaDB would answer by
// closing the connection.
func (t *table) insertLimit(ctx context.Context, tx querier, rows []newRow) (int, error) {
	if t.dialect != mysql || sizeOf(rows) <= smallInsert {
		return batchBytes, nil
	}
	var packet int
	if err := queryRow(ctx, tx, "SELECT @@max_allowed_packet")(&packet); err != nil {
		return 0, classifyOwn(ctx, t.wrap(err))
	}
	for _, x := range rows {
		if size := len(x.encoded); size+packetOverhead > packet {
			return 0, fmt.Errorf("oncesql: the message is %d bytes, but the server's max_allowed_packet is %d: "+
				"raise it to at least %d", size, packet, size+2*packetOverhead)
		}
	}
	return min(batchBytes, packet-packetOverhead), nil
}

// splitForInsert returns the rows of each statement.
func (t *table) splitForInsert(rows []newRow, maxBytes int) (chunks [][]newRow) {
	start, size := 0, 0
	for i := range rows {
		size += sizeOf(rows[i : i+1])
		if i > start && (size > maxBytes || (t.dialect != postgres && i-start == maxValues)) {
			chunks, start, size = append(chunks, rows[start:i]), i, sizeOf(rows[i:i+1])
		}
	}
	return append(chunks, rows[start:])
}

func (t *table) insertAll(ctx context.Context, tx querier, chunks [][]newRow, notify bool) (err error) {
	for i := 0; i < len(chunks) && err == nil; i++ {
		insert := t.insertOf(chunks[i])
		if t.dialect == postgres && notify {
			insert.Text += t.sql(", pg_notify('{index}', '')")
		}
		if t.dialect != mysql || sizeOf(chunks[i]) <= smallInsert {
			_, err = tx.Exec(ctx, insert.Text, insert.Args...)
			continue
		}
		// A driver that interpolates arguments would escape the messages, which can double their size.
		var prepared *sql.Stmt
		if prepared, err = tx.Owner().(*sql.Tx).PrepareContext(ctx, insert.Text); err == nil {
			_, err = prepared.ExecContext(ctx, insert.Args...)
			err = cmp.Or(err, prepared.Close())
		}
	}
	return classifyOwn(ctx, t.wrap(err))
}

const (
	insertMessages = "INSERT INTO {table} (order_key, message) "
	// insertSlices has the same text for any number of rows. Its lists are strings, because not every driver takes slices.
	insertSlices = insertMessages + "SELECT r.key, substring(?::bytea FROM r.start FOR r.size) FROM unnest(" +
		"string_to_array(?, ' ')::bigint[], string_to_array(?, ' ')::int[], string_to_array(?, ' ')::int[]) " +
		"WITH ORDINALITY AS r (key, start, size, n) ORDER BY r.n {to disk}"
)

// insertOf returns a statement that gives the rows rising numbers. On PostgreSQL, it ends with a RETURNING list, which
// makes the commit wait for the disk before a relay can see a row.
func (t *table) insertOf(rows []newRow) statement {
	if t.dialect != postgres || len(rows) == 1 {
		insert := statement{Text: t.sql(insertMessages+"VALUES (?, ?) {to disk}") + strings.Repeat(", (?, ?)", len(rows)-1)}
		for _, x := range rows {
			insert.Args = append(insert.Args, x.order, x.encoded)
		}
		return insert
	}
	all := make([]byte, 0, sizeOf(rows))
	var keys, starts, sizes []int64
	for _, x := range rows {
		keys, starts, sizes = append(keys, x.order), append(starts, int64(len(all))+1), append(sizes, int64(len(x.encoded)))
		all = append(all, x.encoded...)
	}
	args := []any{all, joined(keys, " "), joined(starts, " "), joined(sizes, " ")}
	return statement{Text: t.sql(insertSlices), Args: args}
}

func joined(numbers []int64, separator string) string {
	texts := make([]string, len(numbers))
	for i, n := range numbers {
		texts[i] = strconv.FormatInt(n, 10)
	}
	return strings.Join(texts, separator)
}
