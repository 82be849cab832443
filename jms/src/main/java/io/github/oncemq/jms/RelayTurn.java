package io.github.oncemq.jms;

import java.sql.SQLException;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Future;
import java.util.concurrent.ScheduledExecutorService;
import java.util.concurrent.TimeUnit;

/**
 * The time in which a relay holds its lock and talks to the broker. The database ends a silent relay's session, so that
 * another can take over. A turn therefore shows signs of life, and finds out if it has lost the lock.
 */
final class RelayTurn implements AutoCloseable {
    private static final long PING_NANOS = TimeUnit.SECONDS.toNanos(5);

    private final Table table;
    private final ScheduledExecutorService timer;
    private final Future<?> pings;
    // When the last answered statement was sent. The answer may be much older than its arrival, as in a thawed process.
    private volatile long confirmedAt;
    private volatile SQLException lost;
    private boolean closed;

    /** lockedAt is a System.nanoTime from before the relay asked for the lock. Leave the table alone until close. */
    RelayTurn(Table table, long lockedAt, ScheduledExecutorService timer) {
        this.table = table;
        this.timer = timer;
        confirmedAt = lockedAt;
        pings = timer.scheduleWithFixedDelay(this::ping, PING_NANOS, PING_NANOS, TimeUnit.NANOSECONDS);
    }

    /** Uses the table on another thread, while the relay talks to the broker. After close, nothing runs any more. */
    <R> Future<R> meanwhile(Table.Use<Table, R> work) {
        return timer.submit(() -> {
            synchronized (this) {
                return closed ? null : work.apply(table);
            }
        });
    }

    /** Waits for the work of {@link #meanwhile}, and throws if that has failed. Call it before close. */
    static <R> R resultOf(Future<R> work) throws SQLException {
        try {
            return work.get();
        } catch (ExecutionException e) {
            throw e.getCause() instanceof SQLException ? (SQLException) e.getCause() : new SQLException(e.getCause());
        } catch (InterruptedException e) {
            Thread.currentThread().interrupt();
            throw new SQLException("the relay is stopping", e);
        }
    }

    /** Returns if the relay still holds its lock. */
    void confirm() throws SQLException {
        while (lost == null && System.nanoTime() - confirmedAt > 2 * PING_NANOS) {
            ping();
        }
        if (lost != null) {
            throw lost;
        }
    }

    private synchronized void ping() {
        if (closed || lost != null) {
            return;
        }
        long sentAt = System.nanoTime();
        try {
            table.number("SELECT 1");
            confirmedAt = sentAt;
        } catch (SQLException e) {
            lost = e;
        }
    }

    @Override
    public synchronized void close() {
        closed = true;
        pings.cancel(false);
    }
}
