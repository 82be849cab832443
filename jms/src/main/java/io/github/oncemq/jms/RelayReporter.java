package io.github.oncemq.jms;

import java.sql.SQLException;
import java.util.List;
import java.util.UUID;
import java.util.concurrent.TimeUnit;

/** Writes a relay's reports about blocked rows, as docs/reference/amqp-extensions.md describes them. */
final class RelayReporter {
    /** The least time between two reports. */
    private static final long GAP_NANOS = TimeUnit.SECONDS.toNanos(1);
    private static final long REPEAT_NANOS = TimeUnit.MINUTES.toNanos(1);
    private static final String BLOCKED = "SELECT f.blocked_address, b.total, f.seq, {now} - f.added_at, "
            + "f.blocked_reason FROM (SELECT blocked_address, count(*) AS total, MIN(seq) AS first_seq FROM {table} "
            + "{by address} WHERE blocked_address > '' GROUP BY blocked_address ORDER BY MIN(seq) LIMIT 20) AS b "
            + "JOIN {table} AS f ON f.seq = b.first_seq ORDER BY f.seq";

    boolean hasNews; // another address has been blocked since the last report
    private final String head;
    private long reportedAt = System.nanoTime() - GAP_NANOS;
    private boolean wasBlocked;

    RelayReporter(String tableName) {
        head = UUID.randomUUID() + "\t" + tableName + "\n";
    }

    /** Reports whether a report is due, which then counts as sent. */
    boolean takesTurn(boolean isBlocked) {
        long since = System.nanoTime() - reportedAt;
        boolean isDue = hasNews || isBlocked != wasBlocked || isBlocked && since >= REPEAT_NANOS;
        if (!isDue || since < GAP_NANOS) {
            return false;
        }
        hasNews = false;
        reportedAt += since;
        wasBlocked = isBlocked;
        return true;
    }

    /** Returns a report of the addresses that have been blocked for longest. */
    String read(Table table) throws SQLException {
        List<String> lines = table.query(BLOCKED, row -> row.getString(1) + "\t" + row.getLong(2) + "\t"
                + row.getLong(3) + "\t" + row.getLong(4) + "\t" + row.getString(5));
        return head + String.join("\n", lines);
    }
}
