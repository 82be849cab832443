package io.github.oncemq.jms;

import jakarta.jms.Message;
import java.util.Objects;

/** Tells the broker why a message has failed, which JMS cannot. */
public final class Failures {
    private static final int MAX_CAUSES = 32; // a chain of causes can be a circle

    private Failures() {}

    /**
     * Chooses how a received message goes back. Call it in the session's thread, and then return the message as usual:
     * with rollback(), with recover(), or by throwing from a listener that acknowledges automatically. A commit or an
     * acknowledgement still consumes the message.
     *
     * <p>The outermost {@link RetryLater}, {@link RetryAfter} or {@link Reject} among the error and its causes decides.
     * Any other error counts a failure, and its text stays with the message. A rollback treats all its messages alike,
     * so with several, Reject only counts a failure for each.
     *
     * <p>After RetryLater, the message waits in the broker if its group is serial, or if it has come on a {@linkplain
     * OncemqConnectionFactory#createWorkerConnection worker's connection} with several handlers and its queue is not
     * exclusive. While every message does, each return takes 100 ms. Otherwise this call does the waiting, as it does
     * for RetryAfter below feature level 9. That ends after 5 min or a quarter of the queue's settle-timeout, when the
     * connection stops or is lost, and at an interrupt, whose status stays set.
     *
     * <p>It does nothing for a message that has not come through {@link OncemqConnectionFactory}.
     */
    public static void report(Message message, Throwable error) {
        Objects.requireNonNull(error, "error");
        Arrival arrival = Arrival.of(message);
        if (arrival != null && arrival.retries != null) {
            arrival.retries.report(arrival, error);
        }
    }

    /** Returns the outermost RetryLater or Reject among an error and its causes, or null. */
    static Throwable choiceIn(Throwable error) {
        Throwable cause = error;
        for (int depth = 0; cause != null && depth < MAX_CAUSES; depth++) {
            if (cause instanceof RetryLater || cause instanceof Reject) {
                return cause;
            }
            cause = cause.getCause();
        }
        return null;
    }
}
