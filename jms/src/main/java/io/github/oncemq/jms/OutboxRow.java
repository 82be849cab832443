package io.github.oncemq.jms;

import java.nio.charset.StandardCharsets;
import java.sql.ResultSet;
import java.sql.SQLException;

/** A row of an outbox, and what a relay has done with it. */
final class OutboxRow {
    /** What has become of a row. */
    enum Fate {
        PENDING,
        DONE, // it is to be deleted
        REFUSED, // the broker has refused it, or it is unreadable
        FOLLOWED, // it waits for an earlier row of its group
        UNTRIED, // it waits because the broker has refused another row for its address
    }

    private static final int MAX_LABEL = 255;

    final long seq;
    final long size;
    final long ageMillis;
    final boolean behind; // an earlier row of its group is blocked, and is not in the batch
    final long order;
    String address = "?";
    byte[] payload;
    Fate fate = Fate.PENDING;
    String reason; // why it stays

    OutboxRow(ResultSet row) throws SQLException {
        seq = row.getLong(1);
        order = row.getLong(2);
        size = row.getLong(3);
        ageMillis = Math.max(row.getLong(4), 0);
        behind = row.getInt(5) != 0;
    }

    /** Takes the stored message, and returns this row. */
    OutboxRow load(byte[] stored) {
        try {
            OutboxCodec.read(this, stored);
        } catch (RuntimeException e) {
            block(Fate.REFUSED, "the message is unreadable: " + e);
        }
        return this;
    }

    void block(Fate how, String why) {
        fate = how;
        reason = why;
    }

    boolean isDone() {
        return fate == Fate.DONE;
    }

    /** Returns a text as all languages write it into the columns blocked_address and blocked_reason. */
    static String label(String text) {
        StringBuilder label = new StringBuilder();
        for (byte next : text.getBytes(StandardCharsets.UTF_8)) {
            if (next < ' ' || next > '~') {
                label.append(String.format("%%%02X", next));
            } else {
                label.append((char) next);
            }
        }
        return label.substring(0, Math.min(label.length(), MAX_LABEL));
    }
}
