package oncesql

import (
	"context"
)

// Two batches that lock the same groups in the order of their sends would deadlock. On PostgreSQL a batch therefore
// stores all its sends at its end, which locks their groups in one sorted order. MySQL has nothing that a rollback to a
// savepoint would undo, except rows, so there batches take turns from their first send to a group; see firstSlot.

// firstSlot is the lowest of MySQL's locks for groups.
const firstSlot = 0

// deferredRows are the sends of a batch on PostgreSQL.
type deferredRows struct {
	outbox *Outbox
	table  *table
	rows   []newRow
	// certain is how many of them precede any savepoint.
	certain int
	txid    int64 // 0 until recount has run
}

// recountSQL keeps the number of a batch's sends in a setting, which a rollback to a savepoint sets back. It returns
// that number, and raises it.
const recountSQL = `SELECT n, txid_current(), set_config('oncesql.sends', (n + $2::int)::text, true)
FROM (SELECT GREATEST(NULLIF(current_setting('oncesql.sends', true), '')::int, $1::int) AS n OFFSET 0) AS sends`

// add costs a statement unless the program is known to have set no savepoint so far.
func (d *deferredRows) add(ctx context.Context, tx querier, rows []newRow) error {
	if d.certain == len(d.rows) && pipelineOf(tx) != nil {
		d.certain += len(rows)
	} else if err := d.recount(ctx, tx, len(rows)); err != nil {
		return err
	}
	d.rows = append(d.rows, rows...)
	return nil
}

// recount drops the rows that a rollback has undone, and counts more.
func (d *deferredRows) recount(ctx context.Context, tx querier, more int) error {
	var valid int
	var txid int64
	scan := queryRow(ctx, tx, recountSQL, d.certain, more)
	if err := scan(&valid, &txid, new(any)); err != nil {
		return d.table.checkError(ctx, err)
	}
	if d.txid != 0 && txid != d.txid { // the setting has ended with its transaction
		return errInDoubt
	}
	d.rows, d.txid = d.rows[:valid], txid
	return nil
}

// store inserts the rows that still count.
func (d *deferredRows) store(ctx context.Context, tx *transaction) (err error) {
	if d.certain < len(d.rows) {
		err = d.recount(ctx, tx, 0)
	}
	if err == nil && len(d.rows) > 0 {
		err = d.outbox.insert(ctx, d.table, tx, tx.sends, d.rows, batchBytes)
	}
	return explainOpenRows(ctx, tx, err)
}
