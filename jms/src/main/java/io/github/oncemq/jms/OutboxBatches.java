package io.github.oncemq.jms;

import java.sql.SQLException;
import java.util.ArrayList;
import java.util.Collections;
import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.stream.Collectors;

/** A relay's statements. An address is a value of the column blocked_address, which is empty for new rows. */
final class OutboxBatches {
    static final int MAX_ROWS = 2048;
    /** MySQL deletes with a UNION of that many parts. Blocked rows are read again in each round. */
    private static final int FEW_ROWS = 256;
    private static final int ENOUGH_BYTES = 4 << 20;
    private static final int UNSAFE_UPDATE = 1175; // how MySQL with sql_safe_updates refuses a join
    /** It changes a row, and a second one restores it. */
    private static final String FLIP_GROUP =
            "UPDATE {table} SET blocked_group = IF(blocked_group IS NULL, order_key, NULL) WHERE seq = ?";
    private static final String NEXT = "blocked_address = ? AND seq > ? AND blocked_address <= ? ORDER BY seq";
    /** PostgreSQL may scan the primary key for the other form. */
    private static final String NEXT_IN_POSTGRES =
            "(blocked_address, seq) > (?, ?) AND blocked_address <= ? ORDER BY blocked_address, seq";

    private OutboxBatches() {}

    /** Returns the first rows of an address that follow a seq, without their messages. */
    static List<OutboxRow> first(Table table, String address, long after) throws SQLException {
        List<OutboxRow> batch = new ArrayList<>();
        long bytes = 0;
        for (OutboxRow row : list(table, address, after)) {
            if (bytes < ENOUGH_BYTES) {
                batch.add(row);
                bytes += row.size;
            }
        }
        return batch;
    }

    /** Returns the rows that still exist, with their messages. */
    static List<OutboxRow> load(Table table, String address, List<OutboxRow> rows) throws SQLException {
        if (rows.isEmpty()) {
            return rows;
        }
        Map<Long, OutboxRow> bySeq = rows.stream().collect(Collectors.toMap(row -> row.seq, row -> row));
        return table.query(
                "SELECT seq, message FROM {table} {by seq} WHERE " + among(table, bySeq.keySet()) + " ORDER BY seq",
                found -> bySeq.get(found.getLong(1)).load(found.getBytes(2)), address);
    }

    static Set<Long> seqsOf(List<OutboxRow> rows) {
        return rows.stream().map(row -> row.seq).collect(Collectors.toSet());
    }

    /** Reports whether a batch of new rows is large enough for {@link #deleteAhead}. */
    static boolean isLarge(Table table, List<OutboxRow> batch) {
        return table.isPostgres() && batch.size() > FEW_ROWS;
    }

    /**
     * Deletes new rows before the broker has answered, and returns the seqs of those that come next. Unless the broker
     * takes them all, the transaction must end in a rollback, or call {@link #restore}.
     */
    static Set<Long> deleteAhead(Table table, List<OutboxRow> batch, long floor) throws SQLException {
        table.execute("SAVEPOINT oncemq_ahead; DELETE FROM {table} WHERE " + among(table, seqsOf(batch)), "");
        return new HashSet<>(table.query("SELECT seq FROM {table} WHERE " + NEXT_IN_POSTGRES + " LIMIT " + MAX_ROWS,
                row -> row.getLong(1), "", floor, ""));
    }

    static void restore(Table table) throws SQLException {
        table.execute("ROLLBACK TO oncemq_ahead");
    }

    /** Uses a single statement, which sees each row together with all earlier rows of its group. */
    private static List<OutboxRow> list(Table table, String address, long after) throws SQLException {
        String earlier = "SELECT 1 FROM {table} AS b {by group} WHERE b.blocked_group = f.order_key";
        if (!address.isEmpty()) { // nothing precedes the first, and MariaDB would read whole groups to find that out
            earlier = after > 0 ? earlier + " AND b.seq <= " + after : "SELECT 0";
        }
        String range = table.isPostgres() ? NEXT_IN_POSTGRES : NEXT;
        int limit = table.isPostgres() && address.isEmpty() ? MAX_ROWS : FEW_ROWS;
        return table.query("SELECT seq, order_key, size, {now} - added_at, (" + earlier + " LIMIT 1) FROM ("
                + "SELECT seq, order_key, length(message) AS size, added_at FROM {table} {by address} "
                + "WHERE " + range + " LIMIT " + limit + ") AS f ORDER BY seq",
                OutboxRow::new, address, after, address);
    }

