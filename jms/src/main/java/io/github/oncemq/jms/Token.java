package io.github.oncemq.jms;

import java.util.concurrent.TimeUnit;

/** What the broker has given to name transactions by (C4), and the last number. One session has it at a time. */
final class Token {
    final String text;
    private long number;
    private long used = System.currentTimeMillis(); // not nanoTime, which stands while a machine sleeps

    Token(String text) {
        this.text = text;
    }

    /** The broker ends one 24 h after its last use (C2). */
    boolean stale() {
        return System.currentTimeMillis() - used > TimeUnit.HOURS.toMillis(12);
    }

    /** The id of another transaction. */
    String next() {
        used = System.currentTimeMillis();
        return text + "/" + ++number;
    }
}
