package io.github.oncemq.jms;

import java.sql.SQLException;
import java.util.Map;

/**
 * The two rows in which an inbox's table keeps an {@link OutboxClaim}, so that it needs no further table or grant. One
 * has the cluster's number, and the other the place where that cluster's relay has last seen the database.
 */
final class ClaimRows {
    /** The values of both rows, with 0 for a missing one, and the place where the database is now. */
    static final class Reading {
        long claimant;
        long place;
        long here;

        boolean isLike(Reading other) {
            return other != null && claimant == other.claimant && place == other.place;
        }
    }

    /** A number that differs in a copy of the database. It has the server's start time, so a restart changes it too. */
    static final Map<Dialect, String> PLACE = Map.of(
            Dialect.POSTGRESQL,
            "CAST(extract(epoch FROM pg_postmaster_start_time()) * 1000 AS BIGINT) + hashtext(current_database())",
            Dialect.MYSQL,
            "CAST((UUID_SHORT() >> 24) + CRC32(CONCAT(@@hostname, COALESCE(NULLIF('{schema}', ''), DATABASE()))) "
                    + "AS SIGNED)");

    private static final String READ = "SELECT COALESCE(MAX(c.handled_at), 0), COALESCE(MAX(p.handled_at), 0), %s "
            + "FROM {table} AS c LEFT JOIN {table} AS p ON p.consumer = c.consumer "
            + "AND p.id = CONCAT(c.id, '@', c.handled_at) WHERE c.consumer = '#outbox' AND c.id = ?";
    private static final String INSERT =
            "INSERT {ignore} INTO {table} (consumer, id, handled_at) VALUES ('#outbox', ?, ?) {if new}";

    private final String outbox;
    private final String inbox;
    private final String id;
    private final String schema;

    ClaimRows(String outbox, String inbox, String id) {
        this.outbox = outbox;
        this.inbox = inbox;
        this.id = id;
        schema = outbox.substring(0, Math.max(0, outbox.indexOf('.')));
    }

    /** Returns the statement with which an operator ends the claim. */
    String deletion() {
        return "DELETE FROM " + inbox + " WHERE consumer = '#outbox' AND id = '" + id + "'";
    }

    /** Returns null if the table is missing, is forbidden, or has other columns. */
    Reading read(RelayDatabase database) throws SQLException {
        return run(database, inbox, table -> {
            String query = String.format(READ, PLACE.get(table.dialect).replace("{schema}", schema));
            return table.query(query, row -> {
                Reading found = new Reading();
                found.claimant = row.getLong(1);
                found.place = row.getLong(2);
                found.here = row.getLong(3);
                return found;
            }, id).get(0);
        });
    }

    /** Returns null if that cannot be told, as by a user who may only insert. */
    Boolean isOutboxEmpty(RelayDatabase database) throws SQLException {
        return run(database, outbox, table -> table.number("SELECT 1 FROM {table} LIMIT 1") == 0);
    }

    /**
     * Throws while PostgreSQL is restoring the inbox's table, which gets its key after all tables' rows. A claim that
     * was inserted before would leave it without one.
     */
    void requireKey(RelayDatabase database) throws SQLException {
        run(database, inbox, table -> table.dialect != Dialect.POSTGRESQL ? null : table.execute(
                "INSERT INTO {table} (consumer, id, handled_at) SELECT '', '', 0 WHERE false "
                + "ON CONFLICT (consumer, id) DO NOTHING"));
    }

    /** Claims the outbox, unless it has a claim. Like the other writes, it returns false if the table rules it out. */
    boolean claim(RelayDatabase database, long cluster) throws SQLException {
        return write(database, INSERT, id, cluster);
    }

    boolean notePlace(RelayDatabase database, Reading found) throws SQLException {
        String key = id + "@" + found.claimant;
        if (found.place == 0) {
            return write(database, INSERT, key, found.here);
        }
        return write(
                database, "UPDATE {table} SET handled_at = ? WHERE consumer = '#outbox' AND id = ?", found.here, key);
    }

    /** Waits for a new place that is not yet visible, as while its commit waits for a standby. */
    void awaitRenewal(RelayDatabase database, long claimant) throws SQLException {
        write(database, "UPDATE {table} SET handled_at = handled_at WHERE consumer = '#outbox' AND id = ?",
                id + "@" + claimant);
    }

    /** Ends that cluster's claim, and leaves another's alone. */
    boolean free(RelayDatabase database, long claimant) throws SQLException {
        return write(database, "DELETE FROM {table} WHERE consumer = '#outbox' AND (id = ? AND handled_at = ? "
                + "OR id = ?)", id, claimant, id + "@" + claimant);
    }

    private boolean write(RelayDatabase database, String template, Object... arguments) throws SQLException {
        return run(database, inbox, table -> table.execute(template, arguments)) != null;
    }

    private static <R> R run(RelayDatabase database, String name, Table.Use<Table, R> work) throws SQLException {
        try {
            return database.inTransaction(name, work);
        } catch (SQLException e) {
            if (String.valueOf(e.getSQLState()).matches("(22|23|42(?!P10))...")) { // 42P10: the table lacks its key
                return null;
            }
            throw e;
        }
    }
}
