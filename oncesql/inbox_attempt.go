package oncesql

import (
	"context"
	"database/sql"
	"errors"
	"time"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/client/received"
)

// attempt is one call of an inbox's function.
type attempt struct {
	*entry
	db      *sql.DB
	uses    *received.Uses
	call    int  // tells apart the calls of Handle for one delivery, as for two databases
	flagged bool // flagRoutine is set
	late    bool // the transaction of the work has ended
	tx      *transaction
	job     *received.Work
	scope   scope         // as it was before the work
	scopes  *scopeHistory // the Inbox's
}

// errUnblocked means that only flagRoutine keeps the message from being tried again.
var errUnblocked = errors.New("oncesql: the inbox cannot record that")

// run claims the entry, and does the work unless the message was handled before.
func (a attempt) run(ctx context.Context, fn func(context.Context, *sql.Tx) error) (err error) {
	if a.tx, err = begin(ctx, a.db, a.dialect); err != nil {
		return err
	}
	defer a.tx.rollback(ctx)
	if a.rights != allRights {
		a.marker = time.Now().UnixMilli()
	}
	a.job = a.uses.NewWork(a.consumer, a.id, a.call)
	obsolete, err := a.followLineage(ctx, a.tx, a.job.Lineage)
	fresh := false
	if err == nil {
		fresh, err = a.claim(ctx, a.tx, a.marker)
	}
	if err == nil && fresh && a.rights == allRights {
		err = a.openWork(ctx, a.tx, a.job)
	}
	switch {
	case errors.Is(err, oncemq.ErrRejected):
		return err
	case err != nil:
		return oncemq.RetryLater(err)
	case !fresh:
		return a.checkSends(ctx)
	case obsolete:
		fn = func(context.Context, *sql.Tx) error { return nil }
	}
	before, err := a.scopeOf(ctx, a.tx)
	if err != nil {
		return oncemq.RetryLater(a.wrap(err))
	}
	a.scope = before
	a.scopes.home.CompareAndSwap(nil, &before)
	if err := a.checkSameTable(ctx); err != nil {
		return err
	}
	a.tx.guard.scopes = a.scopes
	a.table = a.pinnedTo(before)
	a.uses.NoteWorking(a.note(a.marker), a.job)
	defer a.uses.NoteWorking("", nil)
	inboxWork.Store(a.tx.Tx, newWorkIDs(a.entry, a.place, a.call, a.job))
	defer inboxWork.Delete(a.tx.Tx)
	if a.rights != allRights {
		return a.workUnmarked(ctx, fn)
	}
	return a.work(ctx, fn)
}

// workUnmarked is work for rows that are complete from the start, so fn must not commit a part of its work.
func (a attempt) workUnmarked(ctx context.Context, fn func(context.Context, *sql.Tx) error) error {
	if a.place.Replay != "" { // closeWork would refuse it too, but fn may have committed by then
		switch found, err := a.probe(ctx, a.tx, workRow+a.job.Name); {
		case err != nil:
			return oncemq.RetryLater(err)
		case found:
			return a.needsRights()
		}
	}
	a.tx.guard.mayFinish = true
	if err := a.tx.run(ctx, fn); err != nil {
		return err
	}
	if a.tx.guard.finished || rowsOpen(a.tx.Tx) {
		if err := a.tx.commit(ctx); err != nil || !a.hasSendsToRecord() {
			return err
		}
		_ = a.afterwards(ctx, a.recordSends) // an error would roll back the sends
		return nil
	}
	if a.hasSendsToRecord() {
		if err := a.inScope(ctx, a.tx, a.recordSends); err != nil {
			return err
		}
	}
	return a.tx.commit(ctx)
}

// work calls fn and commits.
func (a attempt) work(ctx context.Context, fn func(context.Context, *sql.Tx) error) error {
	a.tx.guard.marker = a.entry
	a.tx.guard.flagged = a.flagged
	if err := a.tx.call(ctx, fn); errors.Is(err, errStrayed) {
		return a.giveUp(ctx, err)
	} else if err != nil {
		return err
	}
	if a.dialect != sqlite && rowsOpen(a.tx.Tx) {
		return a.commitOpenRows(ctx)
	}
	switch err := a.completeInScope(ctx, a.tx); {
	case err == nil:
		return a.tx.commit(ctx)
	case errors.Is(err, sql.ErrTxDone): // fn has called Commit or Rollback
		return a.finishLater(ctx)
	case errors.Is(err, errNoMarker):
		return a.tx.guard.ended()
	case errors.Is(err, errOvertaken):
		return err
	default:
		return a.checkError(ctx, err)
	}
}

// giveUp leaves a marker, which keeps the message from being tried again even if it comes back from a retry queue.
func (a attempt) giveUp(ctx context.Context, cause error) error {
	if err := a.afterwards(ctx, a.block); err != nil {
		cause = errors.Join(cause, errUnblocked, err)
	}
	return a.inPart(a.marker, cause)
}

// complete adds to the work's transaction, or to a later one, all that the inbox records at the end.
func (a attempt) complete(ctx context.Context, q querier) error {
	if err := a.finish(ctx, q); err != nil {
		return err
	}
	if len(a.job.Lineage.Steps) > 0 && (a.late || a.tx.guard.sawEnd) {
		if _, err := a.addRow(ctx, q, earlyRow+a.job.Root(), time.Now().UnixMilli()); err != nil {
			return err
		}
	}
	return a.recordSends(ctx, q)
}

func (a attempt) hasSendsToRecord() bool { return a.job.MayRepeat || a.uses.WorkHasSent() }

func (a attempt) recordSends(ctx context.Context, q querier) error {
	if err := a.closeWork(ctx, q, a.job); err != nil {
		return err
	}
	return a.flagSends(ctx, q)
}

// commitOpenRows commits a transaction that can run no more statements, and finishes the entry afterwards.
func (a attempt) commitOpenRows(ctx context.Context) error {
	// PostgreSQL never commits a transaction in which a statement has failed. MariaDB's is checked from outside.
	if a.dialect == mariadb && !a.seesUncommittedMarker(ctx) {
		if a.tx.guard.inRoutine {
			return a.giveUp(ctx, ErrRowsOpen)
		}
		return ErrRowsOpen
	}
	if err := a.tx.commit(ctx); err != nil {
		return err
	}
	return a.finishLater(ctx)
}

// seesUncommittedMarker asks on another connection. The pool may have none to spare, so it waits only for a short time.
func (a attempt) seesUncommittedMarker(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	tx, err := a.db.BeginTx(ctx, &sql.TxOptions{Isolation: sql.LevelReadUncommitted})
	if err != nil {
		return false
	}
	defer func() { _ = tx.Rollback() }()
	query, args := a.markerQuery()
	found, err := hasRow(ctx, tx, query, args...)
	return found && err == nil
}

// finishLater finishes the entry in a new transaction, after that of the work has ended.
func (a attempt) finishLater(ctx context.Context) error {
	a.late = true
	err := a.afterwards(ctx, a.completeInScope)
	switch {
	case !errors.Is(err, errNoMarker):
		return oncemq.RetryLater(err)
	case ctx.Err() != nil: // database/sql has rolled back
		return ctx.Err()
	}
	return a.tx.guard.ended()
}

// afterwards gives up the transaction of the work, and commits a step in a new one, even if ctx has ended.
func (a attempt) afterwards(ctx context.Context, step func(context.Context, querier) error) error {
	a.tx.rollback(ctx)
	ctx, cancel := cleanupContext(ctx)
	defer cancel()
	return inTx(ctx, a.db, func(tx *sql.Tx) error { return step(ctx, tx) })
}
