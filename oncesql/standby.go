package oncesql

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/oncesql/internal/backend"
)

// PostgreSQL shows a commit that its synchronous standby lacks, if a cancellation or a restart has ended the wait for
// that standby. A failover then removes rows that could be read. So a transaction whose reads decide something at the
// broker first writes and commits. That commit waits until the standby has it, and with it all earlier ones.
//
// MySQL and MariaDB do the same to a semi-synchronous replica after a restart. Their commit waits only if it adds to
// the binary log, which an undone write does not.

// hasStandbySQL is true if the server's commits wait for a standby.
const hasStandbySQL = "current_setting('synchronous_standby_names') <> ''"

// hasReplicaSQL returns a row if MySQL's or MariaDB's commits wait for a replica. A plug-in may define the variable.
const hasReplicaSQL = "SHOW GLOBAL VARIABLES WHERE Value = 'ON' AND " +
	"Variable_name IN ('rpl_semi_sync_master_enabled', 'rpl_semi_sync_source_enabled')"

// hasReplica reports whether the server is MySQL or MariaDB with semi-synchronous replication.
func (d dialect) hasReplica(ctx context.Context, q querier) (bool, error) {
	if d != mysql {
		return false, nil
	}
	found, err := hasRow(ctx, q, hasReplicaSQL)
	return found, classifyOwn(ctx, err)
}

var errUnconfirmed = oncemq.RetryLater(
	errors.New("the wait for the standby was cancelled, so a failover may undo the commit"))

// errClosedAfterCommit exists because MySQL, when it shuts down, reports success for the commits that wait for its
// replica. It then answers no further statement.
var errClosedAfterCommit = oncemq.RetryLater(
	errors.New("the connection was lost right after the commit, so a failover may undo it"))

// errMayBeCancelled means that a commit has succeeded on the primary, while its context ended.
var errMayBeCancelled = errors.New("the commit may not have reached a standby")

// lacksStandby reports whether PostgreSQL certainly has no synchronous standby. It also works after ctx has ended.
func lacksStandby(ctx context.Context, db querier) bool {
	ctx, cancel := cleanupContext(ctx)
	defer cancel()
	var hasStandby bool
	err := queryRow(ctx, db, "SELECT "+hasStandbySQL)(&hasStandby)
	return err == nil && !hasStandby
}

// undoing returns statements that make a commit wait for the disk and the standby, and change nothing. The write stays
// in PostgreSQL's log.
func undoing(write string) []string {
	return []string{
		"SAVEPOINT oncesql_write", write, "ROLLBACK TO oncesql_write", "RELEASE oncesql_write", "SELECT " + waitForDisk,
	}
}

func writeAndUndo(ctx context.Context, tx querier, write string) error {
	_, err := tx.Exec(ctx, strings.Join(undoing(write), "; "))
	return classifyOwn(ctx, err)
}

// inConfirmedTx is inTx with the checks of confirmCommit.
func (d dialect) inConfirmedTx(ctx context.Context, db backend.Pool, fn func(context.Context, querier) error) error {
	tx, err := begin(ctx, db, d, txOptions{})
	if err != nil {
		return err
	}
	defer tx.rollback(ctx)
	return tx.commitAfter(ctx, fn)
}

// commitAfter calls a function of this package, and commits unless that fails.
func (tx *transaction) commitAfter(ctx context.Context, fn func(context.Context, querier) error) error {
	own := func(ctx context.Context, tx *transaction) error { return fn(ctx, tx) }
	if err := tx.call(ctx, own, commitRule{}); err != nil {
		return err
	}
	return tx.commit(ctx)
}

// confirmCommit calls commit, and also fails if that may have been cancelled, which PostgreSQL reports as a success
// with a warning.
func (d dialect) confirmCommit(ctx context.Context, takeWarning func() bool, commit func() error) error {
	if d != postgres {
		return commit()
	}
	takeWarning() // of an earlier transaction
	switch err := commit(); {
	case err != nil:
		return err
	case takeWarning():
		return errUnconfirmed
	case ctx.Err() != nil: // the driver may have sent a cancellation
		return fmt.Errorf("%w: %w", errMayBeCancelled, ctx.Err())
	}
	return nil
}

// TakeWarning reports whether oncepgx.OnNotice has seen a cancelled commit since the last call.
func (c *stdConn) TakeWarning() (warned bool) {
	if c.conn == nil {
		return false
	}
	_ = c.conn.Raw(func(driverConn any) error { // it fails only if the connection is closed
		pgx := pgxConn(untraced(driverConn))
		if !pgx.IsValid() {
			return nil
		}
		pgConn := pgx.MethodByName("PgConn").Call(nil)[0].Interface()
		if holder, ok := pgConn.(interface{ CustomData() map[string]any }); ok {
			_, warned = holder.CustomData()[backend.CancelledCommit]
			delete(holder.CustomData(), backend.CancelledCommit)
		}
		return nil
	})
	return warned
}
