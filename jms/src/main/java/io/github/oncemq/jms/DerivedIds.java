package io.github.oncemq.jms;

import java.util.HashMap;
import java.util.Map;
import java.util.function.Consumer;

/**
 * Gives duplicate IDs to the messages that one attempt of an inbox's work sends. If a database is restored and the work
 * is done again, the same messages get the same IDs. Other content always gets another ID, so it is never skipped.
 */
final class DerivedIds implements Consumer<OutboxMessage> {
    private static final int DIGITS = 32;
    private static final int CAUSE_DIGITS = 16;

    private final String work;
    private final String cause;
    private final Map<String, Integer> added = new HashMap<>(); // by the hash of their content

    /** The position tells the message from a later one that has its ID, after the inbox has been cleaned of that. */
    DerivedIds(String table, String consumer, Identity received) {
        work = String.join("\0", table, consumer, received.id, received.first, Long.toString(received.position));
        cause = Identity.hash(received.id, CAUSE_DIGITS) + " " + received.here;
    }

    @Override
    public void accept(OutboxMessage message) {
        String content = Identity.hash(message.content(), DIGITS);
        int number = added.merge(content, 1, Integer::sum);
        message.derivedId = Identity.hash(work + " " + content + " " + number, DIGITS);
        message.cause = cause;
    }
}
