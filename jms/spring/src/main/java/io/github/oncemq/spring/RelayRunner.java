package io.github.oncemq.spring;

import io.github.oncemq.jms.OncemqConnectionFactory;
import io.github.oncemq.jms.Outbox;
import io.github.oncemq.jms.OutboxRelay;
import io.github.oncemq.jms.OutboxStatus;
import jakarta.jms.Destination;
import jakarta.jms.JMSException;
import java.sql.SQLException;
import java.time.Duration;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.TimeUnit;
import javax.sql.DataSource;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;
import org.springframework.util.function.SingletonSupplier;

/**
 * Runs the outbox's relay, and reads the table's status for the gauges. An application may have a database and no
 * outbox. So the relay starts once the table is known to exist, and a missing table is left alone until the first send.
 */
final class RelayRunner extends PeriodicTask implements AutoCloseable {
    private static final Logger LOG = LoggerFactory.getLogger(RelayRunner.class);
    private static final Duration LAST_ROWS = Duration.ofSeconds(5);
    /** An older row was not sent at its commit, so its relay has trouble or is gone. */
    private static final Duration FRESH = Duration.ofSeconds(1);
    private static final long FIRST_LOOK_SECONDS = 5;

    private final DataSource database;
    private final Outbox outbox;
    private final boolean sends;
    private final Tables tables;
    private final RelayBroker broker;
    private final GroupOrder order;
    private final SingletonSupplier<OncemqConnectionFactory> factory = SingletonSupplier.of(this::findFactory);
    private final CompletableFuture<Void> firstLook = new CompletableFuture<>();
    private final Map<DataSource, OutboxRelay> relays = new ConcurrentHashMap<>(); // changed under this object's lock
    private volatile OncemqConnectionFactory gated; // null until the relay's factory is known
    private volatile boolean unused;
    private volatile boolean hasCommitted;
    private volatile boolean hasBacklog; // it outlasts an outage of the database, as the rows do
    private volatile OutboxStatus status; // null if the last look has failed

    RelayRunner(DataSource database, OncemqProperties.OutboxSettings settings, Tables tables, RelayBroker broker) {
        super("oncemq-outbox-status", Duration.ofSeconds(5));
        this.database = database;
        this.tables = tables;
        this.broker = broker;
        outbox = tables.outbox;
        sends = settings.relayEnabled();
        order = new GroupOrder(database, outbox, this);
    }

    private OncemqConnectionFactory findFactory() {
        gated = broker.applications();
        gated.setGroupGate(order);
        return broker.factory();
    }

    Optional<OutboxStatus> status() {
        return Optional.ofNullable(status);
    }

    /** Reports whether the last successful look has found an old row, as of an earlier run or another process. */
    boolean hasBacklog() {
        if (!firstLook.isDone() && isRunning()) {
            firstLook.completeOnTimeout(null, FIRST_LOOK_SECONDS, TimeUnit.SECONDS).join();
        }
        return hasBacklog;
    }

    /** Notes that the outbox gets a message for a destination. */
    void prepare(Destination destination) throws JMSException {
        factory.obtain();
        order.noteRow(destination);
    }

    /** Has the rows of a commit sent at once, or at the start if the application is still creating its beans. */
    void noteCommit() {
        hasCommitted = true;
        noteRows();
        relays.values().forEach(OutboxRelay::wake);
    }

    @Override
    public synchronized void start() {
        checkCluster(factory.obtain());
        super.start();
        if (hasCommitted) {
            noteCommit();
        }
    }

    /** Throws if the table serves another cluster. Unless the broker answers at once, the relay checks later. */
    private void checkCluster(OncemqConnectionFactory ours) {
        try {
            outbox.checkCluster(database, ours);
        } catch (SQLException | JMSException | RuntimeException e) {
            if (e instanceof SQLException refusal && "55000".equals(refusal.getSQLState())) {
                throw new IllegalStateException(refusal.getMessage(), refusal);
            }
            LOG.debug("The outbox's cluster is not checked at the start", e);
        } catch (InterruptedException e) {
            Thread.currentThread().interrupt();
        }
    }

    /** Notes that the table exists, and starts the relay if none runs. */
    private void noteRows() {
        unused = false;
        if (sends && !relays.containsKey(database)) {
            startOn(database);
        }
    }

    /** Starts a relay on that way to the database, unless it has one. */
    synchronized void startOn(DataSource source) {
        if (sends && isRunning()) {
            relays.computeIfAbsent(source, key -> outbox.startRelay(source, factory.obtain()));
        }
    }

    @Override
    void runOnce() {
        if (tables.create()) { // that may have failed at the start
            unused = false;
        }
        if (unused) {
            return;
        }
        try {
            status = outbox.status(database);
            hasBacklog = status.getOldestAge().compareTo(FRESH) > 0;
            noteRows();
        } catch (SQLException e) {
            noteFailure(e, Tables.MISSING.contains(String.valueOf(e.getSQLState())));
        } catch (IllegalArgumentException unsupportedDatabase) {
            noteFailure(unsupportedDatabase, true);
        }
        firstLook.complete(null);
    }

    private void noteFailure(Exception cause, boolean isLasting) {
        status = null;
        if (isLasting) { // there is no table
            hasBacklog = false;
        }
        unused = isLasting && relays.isEmpty();
        if (relays.isEmpty() && !isLasting && isRunning()) {
            LOG.warn("The outbox's relay starts once its table can be read: {}", cause.toString());
        } else {
            LOG.debug("The outbox's table cannot be read", cause); // a relay reports that itself
        }
    }

    @Override
    public synchronized void stop() {
        super.stop();
        for (OutboxRelay relay : relays.values()) {
            if (!relay.flush(LAST_ROWS)) {
                LOG.warn("The outbox's relay stops after {} s. Any unsent rows wait for another relay or the next run",
                        LAST_ROWS.toSeconds());
            }
            relay.close();
        }
        relays.clear();
    }

    @Override
    public void close() {
        if (gated != null) { // a bean that is destroyed later may still send
            gated.setGroupGate(null);
        }
        order.close();
    }
}
