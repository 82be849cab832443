package oncesql

import (
	"context"
	"database/sql"
	"errors"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/client/received"
	"github.com/oncemq/oncemq/oncesql/internal/backend"
)

// ErrNoID is returned by Handle for a message that has no ID by which to detect a repeat. Handle has dead-lettered the
// message.
var ErrNoID = errors.New("oncesql: the message has neither a DuplicateID nor an ID: its sender must set one")

// Inbox is an idempotent consumer. It stores each message's ID in the same SQL transaction as the message's work, so
// that it can detect a redelivery. Two messages are the same if they have the same ID, were sent to the same address,
// were stored in the same queue or subscription, and have the same body. Its table has these columns:
//
//	consumer, id  text of up to 255 bytes each; together the primary key
//	handled_at    Unix time in ms, by the consumer's clock; indexed, for Clean
//
// handled_at is 2^62 or more until the work is complete. A second row for each message says where it came from. Its
// consumer has the suffix "#places", as does that of the further rows that some messages need; see docs/format/sql.md.
type Inbox struct {
	// DB is the database that contains the table.
	DB *sql.DB
	// Consumer is a namespace for message IDs. The workers of one queue or subscription must use the same value.
	Consumer string
	// Table is the table's name. The default is oncemq_inbox; see CreateTable.
	Table string
	// AcceptCrashLoss allows a MySQL, MariaDB or SQLite database that confirms commits before they are on its disk. A
	// crash can then lose the work of consumed messages. Without it, every call fails on such a server. On SQLite, the
	// inbox then sets PRAGMA synchronous = EXTRA on the connection before it begins a transaction, and refuses a
	// caller's transaction that has OFF, or NORMAL with WAL.
	AcceptCrashLoss bool
	// Deprecated: CountNetworkErrors has no effect, because a function's own network errors always count.
	CountNetworkErrors bool

	options      *txOptions // nil outside a service; a pointer keeps Inbox comparable
	lazy         lazyTable
	hasAllRights atomic.Bool
	warned       atomic.Bool // see warnOfLateSend
	backoff      backoff
}

func (b *Inbox) table(ctx context.Context, q querier) (*table, error) {
	return b.lazy.get(ctx, q, b.Table, inboxTable, b.AcceptCrashLoss)
}

// CreateTable creates the table if it does not exist. If it exists, CreateTable takes no lock and needs no permission
// to create tables, so every worker can call it at startup.
//
// On PostgreSQL without a Table, it creates the table in a schema of its own, such as oncemq_public, and a view of it
// in the current schema. Generated migrations leave both alone. A backup's role must be able to read that schema, and
// the current schema's default privileges apply to the view; see docs/reference/databases.md.
func (b *Inbox) CreateTable(ctx context.Context) error {
	t, err := b.table(ctx, std{b.DB})
	if err != nil {
		return err
	}
	return t.create(ctx, b.DB, b.objects(t.database)...)
}

// Handle calls fn in a database transaction unless the message was handled before. It then commits and accepts d. A
// message is identified by its DuplicateID, or by its ID if it has none; with neither, Handle returns ErrNoID. A nil
// result means that the work is committed, by this call or an earlier one, and the message is consumed. On PostgreSQL
// it also commits for a repeat, which waits until a synchronous standby has the earlier work.
//
// After any other error the message is redelivered, which is safe whether or not the commit happened. An error of fn or
// of the commit counts towards the redelivery limit, unless ctx has ended or [Classify] finds that it is not the
// message's fault. In that case Handle pauses before it returns: for 10 ms at first, and for up to 1 s if such errors
// continue. fn can also mark its error with oncemq.RetryLater or oncemq.Reject, or return oncemq.RetryAfter. There is
// no pause if the message then waits in the broker.
//
// fn must leave the transaction to the inbox, return the error of a failed statement, and close its sql.Rows. If the
// transaction has ended, Handle returns ErrTxEnded. If work may then be committed in part, the message becomes a dead
// letter, also at every later attempt. So does a message that may or may not be a repeat, as one with a handled ID and
// another body; see docs/reference/identity.md.
//
// fn should send through an [Outbox]. If it sends in the transaction of Consume, and that is rolled back after the
// database's commit, the message becomes a dead letter, unless at the next attempt the handler sends after Handle to
// every address that fn had sent to.
//
// A mistake in the program, such as an invalid Table, counts no failure. It ends Consume if the handler returns it.
func (b *Inbox) Handle(ctx context.Context, d *oncemq.Delivery, fn func(context.Context, *sql.Tx) error) error {
	return b.handle(ctx, poolOf(b.DB), d, backend.FuncOf(fn))
}

