package example.bank;

import java.sql.SQLException;
import java.util.List;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.TimeUnit;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;
import org.springframework.context.event.ContextClosedEvent;
import org.springframework.context.event.EventListener;
import org.springframework.stereotype.Component;

/**
 * Repeats a database transaction that fails through no fault of the message. Every JMS rollback counts towards the
 * redelivery limit, so without this an outage of the database would turn good messages into dead letters.
 */
@Component
class DatabaseRetry {
    private static final Logger LOG = LoggerFactory.getLogger(DatabaseRetry.class);
    private static final long FIRST_PAUSE_MILLIS = 10;
    private static final long MAX_PAUSE_MILLIS = 1000;

    /** SQLSTATEs, and classes of them, for conflicts, outages and setup errors. */
    private static final List<String> TRANSIENT = List.of(
        "08", "25006", "25P03", "25P04", "26000", "28", "3D", "3F", "40001", "40003", "40P01",
        "42501", "42703", "42P01", "53", "55", "57", "58", "72", "XX001", "XX002");

    private final CountDownLatch closed = new CountDownLatch(1);

    /** Runs an idempotent transaction until it commits, it fails permanently, or the application shuts down. */
    void run(Runnable transaction) throws InterruptedException {
        for (long pause = FIRST_PAUSE_MILLIS; true; pause = Math.min(2 * pause, MAX_PAUSE_MILLIS)) {
            try {
                transaction.run();
                return;
            } catch (RuntimeException e) {
                if (!isTransient(e) || closed.await(pause, TimeUnit.MILLISECONDS)) {
                    throw e;
                }
                LOG.warn("trying the database again after {}", e.toString());
            }
        }
    }

    @EventListener(ContextClosedEvent.class)
    void onShutdown() {
        closed.countDown();
    }

    private static boolean isTransient(Throwable error) {
        for (Throwable cause = error; cause != null; cause = cause.getCause()) {
            if (cause instanceof SQLException sql) {
                String state = sql.getSQLState(); // the connection pool's own errors have none
                return state == null || TRANSIENT.stream().anyMatch(state::startsWith);
            }
        }
        return false;
    }
}
