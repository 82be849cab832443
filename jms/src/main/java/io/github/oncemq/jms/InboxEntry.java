package io.github.oncemq.jms;

import static io.github.oncemq.jms.Identity.hash;

import jakarta.jms.MessageFormatRuntimeException;
import java.nio.charset.StandardCharsets;
import java.sql.SQLException;
import java.util.HashMap;
import java.util.Map;
import java.util.UUID;

/**
 * The rows of one message in an inbox, as docs/format/sql.md describes them. The ID row is also the lock of that ID.
 * The place row tells apart the messages that share an ID. Markers, notes and suffixes of IDs come only from workers in
 * other languages, but they bind this one too.
 */
final class InboxEntry {
    /** From this value on, handled_at is the marker of work that may be committed in part. */
    private static final long UNFINISHED = 1L << 62;
    private static final int MAX_KEY_BYTES = 255;
    private static final String HASHED = "sha256:";
    private static final String ONWARD = "#from-";
    private static final String ONE_ROW = " WHERE consumer = ? AND id = ? ";
    private static final String INSERT_BOTH = "WITH own AS (INSERT INTO {table} (consumer, id, handled_at) "
            + "VALUES (?, ?, ? {to disk}) {if new} RETURNING 1), side AS (INSERT INTO {table} (consumer, id, "
            + "handled_at) SELECT ?, ?, ? FROM own {if new} RETURNING 1) "
            + "SELECT (SELECT count(*) FROM own) + (SELECT count(*) FROM side)";

    // The fields of a place row's id, after the hash of the message's ID.
    private static final int ADDRESS = 1;
    private static final int FIRST = 2;
    private static final int HERE = 3;
    private static final int POSITION = 4;
    private static final int BODY = 5; // it may be missing

    private final Table table;
    private final String ids; // the column consumer in ID rows
    private final String places; // and in all others
    private final Identity message;
    private final String[] own; // the fields of its place row
    private final String body; // the hash in its row: none without an address, as the position then decides

    InboxEntry(Table table, String consumer, Identity message) {
        this.table = table;
        this.message = message;
        body = message.hasPlace() && !message.address.isEmpty() ? message.body.get() : "";
        ids = key(consumer);
        places = placesOf(consumer);
        own = new String[] {
            hash(message.id, 32), message.address.isEmpty() ? "" : hash(message.address, 12),
            hash(message.first, 12), hash(message.here, 12), Long.toHexString(message.position),
        };
    }

    /** Adds the message's rows and returns true, unless the message was handled before. */
    boolean claim() throws SQLException {
        if (message.hasPlace()) {
            checkReturn();
        }
        int added = insertFirstRows();
        if (added == 0) {
            // A repeat needs no exclusive lock, for which MySQL's waiting inserts would deadlock.
            if (wasHandled("{latest}") || wasHandled("FOR UPDATE")) {
                confirmRepeat();
                return false;
            }
            renew(ids, key(message.id));
        }
        if (message.hasPlace()) {
            addPlace(added == 2);
        }
        return true;
    }

    /** Inserts the ID row, and on PostgreSQL with it the place row. It returns how many of them are new. */
    private int insertFirstRows() throws SQLException {
        if (!table.isPostgres() || !message.hasPlace()) {
            return insert(ids, key(message.id)) ? 1 : 0;
        }
        long now = System.currentTimeMillis();
        return (int) table.number(INSERT_BOTH, ids, key(message.id), now, places, placeId(), now);
    }

    private String placeId() {
        return String.join(".", own) + (body.isEmpty() ? "" : "-" + body);
    }

    /**
     * Makes the commit wait for a standby. The earlier work may show on the primary alone, after a cancelled commit or
     * a restart. A lock would need the right to update. MySQL's row stays until it is cleaned.
     */
    private void confirmRepeat() throws SQLException {
        String id = "repeat." + UUID.randomUUID();
        if (table.isPostgres()) {
            table.writeAndUndo("INSERT INTO {table} (consumer, id, handled_at) VALUES (?, ?, ?)",
                    places, id, System.currentTimeMillis());
        } else if (table.hasStandby()) {
            insert(places, id);
        }
    }

    /** Refuses a message that was handled here, and that a program has sent back with a suffix on its ID. */
    private void checkReturn() throws SQLException {
        boolean moved = !message.first.equals(message.here);
        String id = message.id;
        while (id.contains(ONWARD)) {
            String source = id.substring(id.lastIndexOf('-') + 1);
            id = id.substring(0, id.lastIndexOf(ONWARD));
            for (String place : placesWith(id).keySet()) {
                String[] other = place.split("\\.");
                boolean isSource = other[FIRST].equals(source) || moved && other[ADDRESS].equals(source);
                if (isSource && other[HERE].equals(own[HERE])) {
                    throw mayBeRepeat();
                }
            }
        }
    }

    private void addPlace(boolean isInserted) throws SQLException {
        String place = placeId();
        if (!isInserted && !insert(places, place)) { // cleaning has deleted only the ID row so far
            checkFinished(handledAt(places, place, "{latest}"));
            renew(places, place);
        }
        // Only a replay can bring a message after its copy has come back through a retry queue.
        String back = "back." + hash(message.id.split(ONWARD, -1)[0] + " " + message.here, 32);
        boolean wasHere = message.notes.contains("from:" + hash(message.id + " " + message.here, 16) + ":");
        boolean mayBeBack = message.expired || wasHere && message.id.contains(ONWARD);
        boolean isFirstReturn = mayBeBack && insert(places, back);
        if (message.replayed && !isFirstReturn && handledAt(places, back, "{latest}") != 0) {
            throw mayBeRepeat();
        }
    }