func (b *Inbox) handle(ctx context.Context, db backend.Pool, d *oncemq.Delivery, fn backend.Func) error {
	if err := checkID(d.Message); err != nil {
		return errors.Join(err, d.Reject(ctx, err.Error()))
	}
	err := b.once(ctx, db, []*oncemq.Delivery{d}, ofProgram(fn), func() {})
	if ctx.Err() != nil && !errors.Is(err, oncemq.ErrRejected) {
		err = oncemq.RetryLater(err)
	}
	settling, cancel := cleanupContext(ctx)
	defer cancel()
	if b.backoff.after(ctx, d, err) == nil {
		return d.Accept(settling)
	}
	return errors.Join(err, d.Fail(settling, err))
}

// once commits fn's work together with the entries of the deliveries, unless all of those are already stored. Its error
// may have a received.Scope.
func (b *Inbox) once(ctx context.Context, db backend.Pool, all []*oncemq.Delivery, fn txFunc, onBegin func()) error {
	t, err := b.table(ctx, db)
	if err != nil {
		return received.WithScope(received.NoMessage, err)
	}
	if len(all) > 1 {
		err := b.newAttempt(t, db, all, onBegin).run(ctx, (*attempt).claimTogether, fn)
		if !errors.Is(err, errNotAllNew) {
			return err
		}
	}
	return b.newAttempt(t, db, all, onBegin).run(ctx, (*attempt).claimEach, fn)
}

func (b *Inbox) entryOf(t *table, d *oncemq.Delivery) (e *entry, uses *received.Uses) {
	e = newEntry(t, b.Consumer, idOf(d.Message))
	uses = received.Of(d)
	e.place = uses.Place()
	e.body = bodyHash(received.SectionsOf(d))
	e.uses, e.notes = uses, e.place.Notes
	return e, uses
}

// RecordDelivery stores the ID of d in the caller's transaction. fresh reports whether the message is new, as Handle
// would decide. If another open transaction has recorded the same ID, RecordDelivery waits for it. Accept the message
// only after tx has committed, and pass an error to Delivery.Fail. The error is ErrTxEnded if tx is no longer open;
// begin tx with [InTx] to check that at its end too.
//
// Commit tx for a repeat too. That waits until a synchronous standby has the earlier work.
//
// fresh speaks only of tx. A send in the broker's transaction must be made for a repeat too, and the first one after
// this call is logged as a warning with slog.Default.
func (b *Inbox) RecordDelivery(ctx context.Context, tx *sql.Tx, d *oncemq.Delivery) (fresh bool, err error) {
	return b.recordDelivery(ctx, std{tx}, d)
}

func (b *Inbox) recordDelivery(ctx context.Context, tx querier, d *oncemq.Delivery) (fresh bool, err error) {
	if err := checkID(d.Message); err != nil {
		return false, err
	}
	t, err := b.table(ctx, tx)
	if err != nil {
		return false, err
	}
	e, uses := b.entryOf(t, d)
	return b.record(ctx, tx, e, uses)
}

// Record is RecordDelivery for an ID of the caller's choice, which must not be empty. It compares only IDs, so they
// must be unique among all addresses that this consumer reads.
func (b *Inbox) Record(ctx context.Context, tx *sql.Tx, id string) (fresh bool, err error) {
	return b.recordID(ctx, std{tx}, id)
}

func (b *Inbox) recordID(ctx context.Context, tx querier, id string) (fresh bool, err error) {
	t, err := b.table(ctx, tx)
	if err != nil {
		return false, err
	}
	e, uses := newEntry(t, b.Consumer, id), received.OriginOf(id).Uses
	if uses != nil {
		e.notes = uses.Place().Notes
	}
	return b.record(ctx, tx, e, uses)
}

