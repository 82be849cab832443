package io.github.oncemq.jms;

import java.sql.SQLException;
import java.util.ArrayList;
import java.util.HashSet;
import java.util.List;
import java.util.Set;
import java.util.UUID;
import java.util.stream.Collectors;

/** The rows that one call adds to an outbox, in a few statements. */
final class NewRows {
    private static final int MAX_MESSAGE_BYTES = 64 << 20;
    private static final int SMALL_BYTES = 4 << 10; // assumed to fit into a packet of MySQL
    private static final int STATEMENT_BYTES = 1 << 10; // the rest of such a packet, with one row
    private static final int ROW_BYTES = 32; // what each further row adds, besides its message
    private static final int MAX_ROWS = 1000;
    private static final int ENOUGH_BYTES = 4 << 20;

    private final List<Row> rows = new ArrayList<>();
    private final Set<Long> groups = new HashSet<>();

    NewRows(List<OutboxMessage> messages) {
        for (OutboxMessage message : messages) {
            Row row = new Row(message);
            rows.add(row);
            if (!message.group.isEmpty()) {
                groups.add(row.order);
            }
        }
    }

    static long orderOf(String address, String group) {
        return OutboxLocks.keyOf(address + "\0" + group);
    }

    List<String> ids() {
        return rows.stream().map(row -> row.id).collect(Collectors.toList());
    }

    /** Stores nothing if a message is too large. */
    void store(Table table) throws SQLException {
        long room = Math.min(checkSizes(table), ENOUGH_BYTES);
        OutboxLocks.lockGroups(table, groups); // before an insert assigns seq
        int first = 0;
        long bytes = 0;
        for (int next = 0; next < rows.size(); next++) {
            if (next > first && (next - first == MAX_ROWS || bytes + rows.get(next).size() > room)) {
                insert(table, rows.subList(first, next));
                first = next;
                bytes = 0;
            }
            bytes += rows.get(next).size();
        }
        if (!rows.isEmpty()) {
            insert(table, rows.subList(first, rows.size()));
        }
    }

    /** Returns how many bytes of messages fit into a statement. */
    private long checkSizes(Table table) throws SQLException {
        int largest = rows.stream().mapToInt(row -> row.encoded.length).max().orElse(0);
        if (largest > MAX_MESSAGE_BYTES) {
            throw new IllegalArgumentException(
                    "the message is " + largest + " bytes; the broker's limit is " + MAX_MESSAGE_BYTES);
        }
        if (table.isPostgres() || rows.stream().mapToLong(Row::size).sum() <= SMALL_BYTES) {
            return MAX_MESSAGE_BYTES;
        }
        // A driver's escapes can double the size. The server would close the connection, which looks like an outage.
        long room = (table.number("SELECT @@max_allowed_packet") - STATEMENT_BYTES) / 2;
        if (largest > room) {
            throw new IllegalArgumentException("the message is " + largest + " bytes: raise the server's "
                    + "max_allowed_packet to at least " + 2L * (largest + STATEMENT_BYTES));
        }
        return room;
    }

    private static void insert(Table table, List<Row> rows) throws SQLException {
        List<Object> arguments = new ArrayList<>();
        for (Row row : rows) {
            arguments.add(row.order);
            arguments.add(row.encoded);
        }
        table.execute("INSERT INTO {table} (order_key, message) VALUES (? {to disk}, ?)"
                + ", (?, ?)".repeat(rows.size() - 1), arguments.toArray());
    }

    private static final class Row {
        final String id;
        final byte[] encoded;
        final long order;

        Row(OutboxMessage message) {
            id = Identity.either(message.duplicateId, message.derivedId, UUID.randomUUID().toString());
            encoded = message.encode(id);
            order = orderOf(message.address, Identity.either(message.group, id));
        }

        long size() {
            return encoded.length + ROW_BYTES;
        }
    }
}
