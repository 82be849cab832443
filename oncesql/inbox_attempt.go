package oncesql

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/client/received"
	"github.com/oncemq/oncemq/oncesql/internal/backend"
)

// attempt is one call of an inbox's function. It adds the messages' rows with a marker, calls the function, and
// replaces the marker. If that is still there, the rows and all of the work are committed together.
type attempt struct {
	*entry             // the first of entries, and after the claim the first that is fresh
	entries   []*entry // one for each message
	inbox     *Inbox
	db        backend.Pool
	tx        *transaction
	inHandler bool   // of Consume, for a single message
	onBegin   func() // called when tx has begun
}

func (b *Inbox) newAttempt(t *table, db backend.Pool, all []*oncemq.Delivery, onBegin func()) *attempt {
	a := &attempt{inbox: b, db: db, inHandler: len(all) == 1 && received.InHandler(all[0]), onBegin: onBegin}
	// The number tells apart the calls of Handle for one delivery, as for two databases. A service's are all the same.
	var caller any
	if b.options != nil {
		caller = b
	}
	for _, d := range all {
		e, uses := b.entryOf(t, d)
		e.call = uses.CountInboxCall(caller)
		e.job = uses.NewWork(e.consumer, e.id, e.call)
		a.entries = append(a.entries, e)
	}
	a.entry = a.entries[0]
	return a
}

// run claims the entries, and does the work for the messages that were not handled before.
func (a *attempt) run(ctx context.Context, claim func(*attempt, context.Context) error, fn txFunc) (err error) {
	if len(a.entries) > 1 {
		if err := checkIndependent(a.entries); err != nil {
			return err
		}
	}
	options := *cmp.Or(a.inbox.options, &txOptions{acceptCrashLoss: a.inbox.AcceptCrashLoss})
	if a.tx, err = begin(ctx, a.db, a.dialect, options); err != nil {
		return received.WithScope(received.NoMessage, err)
	}
	defer a.tx.rollback(ctx)
	a.onBegin()
	if a.rights, err = a.inbox.rightsOn(ctx, a.table, a.tx); err != nil {
		return a.failClaim(0, err)
	}
	if a.rights == allRights {
		a.handledAt = newMarker()
	}
	for _, e := range a.entries {
		e.limits, e.rights, e.handledAt = options.limits, a.rights, a.handledAt
	}
	switch err := claim(a, ctx); {
	case errors.Is(err, errObsolete) && len(a.entries) == 1:
		return oncemq.RetryLater(a.afterwards(ctx, a.skipObsolete))
	case err != nil:
		return err
	}
	fresh := slices.DeleteFunc(slices.Clone(a.entries), func(e *entry) bool { return !e.isFresh })
	if verdict := a.checkRepeats(ctx); verdict != nil || len(fresh) == 0 {
		return a.skipRepeats(ctx, verdict)
	}
	a.entry, fresh[0].others = fresh[0], fresh[1:]
	return a.workOnFresh(ctx, fn)
}

// claimEach claims the entries one by one.
func (a *attempt) claimEach(ctx context.Context) (err error) {
	for _, i := range claimOrder(a.entries) {
		e := a.entries[i]
		if e.isFresh, err = e.claim(ctx, a.tx, nil); err != nil {
			return a.failClaim(i, err)
		}
	}
	return nil
}

// workOnFresh does the work after the claim. If a part of that may be committed, it blocks all of the messages.
func (a *attempt) workOnFresh(ctx context.Context, fn txFunc) (err error) {
	if err := a.noteScope(ctx, a.tx); err != nil {
		return oncemq.RetryLater(err)
	}
	a.tx.ids = make([]*workIDs, len(a.entries))
	for i, e := range a.entries {
		if e.isFresh {
			e.uses.NoteWorking(e.note(), e.job)
			defer e.uses.NoteWorking("", nil)
			a.tx.ids[i] = newWorkIDs(e, e.place, e.call)
		}
	}
	if a.hasMarker() {
		err = a.work(ctx, fn)
	} else {
		err = a.workUnmarked(ctx, fn)
	}
	if !errors.Is(err, errInDoubt) {
		return err
	}
	if !a.hasMarker() {
		a.handledAt = newMarker()
	}
	return received.WithScope(received.EachMessage, a.inPart(a.handledAt, errors.Join(err, a.afterwards(ctx, a.block))))
}

