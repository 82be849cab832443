package oncesql

import (
	"cmp"
	"context"
	"fmt"
)

// The broker deletes a message once the database has confirmed its work, so no crash may undo a confirmed commit.

// waitForDisk is an expression that makes the commit of a PostgreSQL transaction wait for the disk. A rollback to a
// savepoint undoes that.
const waitForDisk = "CASE WHEN current_setting('synchronous_commit') = 'off' " +
	"THEN set_config('synchronous_commit', 'on', true) END"

// checkDurable refuses a database that confirms commits before they are on its disk, if a transaction cannot ask for
// more.
func (d dialect) checkDurable(ctx context.Context, q querier, acceptCrashLoss bool) error {
	if acceptCrashLoss || d == postgres {
		return nil
	}
	find := lackingInMySQL
	if d == sqlite {
		find = lackingInSQLite
	}
	lacking, err := find(ctx, q)
	if err != nil {
		return classifyOwn(ctx, fmt.Errorf("oncesql: reading the database's settings: %w", err))
	}
	if len(lacking) == 0 {
		return nil
	}
	return mistake(fmt.Errorf("oncesql: a crash of the database's host can undo its commits, and so lose messages: "+
		"give it %s, or set AcceptCrashLoss", lacking[0]))
}

// lackingInMySQL returns the settings that the server needs. MariaDB's value 3 does not rely on the binary log.
func lackingInMySQL(ctx context.Context, q querier) ([]string, error) {
	return queryAll(ctx, q, oneText, `SELECT 'innodb_flush_log_at_trx_commit = 1' FROM DUAL
		WHERE @@innodb_flush_log_at_trx_commit IN (0, 2) UNION SELECT 'sync_binlog = 1' FROM DUAL
		WHERE @@log_bin AND @@sync_binlog <> 1 AND @@innodb_flush_log_at_trx_commit <> 3`)
}

// lackingInSQLite uses no SELECT, after which the caller's transaction could fail to write.
func lackingInSQLite(ctx context.Context, q querier) ([]string, error) {
	const off, normal = 0, 1
	var level int
	var journal, file string
	err := cmp.Or(
		queryRow(ctx, q, "PRAGMA synchronous")(&level),
		queryRow(ctx, q, "PRAGMA journal_mode")(&journal),
		queryRow(ctx, q, "PRAGMA database_list")(new(any), new(any), &file))
	if file != "" && (level == off || level == normal && journal == "wal") {
		return []string{"PRAGMA synchronous = FULL"}, err
	}
	return nil, err
}
