package oncesql

import (
	"cmp"
	"context"
	"crypto/rand"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/client/received"
)

// recordedWork is the work that follows Record or RecordDelivery in a transaction of the program.
type recordedWork struct {
	entry *entry
	ids   *workIDs // nil unless it is the first record
}

// noteRecord lets outboxes derive IDs from a delivery that tx has recorded. That holds only for a delivery's first
// record: a later one may be a retry or be for another database, whose equal messages must not pass for repeats.
func noteRecord(tx querier, e *entry, place received.Place) {
	latest := &recordedWork{entry: e}
	if e.job.IsFirstRecord {
		latest.ids = newWorkIDs(e, place, 0)
	}
	memoOf(tx.Owner()).Store(latest)
}

// idAfterRecord returns a duplicate ID for a message that is added outside an inbox's function, and the work to name in
// its lineage. latest may be nil. copied is the result of recordedWorkOf.
func idAfterRecord(
	ctx context.Context, tx querier, latest *recordedWork, m *oncemq.Message, copied *received.Work,
) (string, *received.Work, error) {
	if latest == nil || latest.ids == nil || (copied != nil && copied != latest.ids.job) {
		return rand.Text(), copied, nil
	}
	id, err := latest.ids.derive(*m)
	if err != nil || copied == nil {
		return id, nil, err
	}
	// The copy may come back. The broker would then skip the new one as a repeat, so the old one must count.
	keyed := copied.KeyedBy(id)
	if copied.MayRepeat {
		if added, err := latest.tryToAddSteps(ctx, tx, keyed); !added {
			return rand.Text(), copied, err
		}
	}
	return id, keyed, nil
}

// tryToAddSteps leaves tx usable if a change of its role or search path has hidden the inbox's table.
func (r *recordedWork) tryToAddSteps(ctx context.Context, tx querier, w *received.Work) (added bool, err error) {
	if err := r.entry.checkOpen(ctx, tx); err != nil {
		return false, err
	}
	// SQLite cannot hide the table, and refuses a savepoint while the program reads the rows of a RETURNING clause.
	if r.entry.dialect == sqlite {
		_, err := r.entry.addRows(ctx, tx, stepRows(w.Steps())...)
		return err == nil, err
	}
	if _, err := r.entry.exec(ctx, tx, "SAVEPOINT oncesql_steps"); err != nil {
		return false, err
	}
	_, failure := r.entry.addRows(ctx, tx, stepRows(w.Steps())...)
	end := "RELEASE SAVEPOINT oncesql_steps"
	if failure != nil {
		end = "ROLLBACK TO SAVEPOINT oncesql_steps"
	}
	if _, err := r.entry.exec(ctx, tx, end); err != nil {
		return false, cmp.Or(failure, err)
	}
	return failure == nil, nil
}
