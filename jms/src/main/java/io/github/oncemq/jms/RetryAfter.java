package io.github.oncemq.jms;

import java.time.Duration;

/**
 * A {@link RetryLater} that names the pause. The message waits in the broker, and the consumer goes on. Later messages
 * overtake it, except those of its group.
 */
public class RetryAfter extends RetryLater {
    private static final long serialVersionUID = 1;
    private static final Duration LONGEST = Duration.ofDays(366);

    private final Duration delay;

    /** Cuts the delay to 366 days. If it is not positive, this acts like RetryLater. It must not be null. */
    public RetryAfter(Duration delay) {
        this(delay, "retry after " + delay, null);
    }

    /** Also gives a text for operators, and a cause that may be null. */
    public RetryAfter(Duration delay, String reason, Throwable cause) {
        super(reason, cause);
        Duration limited = delay.compareTo(LONGEST) > 0 ? LONGEST : delay;
        this.delay = limited.isNegative() ? Duration.ZERO : limited;
    }

    /** Returns the delay, from zero to 366 days. */
    public Duration getDelay() {
        return delay;
    }
}