// checkRepeats returns the verdict on the first message that was handled before, and may not simply be skipped.
func (a *attempt) checkRepeats(ctx context.Context) error {
	for i, e := range a.entries {
		if e.isFresh {
			continue
		}
		if err := a.checkSends(ctx, e); err != nil {
			return received.AtIndex(i, err)
		}
	}
	return nil
}

// skipRepeats returns the verdict on messages that were handled before, once no failover can undo that work.
func (a *attempt) skipRepeats(ctx context.Context, verdict error) error {
	if a.dialect == sqlite || oncemq.IsRetryLater(verdict) || (verdict != nil && len(a.entries) > 1) {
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

// failClaim explains an error in the claim of the entry with that index. It gives up a connection that cannot use the
// table. A new one is free of earlier settings, and may reach the new primary after a failover.
func (a *attempt) failClaim(index int, err error) error {
	if errors.Is(err, oncemq.ErrRejected) || errors.Is(err, errObsolete) {
		return received.AtIndex(index, err)
	}
	code, answered := codeOf(err)
	a.tx.spoiled = code.missingOrForbidden() || code.readOnly()
	if code.missingOrForbidden() {
		err = fmt.Errorf("%w; if a SET or USE hides the table, use SET LOCAL or put its schema in Inbox.Table, "+
			"and make any pooler reconnect", err)
	}
	if !answered || a.tx.spoiled || code.lacksResources() { // and not a conflict, or an ID that it cannot hold
		err = received.WithScope(received.NoMessage, err)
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
	for _, e := range a.withOthers() {
		if err := e.checkNotOvertaken(); err != nil {
			return err
		}
	}
	committed := slices.ContainsFunc(a.entries, (*entry).hasLineage) && a.tx.hasCommitted(ctx)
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
func (a *attempt) lastRows(committed bool) (rows []sideRow) {
	now := time.Now().UnixMilli()
	for _, e := range a.withOthers() {
		rows = append(rows, e.closingRows()...)
		if committed && e.hasLineage() {
			if early := (sideRow{earlyRow + e.job.Root(), now}); !slices.Contains(rows, early) {
				rows = append(rows, early)
			}
		}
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
func (e *entry) sentRow() string {
	message := fmt.Sprintf("%s %s %d", e.id, e.place.First, e.place.Position)
	if e.place.Replay != "" { // a replayed copy does not show that its original was rolled back
		message += " " + e.place.Replay
	}
	return "sent." + received.Hash(message, 32)
}

// checkSends returns an error for a handled message whose sends are lost. A handler may still make up for them, so
// there Consume decides at the commit.
func (a *attempt) checkSends(ctx context.Context, e *entry) error {
	if lost, err := e.probe(ctx, a.tx, e.sentRow()); !lost || len(e.uses.WorkSentTo()) > 0 {
		return oncemq.RetryLater(err)
	}
	addresses, err := e.lostAddresses(ctx, a.tx)
	if err != nil {
		return oncemq.RetryLater(err)
	}
	err = oncemq.Reject(fmt.Errorf("oncesql: the work for the ID %q is committed, but its sends were rolled back "+
		"with the broker's transaction: send them by hand, and make the function use an outbox", e.id))
	if !a.inHandler || len(addresses) == 0 {
		return err
	}
	e.uses.OweSends(addresses, err)
	return nil
}

// lostAddresses returns the hashes of the addresses that the committed work has sent to, or none if they are unknown.
func (e *entry) lostAddresses(ctx context.Context, q querier) (addresses []string, err error) {
	if !e.rights.read {
		return nil, nil
	}
	rows, err := e.rowsBelow(ctx, q, e.sentRow())
	for _, row := range rows {
		addresses = append(addresses, strings.TrimPrefix(row.id, e.sentRow()+"."))
	}
	return addresses, e.wrap(err)
}

// afterwards gives up the transaction of the work, and commits a step in a new one, even if ctx has ended.
func (a *attempt) afterwards(ctx context.Context, step func(context.Context, querier) error) error {
	a.tx.rollback(ctx)
	ctx, cancel := cleanupContext(ctx)
	defer cancel()
	return a.inConfirmedTx(ctx, a.db, step)
}
