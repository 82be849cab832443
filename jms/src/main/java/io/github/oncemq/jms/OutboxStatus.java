package io.github.oncemq.jms;

import java.sql.ResultSet;
import java.sql.SQLException;
import java.time.Duration;
import java.util.List;

/** Describes the rows of an outbox at one moment. */
public final class OutboxStatus {
    private final long rows;
    private final long blockedRows;
    private final Duration oldestAge;
    private final List<Blockage> blocked;

    private OutboxStatus(ResultSet totals, List<Blockage> blocked) throws SQLException {
        rows = totals.getLong(1);
        blockedRows = totals.getLong(2);
        oldestAge = Duration.ofMillis(Math.max(totals.getLong(3), 0));
        this.blocked = List.copyOf(blocked);
    }

    static OutboxStatus read(Table table) throws SQLException {
        List<Blockage> blocked = table.query("SELECT blocked_address, blocked_reason, count(*), MIN(seq) FROM {table} "
                + "WHERE blocked_address > '' GROUP BY blocked_address, blocked_reason ORDER BY MIN(seq) LIMIT 100",
                Blockage::new);
        return table.query("SELECT count(*), count(blocked_group), {now} - MIN(added_at) FROM {table}",
                totals -> new OutboxStatus(totals, blocked)).get(0);
    }

    /** Returns the number of all rows. */
    public long getRows() {
        return rows;
    }

    /** Returns the number of rows that a relay could not send. */
    public long getBlockedRows() {
        return blockedRows;
    }

    /** Returns the oldest row's age, or zero. If it grows while no row is blocked, no relay reaches the broker. */
    public Duration getOldestAge() {
        return oldestAge;
    }

    /** Describes the blocked rows, oldest first, in at most 100 entries. */
    public List<Blockage> getBlocked() {
        return blocked;
    }

    /** Rows that wait for one reason. Its texts have up to 255 characters, with %XX for all but printable ASCII. */
    public static final class Blockage {
        private final String address;
        private final String reason;
        private final long rows;
        private final long firstSeq;

        private Blockage(ResultSet row) throws SQLException {
            address = row.getString(1);
            reason = row.getString(2);
            rows = row.getLong(3);
            firstSeq = row.getLong(4);
        }

        /** Returns where the rows go, or "?" if their messages are unreadable. */
        public String getAddress() {
            return address;
        }

        /** Returns the broker's refusal, or says that the rows wait for an earlier one. */
        public String getReason() {
            return reason;
        }

        /** Returns the number of these rows. */
        public long getRows() {
            return rows;
        }

        /** Returns the column seq of the first. */
        public long getFirstSeq() {
            return firstSeq;
        }
    }
}
