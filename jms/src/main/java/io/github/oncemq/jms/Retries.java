package io.github.oncemq.jms;

import java.nio.ByteBuffer;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.ThreadLocalRandom;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.locks.LockSupport;

/** Decides when one consumer's failed messages come again, and whether the broker or the consumer waits. */
final class Retries {
    private static final long FIRST_PAUSE_MILLIS = 100;
    private static final long MAX_PAUSE_MILLIS = 5000;
    /** It is well below the default tx-timeout, which would count a failure. */
    private static final long MAX_HOLD_MILLIS = 300_000;
    private static final long POLL_NANOS = TimeUnit.MILLISECONDS.toNanos(50);
    /** How many messages in a row may go back to wait before the consumer concludes that every message fails. */
    private static final int FEW_MESSAGES = 20;
    /** Its pause after each further one. If it grew, a batch of failing messages would hold up the others for long. */
    private static final long SLOW_PAUSE_MILLIS = 100;

    /** The failures that were reported for the messages in hand. */
    final List<Failure> reported = new CopyOnWriteArrayList<>();
    private final LayerProvider provider;
    private long postponed; // the messages in a row that have gone to wait in the broker; only for the session's thread
    private Arrival slowAfter; // the last of those, while a pause is due after it

    Retries(LayerProvider provider) {
        this.provider = provider;
    }

    void report(Arrival arrival, Throwable error) {
        Throwable choice = Failures.choiceIn(error);
        long delayMillis = 0;
        if (choice instanceof RetryLater) {
            delayMillis = pause(arrival, choice);
        } else {
            postponed = 0;
        }
        reported.removeIf(earlier -> earlier.arrival == arrival);
        reported.add(new Failure(arrival, choice == null ? error : choice, delayMillis));
    }

    /** Notes that the messages in hand have been consumed, or have gone back. */
    void endBatch(boolean consumed) {
        if (!reported.isEmpty()) {
            reported.clear();
        }
        if (consumed) {
            postponed = 0;
        }
    }

    /** Does the consumer's part of the waiting, and returns the broker's part in ms. */
    private long pause(Arrival arrival, Throwable choice) {
        long named = choice instanceof RetryAfter ? ((RetryAfter) choice).getDelay().toMillis() : 0;
        if (named > 0 && arrival.has(Arrival.RETRY_TIMES)) {
            return named;
        }
        long millis = named > 0 ? named : backOff(provider.attempts.countRetry(arrival));
        if (!arrival.mayWaitInBroker(provider.handlers)) {
            sleep(arrival, millis);
            return 0;
        }
        postponed++;
        slowAfter = postponed > FEW_MESSAGES ? arrival : null;
        return millis;
    }

    /** Keeps the consumer from racing through its queue while every message fails. Call it once they have gone back. */
    void slowDown() {
        if (slowAfter != null) {
            sleep(slowAfter, SLOW_PAUSE_MILLIS);
            slowAfter = null;
        }
    }

    private static long backOff(int attempts) {
        if (attempts < 1) {
            return 0;
        }
        long millis = Math.min(FIRST_PAUSE_MILLIS << Math.min(attempts - 1, 30), MAX_PAUSE_MILLIS);
        return millis - ThreadLocalRandom.current().nextLong(millis / 4);
    }

    private void sleep(Arrival arrival, long millis) {
        long limit = Math.min(MAX_HOLD_MILLIS, arrival.settleTimeoutMillis() / 4);
        long end = System.nanoTime() + TimeUnit.MILLISECONDS.toNanos(Math.min(millis, limit));
        while (end - System.nanoTime() > 0 && maySleep(arrival)) {
            LockSupport.parkNanos(Math.min(end - System.nanoTime(), POLL_NANOS));
        }
    }

    private boolean maySleep(Arrival arrival) {
        Wire wire = provider.wire();
        return wire != null && wire.carried(arrival.envelope) && provider.info.getConnection().isStarted()
                && !arrival.envelope.getConsumerInfo().isClosed() && !Thread.currentThread().isInterrupted();
    }

    /**
     * The recent attempts of a connection's failed messages. The number in a delivery-tag would not do, because each
     * rollback also returns the prefetched messages. Safe for use by several threads.
     */
    static final class Attempts {
        private static final int REMEMBERED = 4096;

        private final Map<ByteBuffer, Integer> retries = new LinkedHashMap<>();

        /** Returns the number of this RetryLater. If the earlier ones are unknown, the deliveries stand for them. */
        synchronized int countRetry(Arrival arrival) {
            if (retries.size() > REMEMBERED) {
                retries.remove(retries.keySet().iterator().next());
            }
            int first = arrival.hasFailedBefore ? arrival.attempt() : 1;
            return retries.compute(arrival.messageKey(), (key, count) -> count == null ? first : count + 1);
        }
    }
}
