package oncesql

import (
	"context"
	"fmt"
)

// The broker deletes a message once the database has confirmed its work, so no crash may undo a confirmed commit.

// waitForDisk is an expression that makes the commit of a PostgreSQL transaction wait for the disk. A rollback to a
// savepoint undoes that.
const waitForDisk = "CASE WHEN current_setting('synchronous_commit') = 'off' " +
	"THEN set_config('synchronous_commit', 'on', true) END"

// crashLossSQL returns the setting that the database lacks, where a transaction cannot ask for it. MariaDB's value 3
// does not rely on the binary log.
var crashLossSQL = map[dialect]string{
	mysql: `SELECT 'innodb_flush_log_at_trx_commit = 1' FROM DUAL WHERE @@innodb_flush_log_at_trx_commit IN (0, 2)
		UNION SELECT 'sync_binlog = 1' FROM DUAL
		WHERE @@log_bin AND @@sync_binlog <> 1 AND @@innodb_flush_log_at_trx_commit <> 3`,
	sqlite: `SELECT 'PRAGMA synchronous = FULL' FROM pragma_synchronous, pragma_journal_mode
		WHERE journal_mode <> 'memory' AND (synchronous = 0 OR synchronous = 1 AND journal_mode = 'wal')`,
}

// checkDurable refuses a database that confirms commits before they are on its disk.
func (d dialect) checkDurable(ctx context.Context, q querier, acceptCrashLoss bool) error {
	if acceptCrashLoss || d == postgres {
		return nil
	}
	lacking, err := queryAll(ctx, q, oneText, crashLossSQL[d])
	if err != nil {
		return classifyOwn(ctx, fmt.Errorf("oncesql: reading the database's settings: %w", err))
	}
	if len(lacking) == 0 {
		return nil
	}
	return mistake(fmt.Errorf("oncesql: a crash of the database's host can undo its commits, and so lose messages: "+
		"give it %s, or set AcceptCrashLoss", lacking[0]))
}
