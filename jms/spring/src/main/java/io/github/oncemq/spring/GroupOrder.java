package io.github.oncemq.spring;

import io.github.oncemq.jms.OncemqConnectionFactory;
import io.github.oncemq.jms.Outbox;
import io.github.oncemq.jms.RetryAfter;
import jakarta.jms.Destination;
import jakarta.jms.JMSException;
import java.sql.SQLException;
import java.time.Duration;
import java.util.Collections;
import java.util.LinkedHashMap;
import java.util.Map;
import java.util.Set;
import javax.sql.DataSource;
import org.apache.qpid.jms.exceptions.JmsExceptionSupport;

/**
 * Keeps a direct send from passing the rows of its group in the outbox. While the table cannot be read, it fails only
 * where such rows are likely, so that other sends do not depend on the database. Safe for use by several threads.
 */
final class GroupOrder implements OncemqConnectionFactory.GroupGate, AutoCloseable {
    private static final int MAX_ADDRESSES = 10_000;
    /** After this time, the relay may be waiting for a connection that the senders hold. */
    private static final Duration PROMPT = Duration.ofMillis(250);
    private static final Duration PATIENCE = Duration.ofSeconds(30);
    /** For this long a listener's message waits in the broker, while other groups go on. */
    private static final Duration BACK_OFF = Duration.ofSeconds(5);

    private final DataSource database;
    private final Outbox outbox;
    private final RelayRunner relay;
    private final SparePools spares = new SparePools();
    private final Set<String> addresses = Collections.synchronizedSet(Collections.newSetFromMap(
            new LinkedHashMap<>(16, 0.75f, true) {
                @Override
                protected boolean removeEldestEntry(Map.Entry<String, Boolean> eldest) {
                    return size() > MAX_ADDRESSES;
                }
            }));

    GroupOrder(DataSource database, Outbox outbox, RelayRunner relay) {
        this.database = database;
        this.outbox = outbox;
        this.relay = relay;
    }

    /** Notes that the outbox gets a message for a destination. */
    void noteRow(Destination destination) throws JMSException {
        if (!LateReplies.isTemporary(destination)) {
            addresses.add(OutboxMessages.addressOf(destination));
        }
    }

    @Override
    public void await(Destination destination, String group) throws JMSException {
        String address = OutboxMessages.addressOf(destination);
        boolean mustLook = addresses.contains(address) || relay.hasBacklog();
        if (!mustLook && relay.status().isEmpty()) {
            return;
        }
        try {
            DataSource source = spares.of(database);
            if (outbox.awaitGroup(source, address, group, PROMPT)) {
                return;
            }
            if (source != database) {
                relay.startOn(source);
            }
            if (!outbox.awaitGroup(source, address, group, PATIENCE)) {
                String reason = "this message is not sent, because an earlier one of its group is blocked in the "
                        + "outbox, or no relay has sent it within " + PATIENCE.toSeconds() + " s";
                throw JmsExceptionSupport.create(reason, new RetryAfter(BACK_OFF, reason, null));
            }
        } catch (SQLException e) {
            if (mustLook) {
                throw JmsExceptionSupport.create("this message is not sent, because the outbox may have an earlier one "
                        + "of its group, and the database failed: " + e, e);
            }
        } catch (InterruptedException e) {
            Thread.currentThread().interrupt();
            throw JmsExceptionSupport.create(e);
        }
    }

    @Override
    public void close() {
        spares.close();
    }
}