func (b *Inbox) record(ctx context.Context, tx querier, e *entry, uses *received.Uses) (fresh bool, err error) {
	if e.id == "" {
		return false, ErrNoID
	}
	if uses != nil {
		e.job = uses.NewWork(e.consumer, e.id, 0) // only for its lineage
	}
	if err := e.beginClaim(ctx, tx); err != nil {
		return false, err
	}
	if e.rights, err = b.rightsOn(ctx, e.table, tx); err != nil {
		return false, err
	}
	if uses == nil {
		return e.claimOrConfirmRepeat(ctx, tx, nil)
	}
	uses.OnTxSend(b.warnOfLateSend)
	e.job = uses.UnwatchedWork(e.consumer, e.id, uses.CountInboxCall(e.consumer))
	if fresh, err = e.claimAndClose(ctx, tx); !fresh {
		return false, err
	}
	uses.NoteRecorded(e.note(), e.job)
	noteRecord(tx, e, uses.Place())
	return true, nil
}

// beginClaim checks that tx is open, and sets a savepoint if the message may turn out to be obsolete.
func (e *entry) beginClaim(ctx context.Context, tx querier) error {
	if !e.hasLineage() {
		return e.checkOpen(ctx, tx)
	}
	if e.dialect != postgres { // which refuses a savepoint outside a transaction
		if err := e.checkOpen(ctx, tx); err != nil {
			return err
		}
	}
	_, err := tx.Exec(ctx, "SAVEPOINT oncesql_claim")
	return explainOpenRows(ctx, tx, e.checkError(ctx, err))
}

// claimAndClose is claim for a transaction of the program, in which the inbox cannot add rows after the work.
func (e *entry) claimAndClose(ctx context.Context, tx querier) (fresh bool, err error) {
	if fresh, err = e.claimOrConfirmRepeat(ctx, tx, e.closingRows()); fresh {
		err = e.checkNotOvertaken()
	}
	refused := errors.Is(err, errObsolete) || errors.Is(err, oncemq.ErrRejected)
	if refused && e.hasLineage() {
		if _, err := e.exec(ctx, tx, "ROLLBACK TO SAVEPOINT oncesql_claim"); err != nil {
			return false, err
		}
	}
	if errors.Is(err, errObsolete) {
		return false, e.recordObsolete(ctx, tx)
	}
	return fresh && err == nil, err
}

// claimOrConfirmRepeat is claim for a transaction that the program commits.
func (e *entry) claimOrConfirmRepeat(ctx context.Context, tx querier, more []sideRow) (fresh bool, err error) {
	if fresh, err = e.claim(ctx, tx, more); fresh || err != nil {
		return fresh, err
	}
	return false, e.confirmRepeat(ctx, tx)
}

// warnOfLateSend warns once. The send is right if the handler also makes it for a repeat. That cannot be seen from
// here, so it is not refused.
func (b *Inbox) warnOfLateSend() {
	if !b.warned.Swap(true) {
		slog.Warn("oncesql: a handler sends after Record or RecordDelivery: it must also send if fresh is false, "+
			"because the broker's transaction can fail after the database's; or send through an Outbox",
			"inbox", b.Consumer)
	}
}

// Clean deletes the consumer's IDs that were handled before the given time, and returns their number. A message with a
// deleted ID would be handled again, so the time must precede every waiting message, every dead letter that you might
// retry, and all history that you might replay. To avoid blocking other work, Clean deletes 1,000 rows at a time and
// pauses after each batch for as long as the batch took.
func (b *Inbox) Clean(ctx context.Context, before time.Time) (forgotten int64, err error) {
	t, err := b.table(ctx, std{b.DB})
	if err != nil {
		return 0, err
	}
	if forgotten, err = b.deleteOld(ctx, t, key(b.Consumer), before); err == nil {
		_, err = b.deleteOld(ctx, t, placesOf(b.Consumer), before) // last, because an ID without places looks old
	}
	return forgotten, err
}

func (b *Inbox) deleteOld(ctx context.Context, t *table, consumer string, before time.Time) (deleted int64, err error) {
	const old = " FROM {table} WHERE consumer = ? AND handled_at < ? ORDER BY handled_at LIMIT 1000"
	template := "DELETE FROM {table} WHERE (consumer, id) IN (SELECT consumer, id" + old + ")"
	if t.dialect == mysql {
		template = "DELETE" + old
	}
	for {
		began := time.Now()
		n, err := t.exec(ctx, std{b.DB}, template, consumer, before.UnixMilli())
		deleted += n
		if n == 0 {
			return deleted, err
		}
		if err := pause(ctx, time.Since(began), nil); err != nil {
			return deleted, err
		}
	}
}
