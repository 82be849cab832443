package oncesql

import (
	"cmp"
	"context"
	"database/sql"
	"fmt"
)

// The broker deletes a message once the database has confirmed its work, so no crash may undo a confirmed commit.

// waitForDisk is an expression that makes the commit of a PostgreSQL transaction wait for the disk. A rollback to a
// savepoint undoes that.
const waitForDisk = "CASE WHEN current_setting('synchronous_commit') = 'off' " +
	"THEN set_config('synchronous_commit', 'on', true) END"

// syncSQLite does the same for a connection of SQLite, but only outside a transaction. Without WAL, a commit deletes
// the journal, and FULL does not wait for that.
const syncSQLite = "PRAGMA synchronous = EXTRA"

// checkDurable refuses a server that confirms commits before they are on its disk, if a transaction cannot ask for
// more.
func (d dialect) checkDurable(ctx context.Context, q querier, acceptCrashLoss bool) error {
	if acceptCrashLoss || d != mysql {
		return nil
	}
	return refuseLacking(ctx, q, lackingInMySQL)
}

// checkDurableTx is checkDurable for a transaction that the program has begun on SQLite, where each connection has its
// own setting. It accepts any other q.
func (d dialect) checkDurableTx(ctx context.Context, q querier, acceptCrashLoss bool) error {
	if _, isTx := q.Owner().(*sql.Tx); acceptCrashLoss || d != sqlite || !isTx || lenderOf(q) != nil {
		return nil
	}
	return refuseLacking(ctx, q, lackingInSQLite)
}

func refuseLacking(ctx context.Context, q querier, find func(context.Context, querier) ([]string, error)) error {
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
	if err := queryRow(ctx, q, "PRAGMA synchronous")(&level); err != nil || level > normal {
		return nil, err
	}
	var journal string
	file, err := sqliteFile(ctx, q)
	err = cmp.Or(err, queryRow(ctx, q, "PRAGMA journal_mode")(&journal))
	if file != "" && (level == off || journal == "wal") {
		return []string{syncSQLite}, err
	}
	return nil, err
}

// sqliteFile returns the path of the database, which is empty for one in memory.
func sqliteFile(ctx context.Context, q querier) (file string, err error) {
	err = queryRow(ctx, q, "PRAGMA database_list")(new(any), new(any), &file)
	return file, err
}
