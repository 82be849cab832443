package io.github.oncemq.jms;

import java.sql.SQLException;
import java.util.List;

/** The broker deletes a message once the database has confirmed its work, so no crash may undo a confirmed commit. */
final class Durability {
    /** A true condition that makes PostgreSQL's commit wait for the disk. A rollback to a savepoint undoes that. */
    static final String WAIT_FOR_DISK = "CASE WHEN current_setting('synchronous_commit') = 'off' "
            + "THEN set_config('synchronous_commit', 'on', true) = 'on' ELSE true END";

    /** Returns the setting that MySQL or MariaDB lacks. MariaDB's value 3 does not rely on the binary log. */
    private static final String LACKING = "SELECT 'innodb_flush_log_at_trx_commit = 1' FROM DUAL "
            + "WHERE @@innodb_flush_log_at_trx_commit IN (0, 2) UNION SELECT 'sync_binlog = 1' FROM DUAL "
            + "WHERE @@log_bin AND @@sync_binlog <> 1 AND @@innodb_flush_log_at_trx_commit <> 3";

    private volatile boolean settled;

    void acceptLoss() {
        settled = true;
    }

    /** Refuses a database that confirms commits before they are on its disk. It asks until that has passed once. */
    void check(Table table) throws SQLException {
        if (settled || table.isPostgres()) {
            return;
        }
        List<String> lacking = table.query(LACKING, row -> row.getString(1));
        if (!lacking.isEmpty()) { // with this state, no message counts a failure
            throw new SQLException("a crash of the database's host can undo its commits, and so lose messages: give it "
                    + lacking.get(0) + ", or call acceptCrashLoss; in Spring Boot, add crash-loss to oncemq.accept",
                    "55000");
        }
        settled = true;
    }
}
