package oncesql

import (
	"cmp"
	"context"
	"crypto/rand"
	"database/sql"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/oncesql/internal/backend"
)

// LastResource commits a broker transaction and a database transaction atomically. The broker prepares its transaction.
// The database then commits, together with a row that names the broker's transaction; that row is the commit decision.
// Finally the broker commits, and the row is deleted. The table has these columns:
//
//	name, id  Name and the broker's transaction ID; together the primary key
type LastResource struct {
	// Client must be logged in as the same user as the transactions' sessions.
	Client *oncemq.Client
	// DB is the database that contains the table.
	DB *sql.DB
	// Name identifies the table to the broker: up to 20 lower-case letters, digits, - and _. All processes that share
	// the table must use the same Name. A process with a different table must not, because it would roll back the
	// transactions for which it finds no row.
	Name string
	// Table is the table's name. The default is oncemq_commits; see [Inbox.CreateTable].
	Table string
	// AcceptCrashLoss is as for an [Inbox].
	AcceptCrashLoss bool
	// SingleWriter promises that all processes always write through the same database server, even during a failover.
	// Without it, all methods refuse a database whose locks may not be global; see ErrLocalLocks.
	SingleWriter bool

	lazy    lazyTable
	locks   lockCheck
	backoff backoff
}

// shortName matches names that need no quoting, and of which two fit into an XID.
var shortName = regexp.MustCompile(`^[a-z0-9_-]{1,20}$`)

func checkName(name string) error {
	if !shortName.MatchString(name) {
		return mistake(fmt.Errorf("oncesql: the name %q: want 1 to 20 lower-case letters, digits, - and _", name))
	}
	return nil
}

func (r *LastResource) table(ctx context.Context, q querier) (*table, error) {
	if err := checkName(r.Name); err != nil {
		return nil, err
	}
	return r.lazy.get(ctx, q, r.Table, commitsTable, r.AcceptCrashLoss)
}

func (r *LastResource) xid(id string) oncemq.XID { return oncemq.XID("oncesql:" + r.Name + ":" + id) }

// CreateTable creates the table if it does not exist. If it exists, CreateTable takes no lock and needs no permission
// to create tables, so every process can call it at startup.
func (r *LastResource) CreateTable(ctx context.Context) error {
	t, err := r.table(ctx, std{r.DB})
	if err != nil {
		return err
	}
	if err := t.checkLocks(ctx, std{r.DB}, r.SingleWriter); err != nil {
		return err
	}
	return t.create(ctx, r.DB, r.objects(t.database)...)
}

const insertCommit = "INSERT {ignore} INTO {table} (name, id) VALUES (?, ?) {if new} {to disk}"

// InTx calls fn once in a database transaction, and then commits that and tx atomically. If fn fails, it rolls back
// both. It returns the same errors as Commit, and protects the database transaction as the function [InTx] does.
func (r *LastResource) InTx(ctx context.Context, tx *oncemq.Tx, fn func(context.Context, *sql.Tx) error) error {
	return r.backoff.after(ctx, tx, r.inTx(ctx, tx, fn))
}

func (r *LastResource) inTx(ctx context.Context, tx *oncemq.Tx, fn func(context.Context, *sql.Tx) error) error {
	t, err := r.table(ctx, std{r.DB})
	if err != nil {
		return abort(ctx, tx, err)
	}
	sqlTx, err := begin(ctx, poolOf(r.DB), t.dialect, txOptions{acceptCrashLoss: r.AcceptCrashLoss})
	if err != nil {
		return abort(ctx, tx, err)
	}
	defer sqlTx.rollback(ctx)
	if err := sqlTx.run(ctx, ofProgram(backend.FuncOf(fn)), commitRule{}); err != nil {
		return abort(ctx, tx, err)
	}
	return r.commit(ctx, t, tx, sqlTx)
}

// Commit commits tx and sqlTx atomically. sqlTx must belong to DB and must not have had an error. Prefer InTx: if a
// deadlock has ended sqlTx on MariaDB, Commit returns ErrTxEnded, but cannot undo the statements that ran after it.
//
// A nil result means that both are committed, although the broker's part may become visible only after the next
// Recover. Otherwise Commit returns an *oncemq.TxError:
//   - RolledBack means that neither is committed. If [Classify] finds that the cause is not the fault of the messages
//     that tx consumed, it does not count towards their redelivery limit, and Commit pauses as [Inbox.Handle] does.
//   - Unknown means that the database could not be reached, and Recover will commit both or neither. If the error wraps
//     oncemq.ErrExpired, the database has committed, but the broker has no record of tx for Client's user.
//   - If it wraps oncemq.ErrHeuristic, the two differ and need manual repair; Outcome is the broker's.
func (r *LastResource) Commit(ctx context.Context, tx *oncemq.Tx, sqlTx *sql.Tx) error {
	conn := &stdConn{std: std{sqlTx}, tx: sqlTx}
	t, err := r.table(ctx, conn)
	if err == nil {
		err = t.checkOpen(ctx, conn)
	}
	if err != nil {
		_ = sqlTx.Rollback()
		return r.backoff.after(ctx, tx, abort(ctx, tx, err))
	}
	return r.backoff.after(ctx, tx, r.commit(ctx, t, tx, &transaction{Conn: conn, dialect: t.dialect, cancel: func() {}}))
}

