package io.github.oncemq.jms;

import java.sql.SQLException;
import javax.sql.DataSource;

/**
 * A relay sends every row of its table, so an outbox can serve only one cluster. The first relay claims it with a row
 * in the inbox's table beside it, which needs no further table or grant. A cluster's number is 0 if it is unknown, and
 * negative for a development cluster. Safe for use by several threads.
 */
final class OutboxClaim {
    private static final int SILENCE_MILLIS = 15_000;

    private final String outbox;
    private final String inbox;
    private final String id;
    private final String from;
    private volatile boolean isRefused;

    OutboxClaim(String outbox) {
        this.outbox = outbox;
        inbox = outbox.replaceFirst("outbox$", "inbox");
        id = outbox.substring(outbox.indexOf('.') + 1);
        from = " FROM " + inbox + " WHERE consumer = '#outbox' AND id = '" + id + "'";
    }

    /** Returns the cluster that the outbox serves. */
    long claimant(DataSource database) throws SQLException {
        return run(database, table -> table.number("SELECT MAX(handled_at)" + from));
    }

    /** Makes the outbox serve a relay's cluster, or throws. It returns the claim's cluster. */
    long take(DataSource database, long cluster) throws SQLException {
        long claimant = claimant(database);
        if (claimant == 0 && cluster != 0) {
            run(database, table -> table.execute("INSERT {ignore} INTO " + inbox
                    + " (consumer, id, handled_at) VALUES ('#outbox', '" + id + "', ?) {if new}", cluster));
            claimant = claimant(database);
        }
        compare(claimant, cluster);
        return claimant;
    }

    /** Lets any cluster claim the outbox. */
    void release(DataSource database) throws SQLException {
        run(database, table -> table.execute("DELETE" + from));
    }

    /** Notes whether the outbox serves another cluster, and then checks. */
    void compare(long claimant, long cluster) throws SQLException {
        isRefused = claimant != 0 && cluster != 0 && claimant != cluster;
        check();
    }

    /** Throws if the outbox is known to serve another cluster. With that state, no message counts a failure. */
    void check() throws SQLException {
        if (isRefused) {
            throw new SQLException("the outbox " + outbox + " serves another cluster: give this program a table of "
                    + "its own, in Spring Boot with oncemq.outbox.table. If that cluster is gone for good, run: DELETE"
                    + from, "55000");
        }
    }

    /** Returns 0 if the inbox's table is missing, is forbidden, or has other columns. */
    private long run(DataSource database, Table.Use<Table, Number> work) throws SQLException {
        try {
            return inbox.equals(outbox) ? 0 : Table.inTransaction(database, inbox, SILENCE_MILLIS, work).longValue();
        } catch (SQLException e) {
            if (String.valueOf(e.getSQLState()).matches("(22|23|42)...")) {
                return 0;
            }
            throw e;
        }
    }
}
