package io.github.oncemq.jms;

import jakarta.jms.JMSException;
import java.util.List;
import java.util.Map;
import org.apache.qpid.jms.provider.ProviderException;
import org.apache.qpid.proton.amqp.Symbol;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

/** A relay's connection to the broker. It never asks for an outcome, because every row has a duplicate ID. */
final class RelayConnection {
    private static final Logger LOG = LoggerFactory.getLogger(RelayConnection.class);
    private static final long FAILOVER_MILLIS = 10_000; // then the relay logs a warning, and waits again

    private final OncemqConnectionFactory factory;
    private LayerProvider provider; // null without a connection
    private Wire wire;
    private RelaySession single; // outside a transaction, a refusal comes with its condition
    private RelaySession several; // without a transaction, a later row could be stored after an earlier is refused

    RelayConnection(OncemqConnectionFactory factory) {
        this.factory = factory;
    }

    /** Connects only to learn the {@link #cluster}. */
    static long clusterOf(OncemqConnectionFactory factory) throws JMSException, InterruptedException {
        RelayConnection connection = new RelayConnection(factory);
        try {
            connection.connect();
            return connection.cluster();
        } finally {
            connection.close();
        }
    }

    /** Waits until a node is connected. Call it before each batch. */
    void connect() throws JMSException, InterruptedException {
        if (provider == null) {
            provider = factory.openOwn();
        }
        Wire current;
        try {
            provider.info.getConnection().start(); // logs in, or reports that the connection has failed for good
            current = provider.awaitWire(FAILOVER_MILLIS);
        } catch (JMSException e) {
            close();
            throw e;
        }
        if (current == null) {
            throw new JMSException("there is no connection to the broker");
        }
        if (current != wire) {
            wire = current;
            single = new RelaySession(provider, wire, false);
            several = new RelaySession(provider, wire, true);
        }
        endWornSessions();
    }

    /** Returns the number of the connected node's cluster, or 0 if the node is too old to tell. */
    long cluster() {
        Map<Symbol, Object> properties = wire.provider.getProtonConnection().getRemoteProperties();
        return properties == null ? 0 : (Long) properties.getOrDefault(Symbol.valueOf("oncemq:cluster"), 0L);
    }

    boolean isLost() {
        return wire.isLost();
    }

    /** Stores all of the rows or none. */
    void send(List<OutboxRow> rows) throws ProviderException {
        endWornSessions();
        if (rows.size() == 1) {
            single.send(rows);
            return;
        }
        try {
            several.send(rows);
        } catch (ProviderException e) {
            several.end(); // so that no later commit can include one of these rows
            throw e;
        }
    }

    /** Sends a report of blocked rows, if the node takes those. */
    void reportBlocked(String text) throws JMSException, ProviderException {
        Symbol[] offered = wire.provider.getProtonConnection().getRemoteOfferedCapabilities();
        if (offered != null && List.of(offered).contains(Symbol.valueOf("oncemq:outbox-reports"))) {
            new Question(wire, provider.info.getId(), FAILOVER_MILLIS)
                    .tell("$oncemq.outbox", wire.provider.getMessageFactory().createTextMessage(text));
        }
    }

    private void endWornSessions() {
        if (single.isWorn() || several.isWorn()) {
            endSessions();
        }
    }

    /** Gives up all links, and rolls back an open transaction. */
    void endSessions() {
        if (wire != null) {
            single.end();
            several.end();
        }
    }

    void close() {
        try {
            if (provider != null) {
                provider.info.getConnection().close();
            }
        } catch (JMSException e) {
            LOG.debug("Closing a relay's connection failed", e);
        }
        provider = null;
    }
}