func (r *LastResource) commit(ctx context.Context, t *table, tx *oncemq.Tx, sqlTx *transaction) error {
	id := tx.ID().String()
	err := r.locks.once(ctx, t, sqlTx, r.SingleWriter)
	if err == nil {
		// Insert the row before the prepare. A process that finds the prepared transaction then finds the row,
		// waits for its lock, or knows that it will never exist.
		_, err = t.exec(ctx, sqlTx, insertCommit, r.Name, id)
	}
	if err = explainOpenRows(ctx, sqlTx, err); err == nil {
		err = tx.Prepare(ctx, r.xid(id))
	}
	if err != nil {
		sqlTx.rollback(ctx)
		return abort(ctx, tx, err)
	}
	ctx, cancel := cleanupContext(ctx)
	defer cancel()
	if cause := sqlTx.commit(ctx); cause != nil {
		if committed, err := r.committed(ctx, t, id); err != nil {
			return &oncemq.TxError{ID: tx.ID(), Err: errors.Join(cause, err)}
		} else if !committed {
			return r.rollBack(ctx, tx, cause)
		}
	}
	switch err := r.Client.CommitPrepared(ctx, r.xid(id)); {
	case err == nil:
		_ = r.forget(ctx, t, id) // if this fails, Recover deletes the row
	case oncemq.OutcomeOf(err) == oncemq.RolledBack:
		return r.diverged(tx.ID(), id, err)
	case errors.Is(err, oncemq.ErrExpired):
		return &oncemq.TxError{ID: tx.ID(), XID: r.xid(id), Err: fmt.Errorf(
			"the database has committed; check that Client and the session have the same user: %w", oncemq.ErrExpired)}
	}
	return nil
}

// rollBack rolls back the prepared tx, after the database's commit has failed and left no row.
func (r *LastResource) rollBack(ctx context.Context, tx *oncemq.Tx, cause error) error {
	decide := r.Client.RollbackPrepared
	if oncemq.IsRetryLater(cause) {
		decide = r.Client.ReleasePrepared
	}
	switch err := decide(ctx, r.xid(tx.ID().String())); {
	case err == nil:
		return rolledBack(tx.ID(), cause)
	case oncemq.OutcomeOf(err) == oncemq.Committed && !errors.Is(err, oncemq.ErrHeuristic):
		return nil // only the reply was lost, and a Recover has already deleted the row
	default:
		return err
	}
}

// diverged explains err, which reports that the broker has rolled back a transaction that the database has
// committed.
func (r *LastResource) diverged(txID oncemq.TxID, id string, err error) error {
	if errors.Is(err, oncemq.ErrHeuristic) {
		return err
	}
	return &oncemq.TxError{ID: txID, XID: r.xid(id), Outcome: oncemq.RolledBack, Err: fmt.Errorf(
		"the database has committed; check for a process that uses the name %q with another table or server: %w",
		r.Name, oncemq.ErrHeuristic)}
}

// abort rolls back tx because of cause, which decides whether that counts against the messages that tx consumed.
func abort(ctx context.Context, tx *oncemq.Tx, cause error) error {
	ctx, cancel := cleanupContext(ctx)
	defer cancel()
	_ = tx.Fail(ctx, cause) // without an answer, the broker or Recover rolls it back
	return rolledBack(tx.ID(), cause)
}

// rolledBack returns the error for a transaction that will never be committed. Its outcome is RolledBack even
// if cause is an unknown outcome.
func rolledBack(id oncemq.TxID, cause error) error {
	var inner *oncemq.TxError
	if errors.As(cause, &inner) && inner.ID == id && !errors.Is(cause, oncemq.ErrRejected) {
		if oncemq.IsRetryLater(cause) {
			cause = oncemq.RetryLater(inner.Err)
		} else {
			cause = inner.Err
		}
	}
	return &oncemq.TxError{ID: id, Outcome: oncemq.RolledBack, Err: cause}
}

