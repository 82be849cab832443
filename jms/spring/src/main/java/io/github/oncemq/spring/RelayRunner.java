package io.github.oncemq.spring;

import io.github.oncemq.jms.OncemqConnectionFactory;
import io.github.oncemq.jms.Outbox;
import io.github.oncemq.jms.OutboxRelay;
import io.github.oncemq.jms.OutboxStatus;
import java.sql.SQLException;
import java.time.Duration;
import java.util.Optional;
import javax.sql.DataSource;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

/**
 * Runs the outbox's relay, and reads the table's status for the gauges. An application may have a database and no
 * outbox. So the relay starts once the table is known to exist, and a missing table is left alone until the first send.
 */
final class RelayRunner extends PeriodicTask {
    private static final Logger LOG = LoggerFactory.getLogger(RelayRunner.class);
    private static final Duration LAST_ROWS = Duration.ofSeconds(5);

    private final DataSource database;
    private final Outbox outbox;
    private final boolean sends;
    private final Tables tables;
    private final RelayBroker broker;
    private OncemqConnectionFactory factory; // known from the start on
    private volatile boolean unused;
    private volatile boolean hasCommitted;
    private volatile OutboxStatus status; // null if the last look has failed
    private volatile OutboxRelay relay; // written under this object's lock

    RelayRunner(DataSource database, OncemqProperties.OutboxSettings settings, Tables tables, RelayBroker broker) {
        super("oncemq-outbox-status", Duration.ofSeconds(5));
        this.database = database;
        this.tables = tables;
        this.broker = broker;
        outbox = new Outbox(settings.table());
        sends = settings.relayEnabled();
    }

    Optional<OutboxStatus> status() {
        return Optional.ofNullable(status);
    }

    /** Has the rows of a commit sent at once, or at the start if the application is still creating its beans. */
    void noteCommit() {
        hasCommitted = true;
        noteRows();
        OutboxRelay running = relay;
        if (running != null) {
            running.wake();
        }
    }

    @Override
    public synchronized void start() {
        factory = broker.factory();
        super.start();
        if (hasCommitted) {
            noteCommit();
        }
    }

    /** Notes that the table exists, and starts the relay if none runs. */
    private void noteRows() {
        unused = false;
        if (sends && relay == null) {
            startRelay();
        }
    }

    private synchronized void startRelay() {
        if (relay == null && isRunning()) {
            relay = outbox.startRelay(database, factory);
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
            noteRows();
        } catch (SQLException e) {
            noteFailure(e, Tables.MISSING.contains(String.valueOf(e.getSQLState())));
        } catch (IllegalArgumentException unsupportedDatabase) {
            noteFailure(unsupportedDatabase, true);
        }
    }

    private void noteFailure(Exception cause, boolean isLasting) {
        status = null;
        unused = isLasting && relay == null;
        if (relay == null && !isLasting && isRunning()) {
            LOG.warn("The outbox's relay starts once its table can be read: {}", cause.toString());
        } else {
            LOG.debug("The outbox's table cannot be read", cause); // a relay reports that itself
        }
    }

    @Override
    public synchronized void stop() {
        super.stop();
        if (relay != null) {
            if (!relay.flush(LAST_ROWS)) {
                LOG.warn("The outbox's relay stops after {} s. Any unsent rows wait for another relay or the next run",
                        LAST_ROWS.toSeconds());
            }
            relay.close();
            relay = null;
        }
    }
}
