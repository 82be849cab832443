package io.github.oncemq.spring;

import io.github.oncemq.jms.OncemqConnectionFactory;
import io.github.oncemq.jms.OutboxMessage;
import jakarta.jms.ConnectionFactory;
import jakarta.jms.Destination;
import jakarta.jms.JMSException;
import jakarta.jms.Message;
import java.util.Arrays;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.UUID;
import java.util.concurrent.ConcurrentHashMap;
import java.util.function.Consumer;
import java.util.stream.Stream;
import javax.sql.DataSource;

/** The outbox as {@link TemplateSends} uses it. Safe for use by several threads. */
final class TemplateOutbox {
    private static final List<String> NO_PREFIX = Arrays.asList(null, "", PrefixResolver.QUEUE, PrefixResolver.TOPIC);

    private final Beans beans;
    private final DataSource database;
    private final OutboxTemplate outbox;
    private final Tables tables;
    private final RelayBroker broker;
    private final Map<ConnectionFactory, Optional<Finding>> obstacles = new ConcurrentHashMap<>();

    TemplateOutbox(Beans beans, DataSource database, OutboxTemplate outbox, Tables tables, RelayBroker broker) {
        this.beans = beans;
        this.database = database;
        this.outbox = outbox;
        this.tables = tables;
        this.broker = broker;
    }

    boolean isInTransaction() {
        return outbox.transactions.isJoined();
    }

    void requireNoRequestFor(Destination replies) throws JMSException {
        outbox.transactions.requireNoRequestFor(OutboxMessages.addressOf(replies));
    }

    /** Returns why a row would not arrive where that factory sends. The thread must be in the outbox's transaction. */
    Optional<Finding> obstacle(ConnectionFactory factory) {
        if (!obstacles.containsKey(factory)) {
            obstacles.put(factory, findObstacle(Beans.rootOf(factory)));
        }
        return obstacles.get(factory);
    }

    private Optional<Finding> findObstacle(ConnectionFactory root) {
        if (!broker.isReachedBy(root)) {
            return Optional.of(TemplateSends.obstacle(beans.nameOf(root), "is not the factory of the outbox's relay",
                    "Use the starter's factory, or make an OncemqConnectionFactory the primary bean"));
        }
        var ours = (OncemqConnectionFactory) root;
        if (!Stream.of(ours.getQueuePrefix(), ours.getTopicPrefix()).allMatch(NO_PREFIX::contains)) {
            return Optional.of(TemplateSends.obstacle(beans.nameOf(root), "has a prefix for names, which the outbox "
                    + "does not add", "Remove jms.queuePrefix and jms.topicPrefix, and write whole names"));
        }
        return tables.unsupportedDatabase()
                .map(name -> TemplateSends.obstacle(name, "has no outbox", "Use PostgreSQL, MySQL or MariaDB"))
                .or(() -> DatabaseWiring.routing(beans, database));
    }

    /**
     * Adds a message to the thread's transaction. Like a direct send, it needs no subscription, and tells the caller
     * its message's ID. A received message keeps its own ID, by which an inbox that repeats its transaction knows it.
     */
    void add(Destination destination, Message message, Consumer<OutboxMessage> options) throws JMSException {
        String id = "ID:" + UUID.randomUUID();
        outbox.add(destination, message, options.andThen(row -> row.messageId(id).liveOnly()));
        if (!OutboxMessages.isReceived(message)) {
            message.setJMSMessageID(id);
        }
    }
}