    /** Returns the next address that has blocked rows, or "". */
    static String nextBlocked(Table table, String after) throws SQLException {
        List<String> found = table.query("SELECT blocked_address FROM {table} {by address} WHERE blocked_address > ? "
                + "ORDER BY blocked_address LIMIT 1", row -> row.getString(1), after);
        return found.isEmpty() ? "" : found.get(0);
    }

    /** Touches a row, so that the commit waits until a standby has all visible ones. Returns false without one. */
    static boolean confirm(Table table, String address, long seq) throws SQLException {
        if (!table.hasStandby()) {
            return false;
        }
        if (table.isPostgres()) {
            table.writeAndUndo("DELETE FROM {table} WHERE blocked_address = ? AND seq = ?", address, seq);
            return true;
        }
        table.execute(FLIP_GROUP, seq);
        table.execute(FLIP_GROUP, seq);
        return true;
    }

    /** Deletes the rows that are done, and marks the others as blocked. */
    static void settle(Table table, String address, List<OutboxRow> batch) throws SQLException {
        Set<Long> sent = new HashSet<>();
        Map<List<String>, Set<Long>> marks = new HashMap<>(); // by address and reason
        for (OutboxRow row : batch) {
            if (row.isDone()) {
                sent.add(row.seq);
            } else if (address.isEmpty() || row.fate == OutboxRow.Fate.REFUSED) {
                marks.computeIfAbsent(List.of(row.address, row.reason), mark -> new HashSet<>()).add(row.seq);
            }
        }
        for (Map.Entry<List<String>, Set<Long>> mark : marks.entrySet()) {
            String reason = OutboxRow.label(mark.getKey().get(1));
            table.execute("UPDATE {table} {by seq} SET blocked_address = ?, blocked_reason = ?, "
                    + "blocked_group = order_key WHERE blocked_reason <> ? AND " + among(table, mark.getValue()),
                    OutboxRow.label(mark.getKey().get(0)), reason, reason, address);
        }
        if (!sent.isEmpty()) {
            delete(table, address, sent);
        }
    }

    private static void delete(Table table, String address, Set<Long> seqs) throws SQLException {
        if (table.isPostgres()) {
            table.execute("DELETE FROM {table} WHERE " + among(table, seqs), address);
            return;
        }
        // A list can cause a table scan here, which waits for uncommitted rows.
        String sent = seqs.stream().map(seq -> "SELECT " + seq + " AS n").collect(Collectors.joining(" UNION ALL "));
        try {
            table.execute(
                    "DELETE {table} FROM (" + sent + ") AS sent STRAIGHT_JOIN {table} {by seq} WHERE seq = sent.n");
        } catch (SQLException e) {
            if (e.getErrorCode() != UNSAFE_UPDATE) {
                throw e;
            }
            deleteOneByOne(table, seqs);
        }
    }

    private static void deleteOneByOne(Table table, Set<Long> seqs) throws SQLException {
        table.prepare("DELETE FROM {table} WHERE seq = ?", statement -> {
            for (long seq : seqs) {
                statement.setLong(1, seq);
                statement.addBatch();
            }
            return statement.executeBatch();
        });
    }

    /**
     * Returns a condition whose one parameter is the rows' address. If PostgreSQL last saw the table empty, a plain
     * list can make it scan a whole index for each row. IS TRUE makes the list a hash table.
     */
    private static String among(Table table, Set<Long> seqs) {
        String list = seqs.stream().map(String::valueOf).collect(Collectors.joining(","));
        if (!table.isPostgres()) {
            return "blocked_address = ? AND seq IN (" + list + ")";
        }
        return "blocked_address = ? AND seq BETWEEN " + Collections.min(seqs) + " AND " + Collections.max(seqs)
                + " AND (seq IN (SELECT unnest(string_to_array('" + list + "', ',')::bigint[]))) IS TRUE";
    }
}
