package oncesql

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/client/received"
	"github.com/oncemq/oncemq/oncesql/internal/backend"
)

// attempt is one call of an inbox's function. It adds the message's rows with a marker, calls the function, and
// replaces the marker. If that is still there, the rows and all of the work are committed together.
type attempt struct {
	*entry
	inbox     *Inbox
	db        backend.Pool
	uses      *received.Uses
	tx        *transaction
	inHandler bool   // of Consume
	onBegin   func() // called when tx has begun
}

// run claims the entry, and does the work unless the message was handled before.
func (a *attempt) run(ctx context.Context, fn txFunc) (err error) {
	call := a.uses.CountInboxCall(nil) // tells apart the calls of Handle for one delivery, as for two databases
	a.job = a.uses.NewWork(a.consumer, a.id, call)
	options := *cmp.Or(a.inbox.options, &txOptions{acceptCrashLoss: a.inbox.AcceptCrashLoss})
	if a.tx, err = begin(ctx, a.db, a.dialect, options); err != nil {
		return err
	}
	defer a.tx.rollback(ctx)
	a.onBegin()
	a.limits = options.limits
	if a.rights, err = a.inbox.rightsOn(ctx, a.table, a.tx); err != nil {
		return a.failClaim(err)
	}
	if a.rights == allRights {
		a.handledAt = newMarker()
	}
	switch fresh, err := a.claim(ctx, a.tx, nil); {
	case errors.Is(err, errObsolete):
		return oncemq.RetryLater(a.afterwards(ctx, a.skipObsolete))
	case err != nil:
		return a.failClaim(err)
	case !fresh:
		return a.skipRepeat(ctx)
	}
	if err := a.noteScope(ctx, a.tx); err != nil {
		return oncemq.RetryLater(err)
	}
	a.uses.NoteWorking(a.note(), a.job)
	defer a.uses.NoteWorking("", nil)
	a.tx.ids = newWorkIDs(a.entry, a.place, call)
	if a.hasMarker() {
		err = a.work(ctx, fn)
	} else {
		err = a.workUnmarked(ctx, fn)
	}
	if errors.Is(err, errInDoubt) {
		if !a.hasMarker() {
			a.handledAt = newMarker()
		}
		return a.inPart(a.handledAt, errors.Join(err, a.afterwards(ctx, a.block)))
	}
	return err
}

// skipRepeat returns the verdict on a message that was handled before, once no failover can undo that work.
func (a *attempt) skipRepeat(ctx context.Context) error {
	verdict := a.checkSends(ctx)
	if a.dialect == sqlite || oncemq.IsRetryLater(verdict) {
		return verdict
	}
	err := a.tx.commitAfter(ctx, a.confirmRepeat)
	return cmp.Or(oncemq.RetryLater(err), verdict)
}

// skipObsolete records an obsolete message in a new transaction. It looks again, because a failover since the first
// one may have removed the reason.
func (a *attempt) skipObsolete(ctx context.Context, q querier) error {
	if _, err := a.exec(ctx, q, "SAVEPOINT oncesql_claim"); err != nil {
		return err
	}
	if _, err := a.claim(ctx, q, nil); !errors.Is(err, errObsolete) {
		return cmp.Or(err, errors.New("oncesql: the inbox's rows for the message have changed meanwhile"))
	}
	if _, err := a.exec(ctx, q, "ROLLBACK TO SAVEPOINT oncesql_claim"); err != nil {
		return err
	}
	return a.recordObsolete(ctx, q)
}

// failClaim gives up a connection that cannot use the table. A new one is free of earlier settings, and may reach the
// new primary after a failover.
func (a *attempt) failClaim(err error) error {
	if errors.Is(err, oncemq.ErrRejected) {
		return err
	}
	code, _ := codeOf(err)
	a.tx.spoiled = code.missingOrForbidden() || code.readOnly()
	if code.missingOrForbidden() {
		err = fmt.Errorf("%w; if a SET or USE hides the table, use SET LOCAL or put its schema in Inbox.Table, "+
			"and make any pooler reconnect", err)
	}
	return oncemq.RetryLater(err)
}

