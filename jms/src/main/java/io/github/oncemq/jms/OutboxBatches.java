package io.github.oncemq.jms;

import java.sql.SQLException;
import java.util.Collections;
import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.stream.Collectors;

/** A relay's statements. An address is a value of the column blocked_address, which is empty for new rows. */
final class OutboxBatches {
    static final int MAX_ROWS = 256;
    private static final int ENOUGH_BYTES = 4 << 20;
    private static final int UNSAFE_UPDATE = 1175; // how MySQL with sql_safe_updates refuses a join
    /** It changes a row, and a second one restores it. */
    private static final String FLIP_GROUP =
            "UPDATE {table} SET blocked_group = IF(blocked_group IS NULL, order_key, NULL) WHERE seq = ?";

    private OutboxBatches() {}

    /** Returns the first rows of an address that follow a seq. */
    static List<OutboxRow> read(Table table, String address, long after) throws SQLException {
        Map<Long, OutboxRow> batch = new HashMap<>();
        long bytes = 0;
        for (OutboxRow row : list(table, address, after)) {
            if (bytes < ENOUGH_BYTES) {
                batch.put(row.seq, row);
                bytes += row.size;
            }
        }
        if (batch.isEmpty()) {
            return List.of();
        }
        return table.query("SELECT seq, message FROM {table} {by seq} WHERE " + among(batch.keySet()) + " ORDER BY seq",
                found -> batch.get(found.getLong(1)).load(found.getBytes(2)));
    }

    /** Uses a single statement, which sees each row together with all earlier rows of its group. */
    private static List<OutboxRow> list(Table table, String address, long after) throws SQLException {
        String earlier = "SELECT 1 FROM {table} AS b {by group} WHERE b.blocked_group = f.order_key";
        if (!address.isEmpty()) { // nothing precedes the first, and MariaDB would read whole groups to find that out
            earlier = after > 0 ? earlier + " AND b.seq <= " + after : "SELECT 0";
        }
        String range = table.isPostgres() // which may scan the primary key for the other form
                ? "(blocked_address, seq) > (?, ?) AND blocked_address <= ? ORDER BY blocked_address, seq"
                : "blocked_address = ? AND seq > ? AND blocked_address <= ? ORDER BY seq";
        return table.query("SELECT seq, order_key, size, {now} - added_at, (" + earlier + " LIMIT 1) FROM ("
                + "SELECT seq, order_key, length(message) AS size, added_at FROM {table} {by address} "
                + "WHERE " + range + " LIMIT " + MAX_ROWS + ") AS f ORDER BY seq",
                OutboxRow::new, address, after, address);
    }

    /** Returns the next address that has blocked rows, or "". */
    static String nextBlocked(Table table, String after) throws SQLException {
        List<String> found = table.query("SELECT blocked_address FROM {table} {by address} WHERE blocked_address > ? "
                + "ORDER BY blocked_address LIMIT 1", row -> row.getString(1), after);
        return found.isEmpty() ? "" : found.get(0);
    }

    /** Makes the commit wait until a standby has the rows, which stay as they are. Returns false if there is none. */
    static boolean confirm(Table table, Set<Long> seqs) throws SQLException {
        if (!table.hasStandby()) {
            return false;
        }
        if (table.isPostgres()) {
            table.writeAndUndo("DELETE FROM {table} WHERE " + among(seqs));
            return true;
        }
        long seq = Collections.min(seqs);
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
                    + "blocked_group = order_key WHERE blocked_reason <> ? AND " + among(mark.getValue()),
                    OutboxRow.label(mark.getKey().get(0)), reason, reason);
        }
        if (!sent.isEmpty()) {
            delete(table, sent);
        }
    }

    private static void delete(Table table, Set<Long> seqs) throws SQLException {
        if (table.isPostgres()) {
            table.execute("DELETE FROM {table} WHERE " + among(seqs));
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

    private static String among(Set<Long> seqs) {
        return seqs.stream().map(String::valueOf).collect(Collectors.joining(",", "seq IN (", ")"));
    }
}