// committed reports whether the row exists, by trying to insert it: a query would not wait for a commit in flight.
// It returns true only once no failover can remove the row.
func (r *LastResource) committed(ctx context.Context, t *table, id string) (bool, error) {
	errMissing := errors.New("the row is missing") // it rolls back the insert
	err := t.inConfirmedTx(ctx, poolOf(r.DB), func(ctx context.Context, tx querier) error {
		switch n, err := t.exec(ctx, tx, insertCommit, r.Name, id); {
		case err != nil:
			return err
		case n > 0:
			// A missing row proves a rollback only if this server sees all locks. With a load balancer, each
			// connection can lead to another server.
			return cmp.Or(t.checkLocks(ctx, tx, r.SingleWriter), errMissing)
		case t.dialect == postgres:
			const insert = "INSERT INTO {table} (name, id) VALUES ('%s', '%s')"
			return t.wrap(writeAndUndo(ctx, tx, fmt.Sprintf(t.sql(insert), r.Name, rand.Text())))
		}
		return r.writeForReplica(ctx, t, tx)
	})
	if errors.Is(err, errMissing) {
		return false, nil
	}
	return err == nil, classifyOwn(ctx, err)
}

// writeForReplica makes the commit of tx wait for a semi-synchronous replica, if there is one. It leaves no row.
func (r *LastResource) writeForReplica(ctx context.Context, t *table, tx querier) error {
	if hasReplica, err := t.dialect.hasReplica(ctx, tx); !hasReplica {
		return t.wrap(err)
	}
	id := rand.Text()
	if _, err := t.exec(ctx, tx, insertCommit, r.Name, id); err != nil {
		return err
	}
	_, err := t.exec(ctx, tx, deleteCommit, r.Name, id)
	return err
}

const deleteCommit = "DELETE FROM {table} WHERE name = ? AND id = ?"

// forget deletes the row of a transaction that the broker has committed.
func (r *LastResource) forget(ctx context.Context, t *table, id string) error {
	_, err := t.exec(ctx, std{r.DB}, deleteCommit, r.Name, id)
	return err
}

// resolve tells the broker what the database has decided.
func (r *LastResource) resolve(ctx context.Context, t *table, id string) error {
	committed, err := r.committed(ctx, t, id)
	if err != nil {
		return err
	}
	if !committed {
		err := r.Client.ReleasePrepared(ctx, r.xid(id)) // a process or connection has failed, not the message
		if oncemq.OutcomeOf(err) == oncemq.Committed && !errors.Is(err, oncemq.ErrHeuristic) {
			return nil // another process has finished it meanwhile
		}
		return err
	}
	txID, invalid := oncemq.ParseTxID(id)
	switch err := r.Client.CommitPrepared(ctx, r.xid(id)); {
	case oncemq.OutcomeOf(err) == oncemq.RolledBack:
		return r.diverged(txID, id, err) // the row stays, so this is reported until the broker forgets it
	case errors.Is(err, oncemq.ErrExpired) && invalid == nil:
		// Either it was decided long ago, or it belongs to another user, who still needs the row.
		if status, err := r.Client.Peek(ctx, txID); err != nil {
			return err
		} else if status.State == oncemq.TxPrepared {
			return fmt.Errorf("oncesql: transaction %s was prepared by another user than Client's", id)
		}
	case err != nil && !errors.Is(err, oncemq.ErrExpired):
		return err
	}
	return r.forget(ctx, t, id)
}

// Recover completes transactions that were left undecided because a process died, or lost the broker or database,
// during Commit. Call it at startup and then every few seconds, in any number of processes; it does not interfere with
// a Commit in flight. The error joins those of all transactions that it could not complete. oncemq.ErrHeuristic among
// them needs manual repair.
func (r *LastResource) Recover(ctx context.Context) error {
	t, err := r.table(ctx, std{r.DB})
	if err != nil {
		return err
	}
	if err := t.checkLocks(ctx, std{r.DB}, r.SingleWriter); err != nil {
		return err
	}
	ids, err := queryAll(ctx, std{r.DB}, oneText, t.sql("SELECT id FROM {table} WHERE name = ?"), r.Name)
	if err != nil {
		return t.wrap(err)
	}
	for xid, err := range r.Client.ListPrepared(ctx) {
		if err != nil {
			return err
		}
		if id, ours := strings.CutPrefix(string(xid), string(r.xid(""))); ours {
			ids = append(ids, id)
		}
	}
	slices.Sort(ids)
	var failed []error
	for _, id := range slices.Compact(ids) {
		failed = append(failed, r.resolve(ctx, t, id))
	}
	return errors.Join(failed...)
}