// work calls fn and commits.
func (a *attempt) work(ctx context.Context, fn txFunc) error {
	isPrepared, err := a.prepareFinish(ctx, a.tx)
	if err != nil {
		return oncemq.RetryLater(err)
	}
	if cause := a.tx.call(ctx, fn, a.commitRule()); cause != nil {
		if a.markerIsGone(ctx, a.tx) {
			cause = a.tx.lost(ctx, cause)
		}
		return a.tx.fail(ctx, cause)
	}
	if err := a.checkNotOvertaken(); err != nil {
		return err
	}
	committed := a.hasLineage() && a.tx.hasCommitted(ctx)
	if p := pipelineOf(a.tx); p != nil && isPrepared && ctx.Err() == nil {
		p.Hold(func() []statement { return a.finishing(a.lastRows(committed)) })
		return a.tx.commit(ctx)
	}
	switch err := a.finish(ctx, a.tx, a.lastRows(committed)); {
	case err == nil:
		return a.tx.commit(ctx)
	case errors.Is(err, sql.ErrTxDone):
		return a.finishLater(ctx)
	case errors.Is(err, errNoMarker):
		return a.tx.lost(ctx, nil)
	default:
		return explainOpenRows(ctx, a.tx, a.checkError(ctx, err))
	}
}

// finishLater finishes the entry in a new transaction, after the function has committed or rolled back its own.
func (a *attempt) finishLater(ctx context.Context) error {
	err := a.afterwards(ctx, func(ctx context.Context, q querier) error { return a.finish(ctx, q, a.lastRows(true)) })
	switch {
	case !errors.Is(err, errNoMarker):
		return oncemq.RetryLater(err)
	case ctx.Err() != nil: // database/sql has rolled back
		return ctx.Err()
	}
	return a.tx.seen.rollbackError()
}

// workUnmarked is work for rows that are complete from the start, so fn must not commit a part of its work.
func (a *attempt) workUnmarked(ctx context.Context, fn txFunc) error {
	if err := a.tx.run(ctx, fn, commitAtEnd); err != nil {
		return err
	}
	rows := a.lastRows(a.tx.seen.committed)
	add := func(ctx context.Context, q querier) error { return a.addInScope(ctx, q, rows) }
	switch {
	case len(rows) == 0:
	case a.tx.seen.committed:
		_ = a.afterwards(ctx, add) // an error would roll back the sends
		return nil
	default:
		if err := add(ctx, a.tx); err != nil {
			return err
		}
	}
	return a.tx.commit(ctx)
}

// lastRows returns the rows that depend on what the function has done. committed is set if it has committed by itself.
func (a *attempt) lastRows(committed bool) []sideRow {
	rows, now := a.closingRows(), time.Now().UnixMilli()
	if committed && a.hasLineage() {
		rows = append(rows, sideRow{earlyRow + a.job.Root(), now})
	}
	addresses := a.uses.WorkSentTo()
	if len(addresses) > 0 {
		rows = append(rows, sideRow{a.sentRow(), now})
	}
	for _, address := range addresses {
		rows = append(rows, sideRow{a.sentRow() + "." + address, now})
	}
	return rows
}

// sentRow returns the id of the row that is committed with work that has sent in the broker's transaction. If this very
// message comes again, that transaction was rolled back.
func (a *attempt) sentRow() string {
	message := fmt.Sprintf("%s %s %d", a.id, a.place.First, a.place.Position)
	if a.place.Replay != "" { // a replayed copy does not show that its original was rolled back
		message += " " + a.place.Replay
	}
	return "sent." + received.Hash(message, 32)
}

// checkSends returns an error for a handled message whose sends are lost. A handler may still make up for them, so
// there Consume decides at the commit.
func (a *attempt) checkSends(ctx context.Context) error {
	if lost, err := a.probe(ctx, a.tx, a.sentRow()); !lost || len(a.uses.WorkSentTo()) > 0 {
		return oncemq.RetryLater(err)
	}
	addresses, err := a.lostAddresses(ctx)
	if err != nil {
		return oncemq.RetryLater(err)
	}
	err = oncemq.Reject(fmt.Errorf("oncesql: the work for the ID %q is committed, but its sends were rolled back "+
		"with the broker's transaction: send them by hand, and make the function use an outbox", a.id))
	if !a.inHandler || len(addresses) == 0 {
		return err
	}
	a.uses.OweSends(addresses, err)
	return nil
}

// lostAddresses returns the hashes of the addresses that the committed work has sent to, or none if they are unknown.
func (a *attempt) lostAddresses(ctx context.Context) (addresses []string, err error) {
	if !a.rights.read {
		return nil, nil
	}
	rows, err := a.rowsBelow(ctx, a.tx, a.sentRow())
	for _, row := range rows {
		addresses = append(addresses, strings.TrimPrefix(row.id, a.sentRow()+"."))
	}
	return addresses, a.wrap(err)
}

// afterwards gives up the transaction of the work, and commits a step in a new one, even if ctx has ended.
func (a *attempt) afterwards(ctx context.Context, step func(context.Context, querier) error) error {
	a.tx.rollback(ctx)
	ctx, cancel := cleanupContext(ctx)
	defer cancel()
	return a.inConfirmedTx(ctx, a.db, step)
}
