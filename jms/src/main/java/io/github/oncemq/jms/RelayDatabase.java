package io.github.oncemq.jms;

import java.sql.SQLException;
import java.util.concurrent.TimeUnit;
import javax.sql.DataSource;

/**
 * A pool as one thread of a relay uses it. It takes a slow connection for silent, until a minute of that makes a busy
 * pooler more likely.
 */
final class RelayDatabase {
    private static final int SILENCE_MILLIS = 15_000;
    private static final long PROMPT_NANOS = TimeUnit.MILLISECONDS.toNanos(SILENCE_MILLIS / 2);
    private static final long BUSY_AFTER_NANOS = TimeUnit.MINUTES.toNanos(1);

    final DataSource pool;
    private long failedNanos; // how long the failed transactions have taken since the last prompt one

    RelayDatabase(DataSource pool) {
        this.pool = pool;
    }

    <R> R inTransaction(String table, Table.Use<Table, R> work) throws SQLException {
        long began = System.nanoTime();
        int limit = failedNanos < BUSY_AFTER_NANOS ? SILENCE_MILLIS : Table.SLOW_WORK_MILLIS;
        try {
            return Table.inTransaction(pool, table, limit, work);
        } catch (SQLException e) {
            failedNanos += System.nanoTime() - began;
            throw e;
        } finally {
            if (System.nanoTime() - began < PROMPT_NANOS) {
                failedNanos = 0;
            }
        }
    }
}