    private boolean wasHandled(String lock) throws SQLException {
        long handledAt = handledAt(ids, key(message.id), lock);
        Map<String, Long> known = message.hasPlace() ? placesWith(message.id) : Map.of();
        if (!known.isEmpty()) {
            return isAmong(known);
        }
        checkFinished(handledAt);
        checkNotSentBack(ids + " " + key(message.id) + " " + handledAt);
        if (message.hasPlace() && !message.isDirect()) {
            throw mayBeRepeat(); // an ID row alone does not say where its message came from
        }
        return true;
    }

    private boolean isAmong(Map<String, Long> known) throws SQLException {
        boolean found = false;
        boolean doubtful = false;
        for (Map.Entry<String, Long> place : known.entrySet()) {
            checkNotSentBack(places + " " + place.getKey());
            String[] other = place.getKey().split("[.-]");
            boolean sameQueue = own[FIRST].equals(other[FIRST]) || own[FIRST].equals(other[HERE]);
            boolean addressed = !own[ADDRESS].isEmpty() && !other[ADDRESS].isEmpty();
            int deciding = addressed ? ADDRESS : POSITION;
            if (sameQueue && own[deciding].equals(other[deciding])) {
                checkFinished(place.getValue());
                doubtful = true;
                found |= other.length == BODY || hasBody(other[BODY]);
            } else if (sameQueue) {
                doubtful |= !addressed;
            } else {
                doubtful |= own[HERE].equals(other[HERE]); // the other may have come back through a retry queue
            }
        }
        if (found || !doubtful) {
            return found;
        }
        // By this row, an operator says that this very message is no repeat.
        String position = Long.toUnsignedString(message.position);
        String row = "new." + hash(message.id + " " + message.first + " " + position, 16);
        if (handledAt(places, row, "{latest}") == 0) {
            throw usedId(row);
        }
        return false;
    }

    private boolean hasBody(String hash) {
        String received = body.isEmpty() ? message.body.get() : body;
        return received.isEmpty() || received.equals(hash);
    }

    /** The step comes first, because a dead letter keeps only the start of its reason. */
    private RuntimeException usedId(String row) {
        return refusalWith("its ID was handled before: if it is no repeat, INSERT INTO " + table.name
                + " (consumer, id, handled_at) VALUES ('" + places.replace("'", "''") + "', '" + row + "', "
                + System.currentTimeMillis() + "), and retry; the ID is \"" + message.id + "\"");
    }

    private void checkFinished(long handledAt) {
        if (handledAt >= UNFINISHED) {
            throw refusal("may have work that is committed in part: repair it, DELETE FROM " + table.name
                    + " WHERE handled_at = " + handledAt + ", and retry");
        }
    }

    private void checkNotSentBack(String row) {
        if (message.notes.contains("row:" + hash(row, 16))) {
            throw refusal("was recorded by the handler that sent the message back: "
                    + "if its work is not done, send it again with a new ID");
        }
    }

    private RuntimeException mayBeRepeat() {
        return refusal("was handled, perhaps for another address or subscription: "
                + "if this message is no repeat, send it again with a new ID");
    }

    private RuntimeException refusal(String reason) {
        return refusalWith("the ID \"" + message.id + "\" " + reason);
    }

    /** Its cause tells {@link Failures#report} that no retry can help. */
    static RuntimeException refusalWith(String text) {
        return new MessageFormatRuntimeException(text, null, new Reject(text));
    }

    private boolean insert(String consumer, String id) throws SQLException {
        return table.execute("INSERT {ignore} INTO {table} (consumer, id, handled_at) VALUES (?, ?, ? {to disk}) "
                + "{if new}", consumer, id, System.currentTimeMillis()) > 0;
    }

    private void renew(String consumer, String id) throws SQLException {
        table.execute("UPDATE {table} SET handled_at = ?" + ONE_ROW, System.currentTimeMillis(), consumer, id);
    }

    private long handledAt(String consumer, String id, String lock) throws SQLException {
        return table.number("SELECT handled_at FROM {table}" + ONE_ROW + lock, consumer, id);
    }

    /** Returns the handled_at of each place row of an ID. */
    private Map<String, Long> placesWith(String id) throws SQLException {
        String prefix = hash(id, 32);
        Map<String, Long> found = new HashMap<>();
        table.query("SELECT id, handled_at FROM {table} WHERE consumer = ? AND id > ? AND id < ? {latest}",
                row -> found.put(row.getString(1), row.getLong(2)), places, prefix + ".", prefix + "/");
        return found;
    }

    static String placesOf(String consumer) {
        return key(consumer + "#places");
    }

    /** Returns the text if a key column can hold it, and otherwise its hash. */
    static String key(String text) {
        boolean fits = text.getBytes(StandardCharsets.UTF_8).length <= MAX_KEY_BYTES && !text.contains("\0");
        return fits && !text.startsWith(HASHED) ? text : HASHED + hash(text, 64);
    }
}
